/** Nodes in processes that differ from plain Node.js: Electron's renderers, and the workers of node:cluster. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import test from 'tape'
import { compileText } from '../support/cluster/compile.ts'
import { tempDirectory } from '../support/toolkit.ts'

const timeout = 120_000

async function resultOf<Result> (program: string, ...args: string[]): Promise<Result> {
  const { stdout } = await promisify(execFile)(process.execPath, [compileText(program), ...args], { timeout })
  return JSON.parse(stdout)
}

test('a node, its monitor and a client work where timers are numbers', { timeout }, async t => {
  const result = await resultOf(`
    import { once } from 'node:events'
    import http from 'node:http'
    import { ClassicLevel } from 'classic-level'

    for (const name of ['setTimeout', 'setInterval']) {
      const set = globalThis[name]
      globalThis[name] = (...args) => Number(set(...args))
    }
    // As in older versions of Electron. The client then uses the global timers too.
    delete process.getBuiltinModule
    const { Replicator } = await import('./index.ts')
    const { connect } = await import('./lib/add-ons/client/index.ts')
    const { monitor } = await import('./lib/add-ons/monitor/index.ts')
    const { replyEarly } = await import('./lib/add-ons/monitor/early-reply.ts')
    const { serve } = await import('./lib/add-ons/serve/index.ts')

    const db = new ClassicLevel(process.argv[2])
    const replicator = Replicator(db, { secret: 'the secret of the members' })
    const secret = 'the secret of the clients'
    serve(replicator, { clients: [{ secret }] })
    monitor(replicator)
    const { address } = await replicator.listen(0, '127.0.0.1')
    await replicator.ready()
    const client = connect({ peers: [address], secret })
    const snapshot = db.snapshot()
    const values = []
    for (const writer of [db, client, db, client]) {
      await writer.put('key', String(values.length))
      values.push(...await writer.values().all())
    }
    await snapshot.close()

    const server = http.createServer((_, response) => replyEarly(response, 413, {}, 'too large'))
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const request = http.request({ host: '127.0.0.1', port: server.address().port, method: 'POST' })
    const [{ statusCode }] = await once(request.end('body'), 'response')

    const { status } = replicator
    await client.close()
    await db.close()
    process.stdout.write(JSON.stringify({ values, status, statusCode }), () => process.exit())
  `, await tempDirectory(t))
  t.deepEqual(result, { values: ['0', '1', '2', '3'], status: 'ready', statusCode: 413 })
})

test('workers of node:cluster that listen on port 0 get a port each', { timeout }, async t => {
  const [first, second] = await resultOf<[number[], number[]]>(`
    import cluster from 'node:cluster'
    import { once } from 'node:events'

    if (cluster.isPrimary) {
      const workers = [cluster.fork(), cluster.fork()]
      const messages = await Promise.all(workers.map(worker => once(worker, 'message')))
      process.stdout.write(JSON.stringify(messages.map(([ports]) => ports)), () => process.exit())
    } else {
      const { MemoryLevel } = await import('memory-level')
      const { Replicator } = await import('./index.ts')
      const replicator = Replicator(new MemoryLevel())
      const host = '127.0.0.1'
      const ports = []
      for (const args of [
        [0, host], ['0', host], [{ port: 0, host }], [{ port: '0', host }], [{ port: undefined, host }],
        [{ port: 0, host, exclusive: false }]
      ]) ports.push((await replicator.listen(...args)).address.port)
      process.send(ports)
    }
  `)
  t.equal(first.pop(), second.pop(), 'exclusive: false still shares the port')
  t.equal(new Set([...first, ...second]).size, 10, 'all other ports differ')
})
