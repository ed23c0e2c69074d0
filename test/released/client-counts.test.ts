/** Counts on the node, and lookups by key, came with 3.1.0. Needs the git history. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { serve } from '../../lib/add-ons/serve/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { importReleased } from '../support/released.ts'
import { releaseNamed } from '../support/releases.ts'
import { clients, secrets } from '../support/served.ts'
import { defer } from '../support/toolkit.ts'

const timeout = 120_000
const current = { Replicator, connect, serve, table }
const files = ['index.ts', ...['client', 'serve', 'table'].map(name => `lib/add-ons/${name}/index.ts`)]

for (const older of ['node', 'client']) {
  test(`a client counts and lists rows if its ${older === 'node' ? 'node is' : 'own code is'} of 3.0.0`, { timeout }, async (t) => {
    const released = await importReleased<typeof current>(releaseNamed('3.0.0'), files)
    const ofNode = older === 'node' ? released : current
    const ofClient = older === 'client' ? released : current
    const node = ofNode.Replicator(new MemoryLevel(), { secret: secrets.members })
    defer(t, () => node.db.close())
    const server = ofNode.serve(node, { clients })
    const client = ofClient.connect({ secret: secrets.sublevel, transport: () => node.createServer(), timeoutMs: timeout, failureTimeoutMs: timeout })
    defer(t, () => client.close())
    const items = ofClient.table(client, 'items', { key: ['id'], indexes: { byGroup: ['group'] } })
    await items.ready()
    await items.putMany(Array.from({ length: 1500 }, (_, id) => ({ id, group: id % 3 })))
    await items.rows.sublevel('nested').put('key', 'value')
    const counts = [items.count('primary'), items.count('byGroup', { eq: [1] }), items.count('byGroup', { limit: 7 })]
    t.deepEqual(await Promise.all(counts), [1500, 500, 7])
    t.deepEqual((await items.find('primary', { reverse: true, limit: 2 })).rows, [{ id: 1499, group: 2 }, { id: 1498, group: 1 }])
    t.equal(server.stats().connections, 1, 'the node has understood every call')
  })
}
