/** What `httpTransport()` and `attach()` say about the usual mistakes, and the surroundings that they must work in. */
import { once } from 'node:events'
import http from 'node:http'
import http2 from 'node:http2'
import https from 'node:https'
import fastify from 'fastify'
import test from 'tape'
import type { Test } from 'tape'
import { freePorts } from '../../../../examples/cluster/free-ports.ts'
import type { Address, ReplicatorOptions } from '../../../../index.ts'
import { fetchFromMonitor } from '../../../../lib/add-ons/monitor/ask.ts'
import { attach, httpTransport } from '../../../../lib/net/transports/http.ts'
import { ask } from '../../../../lib/run/health-check.ts'
import { authority } from '../../../interop/certificate.ts'
import { assertAllRoles, host, listen, startNode } from '../../../support/http-nodes.ts'
import { defer, eventually } from '../../../support/toolkit.ts'

const timeout = 60_000
const { cert: ca, issue } = authority()
const identity = issue('localhost', { names: [host] })
const answer = (status: number): http.RequestListener => (_request, response) => { response.writeHead(status).end('{}') }

/** A node with the warnings about `attach()` that it has logged. */
function loggingNode (t: Test, options: ReplicatorOptions): { node: ReturnType<typeof startNode>, warnings: string[] } {
  const warnings: string[] = []
  const ignore = (): void => {}
  const warn = (text: string): void => { if (text.includes('attach()')) warnings.push(text) }
  return { warnings, node: startNode(t, { ...options, logger: { debug: ignore, info: ignore, warn, error: ignore } }) }
}

/** The options of a node that joins a listening one, and so can become ready by dialling. */
async function besideListeningPeer (t: Test): Promise<ReplicatorOptions & Address> {
  const server = http.createServer()
  const first = await listen(t, server)
  const second = { host, port: (await freePorts(1))[0] as number }
  const founder = startNode(t, { ...first, minConsensus: 0, consistency: 'strong' })
  attach(founder, server)
  await founder.ready()
  return { ...second, peers: [first] }
}

test("requests of our own ignore a proxy's global agent", { timeout }, async t => {
  for (const module of [http, https]) {
    const { globalAgent } = module
    // As the agents of https-proxy-agent, which need their URL.
    module.globalAgent = new class extends https.Agent {
      readonly proxy: string
      constructor (url: URL) {
        super()
        this.proxy = url.href
      }
    }(new URL(`http://${host}`))
    defer(t, () => { module.globalAgent = globalAgent })
  }
  const plain = http.createServer(answer(200))
  const secure = https.createServer(identity, answer(200))
  const plainAddress = await listen(t, plain)
  const secureAddress = await listen(t, secure)
  await assertAllRoles(t, [plain], [plainAddress])
  await assertAllRoles(t, [secure], [secureAddress], httpTransport({ https: { ca } }))
  const plainUrl = new URL(`http://${host}:${plainAddress.port}`)
  t.deepEqual(await fetchFromMonitor(plainUrl, 'status.json', timeout), {})
  for (const url of [plainUrl, new URL(`https://${host}:${secureAddress.port}`)]) {
    t.equal(await ask({ url, addresses: () => [host] }), 200, `the health check of ${url.protocol}`)
  }
})

test('a dial in plain text suggests HTTPS where the server may expect it, and only there', { timeout }, async t => {
  const cases: Array<{ server: http.Server, isSuggested: boolean, tls?: object }> = [
    { server: https.createServer(identity), isSuggested: true },
    ...[301, 302, 307, 308, 400].map(status => ({ server: http.createServer(answer(status)), isSuggested: true })),
    ...[404, 502].map(status => ({ server: http.createServer(answer(status)), isSuggested: false })),
    ...[308, 400].map(status => ({ server: https.createServer(identity, answer(status)), isSuggested: false, tls: { ca } }))
  ]
  for (const { server, isSuggested, tls = false } of cases) {
    const transport = httpTransport({ https: tls })
    const node = startNode(t, { role: 'observer', peers: [await listen(t, server)], transport })
    const [{ message }] = await once(node, 'error')
    t.equal(message.includes('https: true'), isSuggested, message)
    await node.close()
  }
})

test('a node that waits while its server is not listening says to call listen() first', { timeout }, async t => {
  const peers = (await freePorts(2)).map(port => ({ host, port }))
  const { node, warnings } = loggingNode(t, { ...peers[0], peers })
  const server = http.createServer()
  attach(node, server)
  await eventually(() => warnings.length > 0)
  for (const text of [node.stats().waitingFor, ...warnings]) t.match(text, /not listening: call the server's listen\(\) before/)
  await once(server.listen(peers[0]), 'listening')
  t.doesNotMatch(node.stats().waitingFor, /listen\(\)/, 'until it listens')
  await once(server.close(), 'close')
  t.doesNotMatch(node.stats().waitingFor, /listen\(\)/, 'and not in a shutdown')
})

test('a node that becomes ready before it can be reached warns, as in a rolling restart', { timeout }, async t => {
  for (const isAttachedFirst of [true, false]) {
    const { node, warnings } = loggingNode(t, await besideListeningPeer(t))
    if (isAttachedFirst) attach(node, http.createServer())
    await node.ready()
    if (!isAttachedFirst) attach(node, http.createServer())
    await eventually(() => warnings.some(text => /listen\(\) before you await ready\(\).*after all have stopped/.test(text)))
    t.pass(`attach() ${isAttachedFirst ? 'before' : 'after'} ready()`)
  }
})

test('the right order, a second server, a port of its own, a lone node and an observer cause no warning', { timeout }, async t => {
  const options = await besideListeningPeer(t)
  const inOrder = loggingNode(t, options)
  const server = http.createServer()
  attach(inOrder.node, server)
  await once(server.listen(options.port, host), 'listening')
  defer(t, () => { server.close() })
  const withPort = loggingNode(t, await besideListeningPeer(t))
  await withPort.node.listen(0, host)
  const all = [inOrder, withPort, loggingNode(t, {}), loggingNode(t, { role: 'observer', peers: [{ host, port: options.port }] })]
  for (const { node } of all) {
    await node.ready()
    attach(node, http.createServer())
    await node.db.put('key', 'value')
  }
  t.deepEqual(all.flatMap(({ warnings }) => warnings), [])
})

test('an HTTP/2 server needs allowHTTP1, and is told so', { timeout }, async t => {
  const refused = [fastify({ http2: true }).server, fastify({ http2: true, https: identity }).server, http2.createServer()]
  for (const server of refused) t.throws(() => attach(startNode(t), server), /^TypeError: .*allowHTTP1/)
  const { server } = fastify({ http2: true, https: { ...identity, allowHTTP1: true } })
  await assertAllRoles(t, [server], [await listen(t, server)], httpTransport({ https: { ca } }))
})
