/** `runActive()` in simulated clusters with members of a release. Needs the git history. */
import { once } from 'node:events'
import test from 'tape'
import type { runOnOne } from '../../../lib/add-ons/lock/index.ts'
import { runActive } from '../../../lib/add-ons/lock/index.ts'
import { hiddenKey } from '../../../lib/replicator/kernel/hidden.ts'
import { requireKernel } from '../../../lib/replicator/kernel/kernel.ts'
import { DatabaseReplicator } from '../../../lib/replicator/replicator.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import type { Released } from '../../sim/harness/active-storm.ts'
import { activeStorm } from '../../sim/harness/active-storm.ts'
import { hiddenKeys } from '../../support/hidden.ts'
import { importReleased } from '../../support/released.ts'
import { OLDEST_MIXED, releaseNamed } from '../../support/releases.ts'
import { searchSeeds } from '../../support/tier.ts'
import { errorCode } from '../../support/toolkit.ts'

const timeout = 3_600_000
const released = await importReleased<Required<Released> & { runOnOne: typeof runOnOne }>(
  releaseNamed(OLDEST_MIXED), ['lib/replicator/replicator.ts', 'lib/add-ons/lock/index.ts'])

test(`a storm loses no acknowledged write beside a member of ${OLDEST_MIXED}`, { timeout }, async (t) => {
  for (const seed of searchSeeds(4, 2)) {
    const { problems, terms } = await activeStorm(seed, released)
    t.deepEqual(problems, [], `seed ${seed}: ${terms} terms`)
  }
})

test(`a coordinator of ${OLDEST_MIXED} refuses a direct commit after the deletion of the ticket`, { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 } })
  for (const machine of cluster.machines) machine.program = released.DatabaseReplicator
  await cluster.start().run(() => cluster.ready)
  const holder = cluster.machines.find(({ replicator }) => !replicator.stats().isCoordinator)!
  holder.kill()
  holder.program = DatabaseReplicator
  holder.start()
  const codes: string[] = []
  void runActive(holder.replicator, 'x', async (_, term) => {
    const db = term.open()
    for (const value of ['first', 'direct']) codes.push(await errorCode(db.put('k', value)))
    const [ticket] = await hiddenKeys(holder.replicator, 'locks')
    await db.put('k', 'last')
    void requireKernel(holder.replicator).hidden.write([{ type: 'del', key: hiddenKey('locks', ticket) }])
    codes.push(await errorCode(db.put('k', 'late')))
  })
  await cluster.run(() => codes.length === 3)
  await cluster.run(() => false, 100)
  t.notOk(holder.replicator.stats().isCoordinator)
  t.deepEqual([codes, await cluster.until(holder.db.get('k'))], [['resolved', 'resolved', 'LEVEL_ABORTED'], 'last'])
})

test(`the role passes between members of ${OLDEST_MIXED} and of this version`, { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 } })
  cluster.machine('b').program = released.DatabaseReplicator
  await cluster.start().run(() => cluster.ready)
  const seen: Array<string | undefined> = []
  for (const { name, replicator } of cluster.machines) {
    void (name === 'b' ? released.runActive : runActive)(replicator, 'x', async (signal, term) => {
      const db = term.open()
      const before = await db.get('k')
      for (const value of ['first', name]) await db.put('k', value)
      seen.push(before)
      await once(signal, 'abort')
    })
    await cluster.run(() => false, 200)
  }
  for (const name of ['a', 'b']) {
    const count = seen.length
    cluster.machine(name).kill()
    t.ok(await cluster.run(() => seen.length > count, 1500), `${name} is replaced in time`)
    cluster.machine(name).start()
    await cluster.run(() => false, 3000)
  }
  t.deepEqual(seen, [undefined, 'a', 'b'])
})

test(`runOnOne() of ${OLDEST_MIXED} shares the queue, and its members enforce the fence`, { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 } })
  const [a, b, c] = [cluster.machine('a'), cluster.machine('b'), cluster.machine('c')]
  b.program = c.program = released.DatabaseReplicator
  await cluster.start().run(() => cluster.ready)
  const events: string[] = []
  let write = async (): Promise<void> => {}
  void runActive(a.replicator, 'x', async (signal, term) => {
    const db = term.open()
    write = () => db.put('k', 'late')
    events.push('new')
    await once(signal, 'abort')
  })
  await cluster.run(() => events.length === 1)
  void released.runOnOne(b.replicator, 'x', async signal => {
    await b.db.put('k', 'taken')
    events.push('old')
    await once(signal, 'abort')
  })
  t.notOk(await cluster.run(() => events.length > 1, 1000), 'the old caller waits')
  a.pause()
  await cluster.run(() => events.length > 1)
  const late = errorCode(write())
  a.resume()
  await cluster.run(() => false, 5000)
  t.deepEqual([await cluster.until(late), await cluster.until(c.db.get('k'))], ['LEVEL_ABORTED', 'taken'])
  b.kill()
  t.notOk(await cluster.run(() => events.length > 2, 13_000), 'the old holder is not replaced early')
  await cluster.run(() => events.length > 2)
  t.deepEqual(events, ['new', 'old', 'new'])
})
