import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { connect } from '../../lib/add-ons/client/index.ts'
import { releasedPackage } from '../support/packages.ts'
import { secrets } from '../support/served.ts'
import { defer } from '../support/toolkit.ts'

test('a node of 0.4.0 gives a client an error that names the upgrade', { timeout: 120_000 }, async (t) => {
  const { Replicator } = await releasedPackage('0.4.0')
  const node = new MemoryLevel()
  const replicator = Replicator(node, { secret: secrets.members }).on('error', () => {})
  defer(t, () => node.close())
  await replicator.ready()
  const { address } = await replicator.listen(0, '127.0.0.1')
  const db = connect({ peers: [address], secret: secrets.all, timeoutMs: 60_000, failureTimeoutMs: 30_000 })
  defer(t, () => db.close())
  const error = await db.put('key', 'value').catch(error => error)
  t.deepEqual([error.code, error.outcome], ['LEVEL_UPGRADE_NEEDED', 'aborted'])
  t.match(error.message, /upgrade it to quorum-level 0\.5\.0/)
})
