import test from 'tape'
import { History } from '../../../../lib/add-ons/monitor/history.ts'
import type { Status } from '../../../../lib/add-ons/monitor/index.ts'
import { page } from '../../../../lib/add-ons/monitor/page.ts'
import { report } from '../../../../lib/add-ons/monitor/report.ts'
import { describeSelf } from '../../../../lib/add-ons/monitor/self.ts'
import type { SimMachine } from '../../../../lib/tools/sim/index.ts'
import { startCluster } from '../../../sim/harness/slow-load.ts'

const timeout = 60_000

async function lookAt ({ replicator }: SimMachine): Promise<Status> {
  const history = new History(() => replicator.stats())
  return report(replicator, await describeSelf(replicator, history, null), history, [])
}

test('every member shows how far each observer is behind', { timeout }, async (t) => {
  const { cluster, coordinator, followers } = await startCluster()
  const [current, stuck] = ['o', 'p'].map(name => cluster.addMachine(name, ['a', 'b', 'c'], { role: 'observer' })) as
    [SimMachine, SimMachine]
  current.start()
  stuck.start()
  await cluster.until(coordinator.db.put('first', ''))
  await cluster.run(() => false, 2000)
  stuck.pause()
  for (let i = 0; i < 7; i++) await cluster.until(coordinator.db.put('key', String(i)))
  await cluster.run(() => false, 1000)

  for (const member of [coordinator, ...followers]) {
    const { peers, committed } = member.replicator.stats()
    t.same(['o', 'p'].map(name => peers.find(peer => peer.name === name)?.applied), [committed, committed - 7])
    t.ok(page(await lookAt(member)).includes('2 connected observers: p (behind by 7), o (up to date)'))
  }

  const [restarted] = followers
  stuck.resume()
  restarted.kill()
  restarted.start()
  await cluster.run(() => false, 4000)
  t.same((await lookAt(restarted)).observerLags?.map(({ behind }) => behind), [0, 0], 'also one that has restarted')
})

test('an observer of an idle cluster calls no member slow or silent', { timeout }, async (t) => {
  const { cluster } = await startCluster()
  const observer = cluster.addMachine('o', ['a', 'b', 'c'], { role: 'observer' })
  observer.start()
  await cluster.run(() => false, 8000)
  t.equal(observer.replicator.status, 'ready')
  t.same(observer.replicator.trace().filter(({ event }) => event === 'lag'), [])
  t.same(observer.replicator.stats().slowMembers, [])
  t.same((await lookAt(observer)).remarks, [])
})
