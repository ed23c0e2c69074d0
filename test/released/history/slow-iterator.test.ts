/** A client keeps its iterators alive with calls that a node of a release understands. Needs the git history. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { versionPairs } from '../../support/packages.ts'
import { clients, secrets, Wire } from '../../support/served.ts'
import { defer, eventually } from '../../support/toolkit.ts'

for (const ofNode of new Set(versionPairs().flat())) {
  test(`a node of ${ofNode.name} keeps an iterator that is read slowly, and its snapshot`, { timeout: 120_000 }, async t => {
    const { Replicator, serve } = await ofNode.load()
    const node = new MemoryLevel()
    const replicator = Replicator(node, { secret: secrets.members })
    defer(t, () => node.close())
    const server = serve(replicator, { clients })
    const transport = () => new Wire(0, replicator.createServer()).client
    const db = connect({ secret: secrets.all, transport, timeoutMs: 600_000, failureTimeoutMs: 600_000 })
    defer(t, () => db.close())
    await db.batch(Array.from({ length: 200 }, (_, i) => ({ type: 'put', key: `k${100 + i}`, value: 'v' })))
    const snapshot = db.snapshot()
    const [read, unread] = [db.keys({ snapshot }), db.keys()]
    await Promise.all([read.next(), unread.next()])

    const now = performance.now.bind(performance)
    let skippedMs = 0
    performance.now = () => now() + skippedMs
    defer(t, () => { Reflect.deleteProperty(performance, 'now') })
    for (let i = 0; i < 6; i++) {
      skippedMs += 60_000
      await read.next()
    }
    await eventually(() => server.stats().handles < 3)
    t.equal(server.stats().handles, 2, 'only the unread iterator is closed')
    t.deepEqual([(await read.all()).length, await db.get('k100', { snapshot })], [193, 'v'])
  })
}
