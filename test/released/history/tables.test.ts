import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import { releasedPackage } from '../../support/packages.ts'
import { clients, secrets } from '../../support/served.ts'
import { defer } from '../../support/toolkit.ts'

test('inserts that are called together, and pages, work through a node of 0.5.0', { timeout: 120_000 }, async (t) => {
  const released: any = await releasedPackage('0.5.0')
  const node = released.Replicator(new MemoryLevel(), { secret: secrets.members })
  released.serve(node, { clients })
  defer(t, () => node.db.close())
  let connections = 0
  const transport = () => {
    connections++
    return node.createServer()
  }
  const db = connect({ secret: secrets.all, transport, timeoutMs: 60_000, failureTimeoutMs: 30_000 })
  defer(t, () => db.close())
  const users = table(db, 'users', { key: ['id'], indexes: { byEmail: { fields: ['email'], unique: true } } })
  await users.ready()
  const before = connections
  const results = await Promise.allSettled([1, 2, 3, 4].map(id => users.insert({ id, email: `${id % 3}@x` })))
  t.deepEqual(results.flatMap(result => result.status === 'rejected' ? [result.reason.code] : []), ['LEVEL_CONDITION_FAILED'])
  t.equal(await users.count('byEmail'), 3)
  t.deepEqual((await users.find('byEmail')).rows.map(({ id }) => id), [3, 1, 2])
  t.equal(connections, before, 'the node has got no call that it does not know')
})
