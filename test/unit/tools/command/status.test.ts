import { once } from 'node:events'
import { createServer } from 'node:http'
import type { RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { PassThrough } from 'node:stream'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { commands } from '../../../../bin/commands.ts'
import { Replicator } from '../../../../index.ts'
import { run } from '../../../../lib/tools/command/run.ts'
import type { NodeReport, Status } from '../../../../lib/add-ons/monitor/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { runCommand } from '../../../support/run-command.ts'

const timeout = 20_000

async function serve (t: Test, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  t.teardown(() => { server.close().closeAllConnections() })
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

test('the status of a cluster', { timeout }, async (t) => {
  const replicator = Replicator(new MemoryLevel(), { name: 'berlin\nlive' })
  t.teardown(async () => { await replicator.close() })
  await replicator.ready()
  const url = await serve(t, monitor(replicator))

  const { code, stdout, stderr } = await runCommand(['status', url])
  t.deepEqual([code, stderr], [0, ''])
  t.match(stdout, /^The only member is live\n\nnode .*\nberlin\\x0alive +live, coordinator .*\n$/)

  const json = await runCommand(['status', '--json', url])
  t.equal(json.code, 0)
  t.equal(JSON.parse(json.stdout).health, 'good')

  await replicator.close()
  const closed = await runCommand(['status', url])
  t.equal(closed.code, 1, 'not all is well')
  t.ok(closed.stdout.startsWith('berlin\\x0alive is closed\n'), closed.stdout)
})

test('it fits a terminal of any width, and loses nothing', { timeout }, async (t) => {
  const replicator = Replicator(new MemoryLevel(), { name: 'berlin' })
  t.teardown(async () => { await replicator.close() })
  await replicator.ready()
  const well = await (await fetch(`${await serve(t, monitor(replicator))}/status.json`)).json() as Status
  const [node] = well.nodes as [NodeReport]
  const absence = { since: well.at - 180_000, isExact: true }
  const state = 'live, but writes there wait: minConsensus asks for 3 peers'
  const shown = 'live, but writes are blocked: minConsensus asks for 3 peers'
  for (const name of ['db2', 'orders-2.orders.production.svc.cluster.local', '東京'.repeat(12)]) {
    const nodes = [node, { ...node, name, state }, { ...node, name: 'db3', state: 'not connected', connected: false, absence, self: null }]
    const remarks = [{ health: 'fair', text: `No response from the monitor at http://${name}:9000/: connect ECONNREFUSED 127.0.0.1:9000` }]
    const url = await serve(t, (request, response) => { response.end(JSON.stringify({ ...well, nodes, remarks })) })
    for (const width of [undefined, 120, 80, 60, 40, 20]) {
      const stdout = Object.assign(new PassThrough(), width && { columns: width })
      // A pipe has no width.
      const columns = width ?? 120
      await run(commands, ['status', url], { stdout, stderr: stdout })
      const text = String(stdout.read())
      t.deepEqual(text.split('\n').filter(line => line.replace(/[東京]/g, 'xx').length > columns), [], `${name} in ${columns} columns`)
      const joined = text.replace(/\s/g, '')
      const lost = [name, ...shown.split(' '), 'db3:missingsince', '(3min)', String(node.self?.version)].filter(word => !joined.includes(word))
      t.deepEqual(lost, [])
    }
  }
})

test('what does not answer, and what is no monitor', { timeout }, async (t) => {
  const other = await serve(t, (request, response) => { response.end('{"nodes":0}') })
  const service = await serve(t, (request, response) => { response.end('{"name":"shop","status":"ok"}') })
  const missing = await serve(t, (request, response) => { response.writeHead(404).end() })
  t.deepEqual(await runCommand(['status', other]), { code: 2, stdout: '', stderr: `quorum-level: ${other}/: the response is not from a monitor\n` })
  t.deepEqual(await runCommand(['status', service]), { code: 2, stdout: '', stderr: `quorum-level: ${service}/: the response is not from a monitor\n` })
  t.deepEqual(await runCommand(['status', missing]), { code: 2, stdout: '', stderr: `quorum-level: ${missing}/: there is no monitor\n` })
  const replicator = Replicator(new MemoryLevel())
  t.teardown(async () => { await replicator.close() })
  const { address } = await replicator.listen({ host: '127.0.0.1', port: 0 })
  t.match((await runCommand(['status', `127.0.0.1:${address.port}`])).stderr, /Is this the port of the monitor/)
  t.match((await runCommand(['status', service.replace('http:', 'https:')])).stderr, /it does not speak TLS: try http:/)
  const gone = createServer().listen(0, '127.0.0.1')
  await once(gone, 'listening')
  const { port } = gone.address() as AddressInfo
  gone.close()
  t.deepEqual(await runCommand(['status', `http://127.0.0.1:${port}`]), {
    code: 2, stdout: '', stderr: `quorum-level: http://127.0.0.1:${port}/: connect ECONNREFUSED 127.0.0.1:${port}\n`
  })
})
