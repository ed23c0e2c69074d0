/** A real process freezes, is demoted, and serves its clients as a learner. */
import test from 'tape'
import { Random } from '../support/check/random.ts'
import { audit } from '../support/cluster/audit.ts'
import { startCluster } from '../support/cluster/cluster.ts'
import { Load } from '../support/cluster/load.ts'

const timeout = 180_000
/** Nobody fails within the test, so only a demotion lets a write commit without the frozen member. */
const replicator = { minConsensus: 1, failureTimeoutMs: 600_000, writeTimeoutMs: 120_000, readTimeoutMs: 120_000 }

test('learner: a frozen coordinator is demoted, and the history stays linearizable', { timeout }, async (t) => {
  const cluster = await startCluster(t, { replicator })
  await cluster.ready()
  const load = new Load(cluster.nodes, { random: new Random(1), clientsPerNode: 2, keys: ['k0', 'k1', 'k2'] })
  load.start()
  await load.operations(50)

  const frozen = await cluster.coordinatorOf(cluster.node('a'))
  const other = cluster.nodes.find(node => node !== frozen)!
  frozen.stop()
  await load.perform(other, 'writer', { kind: 'put', key: 'last', value: 'while it is frozen' })
  frozen.cont()
  t.equal(await load.perform(frozen, 'reader', { kind: 'get', key: 'last' }), 'while it is frozen')
  const { slowMembers } = await other.call('stats')
  t.ok(slowMembers.some(({ name, demotions }) => name === frozen.name && demotions > 0), 'the others name it')

  await load.operations(200)
  await load.stop()
  await audit(t, cluster, load)
})
