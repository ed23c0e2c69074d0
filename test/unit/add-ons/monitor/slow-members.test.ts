import test from 'tape'
import { exposition } from '../../../../lib/add-ons/monitor/exposition.ts'
import { History } from '../../../../lib/add-ons/monitor/history.ts'
import type { Status } from '../../../../lib/add-ons/monitor/index.ts'
import { page } from '../../../../lib/add-ons/monitor/page.ts'
import { report } from '../../../../lib/add-ons/monitor/report.ts'
import { describeSelf } from '../../../../lib/add-ons/monitor/self.ts'
import { describeEvents } from '../../../../lib/add-ons/monitor/event-log.ts'
import type { SimMachine } from '../../../../lib/tools/sim/index.ts'
import { startCluster } from '../../../sim/harness/slow-load.ts'

const timeout = 60_000

async function lookAt ({ replicator }: SimMachine): Promise<Status> {
  const history = new History(() => replicator.stats())
  return report(replicator, await describeSelf(replicator, history, null), history, [])
}

test('the monitor names a member that blocks, the cause and its demotions', { timeout }, async (t) => {
  const { cluster, followers: [slow, other] } = await startCluster()
  const { name } = slow
  slow.pause()
  await cluster.until(other.db.put('key', 'value'))
  await cluster.run(() => false, 1400)
  t.equal((await lookAt(other)).nodes.find(node => node.name === name)?.state, 'silent')
  slow.resume()
  await cluster.run(() => false, 500)

  const remark = `${name} is slow: its event loop is blocked at times (1 demotion). Writes do not wait for it`
  for (const machine of cluster.machines) {
    const status = await lookAt(machine)
    t.same(status.remarks, [{ health: 'fair', text: remark }], `as ${machine.name} sees it`)
    t.equal(status.nodes.find(node => node.name === name)?.state, 'learner')
    t.ok(String(page(status)).includes(remark))
  }
  t.same((await lookAt(other)).events.map(({ text }) => text).filter(text => text.startsWith(`${name} is`)), [
    `${name} is slow: it does not answer`,
    `${name} is demoted, so that writes do not wait for it`,
    `${name} is slow: its event loop is blocked at times`
  ])
  const metrics = await exposition({ replicator: other.replicator, archive: null, database: '' })
  const labels = `member="${slow.replicator.stats().id}",name="${name}"`
  t.same(metrics.split('\n').filter(line => /^quorum_level_member_.* 1$/.test(line)), [
    `quorum_level_member_slow{${labels},cause="process"} 1`,
    `quorum_level_member_learner{${labels}} 1`,
    `quorum_level_member_demotions_total{${labels}} 1`
  ])
  t.equal(other.replicator.stats().failureTolerance, 1, 'the learner can take the place of a member that fails')

  await cluster.run(() => false, 4000)
  const { health, remarks } = await lookAt(other)
  t.same([health, remarks], ['good', [{ health: 'good', text: `${name} was slow earlier (1 demotion)` }]])
})

test('waits of a few milliseconds are not listed', { timeout }, async (t) => {
  t.same(describeEvents([
    { at: 1000, event: 'resume', ms: 0 },
    { at: 2000, event: 'lease', state: 'expired' },
    { at: 2000, event: 'lease', state: 'valid' },
    { at: 3000, event: 'notready', epoch: 1, waitingFor: '' },
    { at: 3000, event: 'resume', ms: 0 }
  ], String).map(({ text }) => text), ['Writes blocked', 'Writes resumed'])
})
