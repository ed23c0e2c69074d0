/** `runActive()` in simulated clusters with members of 1.0.0, which lacks it. Needs the git history. */
import { once } from 'node:events'
import test from 'tape'
import type { runOnOne } from '../../../lib/add-ons/lock/index.ts'
import { runActive } from '../../../lib/add-ons/lock/index.ts'
import type { DatabaseReplicator } from '../../../lib/replicator/replicator.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { activeStorm } from '../../sim/harness/active-storm.ts'
import { importReleased } from '../../support/released.ts'
import { releaseNamed } from '../../support/releases.ts'
import { searchSeeds } from '../../support/tier.ts'
import { errorCode } from '../../support/toolkit.ts'

const timeout = 3_600_000
const released = await importReleased<{ DatabaseReplicator: typeof DatabaseReplicator, runOnOne: typeof runOnOne }>(
  releaseNamed('1.0.0'), ['lib/replicator/replicator.ts', 'lib/add-ons/lock/index.ts'])

test('a storm loses no acknowledged write beside a member of 1.0.0', { timeout }, async (t) => {
  for (const seed of searchSeeds(4, 2)) {
    const { problems, terms } = await activeStorm(seed, released.DatabaseReplicator)
    t.deepEqual(problems, [], `seed ${seed}: ${terms} terms`)
  }
})

test('runOnOne() of 1.0.0 shares the queue, and its members enforce the fence', { timeout }, async (t) => {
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
