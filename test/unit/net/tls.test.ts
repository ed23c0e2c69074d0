/** The option `tls` on real sockets: nodes, clients and the monitor. */
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import type { AddressInfo, Socket } from 'node:net'
import net from 'node:net'
import type { Server } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import nodeTls from 'node:tls'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import type { ReplicatorError, ReplicatorOptions, TlsOptions } from '../../../index.ts'
import { Replicator } from '../../../index.ts'
import type { ConnectOptions } from '../../../lib/add-ons/client/index.ts'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { fetchFromMonitor } from '../../../lib/add-ons/monitor/ask.ts'
import type { Status } from '../../../lib/add-ons/monitor/index.ts'
import { monitor, monitorServer } from '../../../lib/add-ons/monitor/index.ts'
import { serve } from '../../../lib/add-ons/serve/index.ts'
import { realEnvironment } from '../../../lib/base/env.ts'
import { readTlsConfig } from '../../../lib/net/tls/config.ts'
import { readTls } from '../../../lib/net/tls/watcher.ts'
import { netLimits } from '../../../lib/net/net-limits.ts'
import { TcpSockets } from '../../../lib/net/tcp-sockets.ts'
import { namesOf, verificationOf } from '../../../lib/net/tls/dial.ts'
import { authority } from '../../interop/certificate.ts'
import { defer, errorCode, eventually, manual, tempDirectory } from '../../support/toolkit.ts'

const timeout = 120_000
const host = '127.0.0.1'
const [secret, clientSecret] = ['the secret of the members', 'the secret of the clients']
const [root, alien] = [authority(), authority('another')]
const ca = root.cert
const good = { ...root.issue('node', { names: [host, 'localhost'] }), ca }

function start (t: Test, options: ReplicatorOptions) {
  const [errors, warnings]: [string[], string[]] = [[], []]
  const logger = { debug () {}, info () {}, error () {}, warn (text: string) { warnings.push(text) } }
  const r = Replicator(new MemoryLevel<string, string>(), { secret, logger, failureTimeoutMs: 30_000, writeTimeoutMs: 60_000, ...options })
  r.on('error', error => errors.push(`${(error as ReplicatorError).code} ${error.message}`))
  defer(t, () => r.db.close())
  return { r, errors, warnings }
}

/** A single node that serves clients. */
async function served (t: Test, tls: ReplicatorOptions['tls'] = false) {
  const node = start(t, { tls })
  serve(node.r, { clients: [{ secret: clientSecret }] })
  const { address: { port } } = await node.r.listen(0, host)
  await node.r.ready()
  const peers = [`${host}:${port}`]
  /** What a new client makes of it. */
  async function attempt (options: Partial<ConnectOptions>): Promise<string> {
    const db = connect({ peers, secret: clientSecret, timeoutMs: 60_000, failureTimeoutMs: 30_000, ...options })
    const outcome = await db.get('key').then(() => 'ok', error => `${error.code} ${error.message}`)
    await db.close()
    return outcome
  }
  return { ...node, port, peers, attempt }
}

test('each mismatch is named on both sides, for a client and for a node', { timeout }, async (t) => {
  const mutual = { ...good, requestCert: true }
  const cases: Array<[server: TlsOptions | undefined, dialler: TlsOptions | undefined, atDialler: RegExp, atServer: RegExp]> = [
    [good, undefined, /^LEVEL_TLS .*other side requires TLS/, /^LEVEL_TLS .*from 127.0.0.1: it uses plain text/],
    [undefined, { ca }, /^LEVEL_TLS .*does not speak TLS/, /^LEVEL_PROTOCOL_ERROR .*is a TLS client.*option 'tls'/],
    [good, { ca: alien.cert }, /^LEVEL_TLS .*its TLS certificate is not from a trusted/, /^LEVEL_TLS .*this side's TLS certificate is not from a trusted/],
    [good, {}, /not from a trusted/, /not from a trusted/],
    [root.issue('db9', { names: ['db9'] }), { ca }, /^LEVEL_TLS .*not valid for the name 127.0.0.1: it is for 'DNS:db9'/, /not valid for the name/],
    [good, { ca, servername: 'db9' }, /not valid for the name db9/, /not valid for the name/],
    [good, { ca, checkServerIdentity: () => new Error('not pinned') }, /not pinned/, /not valid for the name/],
    [root.issue('old', { names: [host], days: [-2, -1] }), { ca }, /its TLS certificate has expired/, /this side's TLS certificate has expired/],
    [mutual, { ca }, /^LEVEL_TLS .*requires a TLS client certificate/, /^LEVEL_TLS .*has no TLS client certificate/],
    [mutual, { ...alien.issue('x'), ca }, /this side's TLS certificate is not from a trusted/, /its TLS certificate is not from a trusted/],
    [mutual, { ...root.issue('x', { isServerOnly: true }), ca }, /does not allow this use/, /does not allow this use/],
    [{ ...good, minVersion: 'TLSv1.3' }, { ca, maxVersion: 'TLSv1.2' }, /^LEVEL_TLS .*protocol version/, /^LEVEL_TLS .*unsupported protocol/]
  ]
  for (const [server, tls = false, atDialler, atServer] of cases) {
    const { attempt, errors, peers, r } = await served(t, server)
    t.match(await attempt({ tls }), atDialler)
    const observer = start(t, { role: 'observer', peers, tls })
    await eventually(() => observer.errors.some(text => atDialler.test(text)), 30_000).catch(() => t.fail(`${observer.errors}`))
    await eventually(() => errors.some(text => atServer.test(text)), 30_000).catch(() => t.fail(`${errors}`))
    t.deepEqual(r.stats().peers, [], 'nobody got in')
    await Promise.all([observer.r.db.close(), r.db.close()])
  }
})

test('certificates that are joined without a line break all count', { timeout }, async (t) => {
  const middle = root.intermediate('middle')
  const { cert, key } = middle.issue('node', { names: [host] })
  const tls = { cert: cert.trim() + middle.cert, key, ca: alien.cert.trim() + ca }
  const { attempt } = await served(t, { ...tls, requestCert: true })
  t.equal(await attempt({ tls }), 'ok')
})

test('an issuing authority without its root is trusted on both sides, and its siblings are not', { timeout }, async (t) => {
  const issuing = root.intermediate('issuing')
  const tls = { ...issuing.issue('node', { names: [host] }), ca: issuing.cert }
  const { attempt } = await served(t, { ...tls, requestCert: true })
  t.equal(await attempt({ tls }), 'ok')
  const sibling = root.intermediate('sibling')
  const { cert, key } = sibling.issue('app')
  t.match(await attempt({ tls: { ...tls, cert: cert + sibling.cert + ca, key } }), /this side's TLS certificate is not from a trusted/)
  t.match(await attempt({ tls: { ...tls, allowPartialTrustChain: false } }), /its TLS certificate is not from a trusted/)
})

test('beside a root, an authority without its own root is trusted only by opt-in', { timeout }, async (t) => {
  const foreign = alien.intermediate('foreign')
  const stranger = { ...foreign.issue('stranger'), ca }
  const tls = { ...good, ca: ca + foreign.cert, requestCert: true }
  const strict = await served(t, tls)
  t.equal(await strict.attempt({ tls: good }), 'ok')
  t.match(await strict.attempt({ tls: stranger }), /this side's TLS certificate is not from a trusted/)
  const lenient = await served(t, { ...tls, allowPartialTrustChain: true })
  t.equal(await lenient.attempt({ tls: stranger }), 'ok')
})

test('a hang-up in the handshake, as by a node of 0.5.0 or a load balancer, is no lasting refusal', { timeout }, async (t) => {
  const old = net.createServer(socket => { socket.once('data', () => socket.destroy()) }).listen(0, host)
  defer(t, () => old.close())
  await once(old, 'listening')
  const { errors } = start(t, { role: 'observer', peers: [{ host, port: (old.address() as AddressInfo).port }], tls: { ca } })
  t.match(await eventually(() => errors.find(text => /hung up/.test(text))), /^LEVEL_CONNECTION_LOST .*Does it have the option 'tls'/)
})

test('who is admitted in each mode, and who is counted as plain text', { timeout }, async (t) => {
  for (const mode of ['allow', 'prefer', 'require'] as const) {
    const { attempt, r, errors, port } = await served(t, { ...good, mode })
    for (const check of ['', 'GET / HTTP/1.1\r\n\r\n']) await once(net.connect(port, host).end(check).resume().on('error', () => {}), 'close').catch(() => {})
    t.equal(await attempt({ tls: { ca } }), 'ok')
    t.equal(await attempt({ transport: (port, host) => nodeTls.connect({ port, host, ca }) }), 'ok', 'as a client of 0.5.0')
    t.deepEqual([errors, r.stats().tls?.plainLastUsed], [[], null], 'health checks are no errors, and do not count')
    t.equal(await attempt({}) === 'ok', mode !== 'require')
    t.equal(r.stats().tls?.plainLastUsed === null, mode === 'require')
    await eventually(() => r.stats().tls?.plainConnections === 0)
  }
  const { attempt, peers, r } = await served(t, { ...good, requestCert: true, mode: 'prefer' })
  t.equal(await attempt({ tls: { ...root.issue('app'), ca, maxVersion: 'TLSv1.2' } }), 'ok')
  await start(t, { role: 'observer', peers, tls: { ...good, mode: 'prefer' } }).r.ready()
  t.equal(r.stats().tls?.plainConnections, 0)
  await start(t, { role: 'observer', peers, tls: { ...good, mode: 'allow' } }).r.ready()
  t.equal(r.stats().tls?.plainConnections, 1)
})

test('members and eventual nodes replicate, also with a certificate for a DNS name alone', { timeout }, async (t) => {
  const tls = { ...root.issue('any', { names: ['localhost'] }), ca, requestCert: true }
  const value = 'v'.repeat(300_000)
  for (const options of [{ founders: 2 }, { consistency: 'eventual' as const }]) {
    const ports = await freePorts(2)
    const peers = ports.map(port => ({ dns: 'localhost', port }))
    const [a, b] = ports.map(port => start(t, { ...options, host, port, peers, tls: async () => tls }).r)
    await Promise.all([a!.listen(ports[0]!, host), b!.listen(ports[1]!, host)])
    await a!.db.put('key', value)
    await eventually(async () => await b!.db.get('key') === value)
    t.equal(b!.stats().tls?.mode, 'require')
  }
})

test('a named host needs its own certificate, and a found one any of the named', { timeout }, async (t) => {
  const hosts = { peers: [{ host: 'db1', port: 1 }, { host: '10.0.0.2', port: 1 }], discovery: [{ dns: 'db.svc', port: 1 }] }
  t.deepEqual(['db1', '10.0.0.2', '10.0.0.3'].map(host => namesOf(host, { ...hosts, address: { host: 'localhost', port: 1 } })),
    [['db1'], ['10.0.0.2'], ['10.0.0.3', 'db.svc', 'db1', '10.0.0.2']])
  const certificate = new X509Certificate(root.issue('x', { names: ['::1', '*.db.svc'] }).cert).toLegacyObject()
  const verdicts = ['::1', '::2', 'a.db.svc.', 'db.svc', 'x'].map(name => {
    const { checkServerIdentity, servername } = verificationOf(readTlsConfig({}), [name])
    return [servername, checkServerIdentity?.('', certificate) === undefined]
  })
  t.deepEqual(verdicts, [['', true], ['', false], ['a.db.svc', true], ['db.svc', false], ['x', false]])
})

test('stalled handshakes hold up neither others nor the shutdown, and time out', { timeout }, async (t) => {
  const errors: string[] = []
  function socketsWith (ms: number): TcpSockets {
    const limits = netLimits({ handshakeTimeoutMs: ms, dialTimeoutMs: ms, handshakesMax: 4 })
    const settings = { tls: readTls({ tls: good }), peers: [], discovery: [] }
    const sockets = new TcpSockets({ env: realEnvironment, settings }, limits, socket => socket.end('hello'), error => errors.push(error.message))
    defer(t, () => sockets.close())
    return sockets
  }
  const begun = Uint8Array.of(0x16, 3, 1)
  const patient = socketsWith(10 * timeout)
  const { address: { port } } = await patient.listen({ port: 0, host })
  const stalled: Socket[] = []
  for (let i = 0; i < 5; i++) {
    stalled.push(net.connect(port, host).on('error', () => {}).resume())
    if (i % 2 === 1) stalled[i]!.write(begun)
    await once(stalled[i]!, 'connect')
  }
  t.equal(await text(await patient.transport()(port, host)), 'hello')
  await eventually(() => stalled[0]!.closed && stalled[1]!.closed)
  t.deepEqual(stalled.map(socket => socket.closed), [true, true, false, false, false], 'the oldest make room')

  const silent = net.createServer().listen(0, host)
  defer(t, () => silent.close())
  await once(silent, 'listening')
  const dial = errorCode(async () => await patient.transport()((silent.address() as AddressInfo).port, host))
  const [accepted] = await once(silent, 'connection') as [Socket]
  await once(accepted.on('error', () => {}), 'data')
  await patient.close()
  await eventually(() => [...stalled, accepted].every(socket => socket.closed))
  t.deepEqual([await dial, errors], ['LEVEL_REPLICATOR_CLOSED', []])

  const { address } = await socketsWith(100).listen({ port: 0, host })
  t.match(await eventually(async () => {
    const socket = net.connect(address.port, host).on('error', () => {}).resume()
    socket.write(begun)
    await eventually(() => socket.closed)
    return errors[0]
  }), /from 127.0.0.1: the TLS handshake has not ended within/)
})

test('a new authority counts for new connections, and no session of the old one is resumed', { timeout }, async (t) => {
  let tls = { ...good, requestCert: true }
  const { attempt, port, r } = await served(t, () => tls)
  const first = nodeTls.connect({ port, host, ...good })
  const [session] = await once(first.resume(), 'session') as [Buffer]
  first.destroy()
  const renewed = { ...alien.issue('node', { names: [host], days: [-1, 100] }), ca: alien.cert }
  tls = { ...renewed, requestCert: true }
  await eventually(async () => await attempt({ tls: renewed }) === 'ok')
  t.ok(r.stats().tls!.expiresAt! < Date.now() + 101 * 86_400_000)
  const again = nodeTls.connect({ port, host, ...good, ca: [ca, alien.cert], session })
  const [answer] = await once(again, 'data') as [Buffer]
  t.deepEqual([again.isSessionReused(), answer[6]], [false, 48])
  again.destroy()
})

test('the monitor: HTTPS, open probes, metrics, and a certificate that expires soon', { timeout }, async (t) => {
  const dir = await tempDirectory(t)
  const { cert, key } = root.issue('node', { names: [host], days: [-80, 3] })
  await Promise.all(Object.entries({ 'tls.crt': cert, 'tls.key': key, 'ca.crt': ca }).map(([name, text]) => writeFile(join(dir, name), text)))
  const warnings: string[] = []
  const opts = { name: 'a', logger: { debug () {}, info () {}, error () {}, warn (text: string) { warnings.push(text) } } }
  const scope = { Replicator, monitor, monitorServer, db: new MemoryLevel(), opts, dir, host, port: 0, monitorPort: 0 }
  const { r, server } = await manual('docs/tls.md').run<{ r: Replicator, server: Server }>('node', scope, '{ r, server }')
  defer(t, () => Promise.all([server.close().closeAllConnections(), r.db.close()]))
  await eventually(() => server.listening && r.status === 'ready')
  const at = (server: Server): string => `${host}:${(server.address() as AddressInfo).port}`
  const ask = (url: string, file: string, tls: TlsOptions): Promise<any> =>
    fetchFromMonitor(new URL(url), file, 60_000, { tls: readTls({ tls }), peers: [], discovery: [] }).catch(error => error.message)
  const { remarks, health } = await ask(`https://${at(server)}`, 'status.json', { ca }) as Status
  t.match(remarks.map(({ text }) => text).join(), /The TLS certificate of a expires at 20/)
  t.equal(health, 'good')
  t.equal(await ask(`http://${at(server)}`, 'status.json', { ca }), 'This monitor requires TLS: use https://')
  t.match(await ask(`https://${at(server)}`, 'status.json', { ca, servername: 'db9' }), /not valid for the name db9/)
  t.deepEqual(await Promise.all(['livez', 'readyz?reads', 'metrics', 'readyz/../metrics'].map(async path => (await fetch(`http://${at(server)}/${path}`)).status)), [200, 200, 400, 400])
  await eventually(() => warnings.some(text => /The monitor: .*uses plain text/.test(text)))
  t.equal(warnings.filter(text => /The TLS certificate expires at/.test(text)).length, 1)

  const other = start(t, { tls: { ...good, requestCert: true, mode: 'prefer' } }).r
  const mutual = monitorServer(other, monitor(other, { others: [`https://${at(server)}`] })).listen(0, host)
  defer(t, () => mutual.close().closeAllConnections())
  await Promise.all([once(mutual, 'listening'), other.ready()])
  t.match(await ask(`https://${at(mutual)}`, 'status.json', { ca }), /no TLS client certificate/)
  await eventually(async () => /belongs to another cluster/.test(JSON.stringify(await ask(`https://${at(mutual)}`, 'status.json', good))))
  const metrics = await (await fetch(`http://${at(mutual)}/metrics`)).text()
  t.match(metrics, new RegExp(`^quorum_level_tls_certificate_expiry_timestamp_seconds ${other.stats().tls!.expiresAt! / 1000}$`, 'm'))
  t.match(metrics, /^quorum_level_tls_certificate_expires_soon 0$/m)
})

test('tls beside a transport, and without a certificate', { timeout }, async (t) => {
  const { attempt, r } = await served(t, undefined)
  t.notOk('tls' in r.stats())
  const logger = { debug () {}, error () {}, info () {}, warn () {} }
  t.throws(() => connect({ secret: clientSecret, tls: true, transport: () => r.createServer() }), /TypeError.*exclude each other/)
  t.throws(() => start(t, { tls: good, transport: () => r.createServer() }), /TypeError.*exclude each other/)
  t.equal(await errorCode(start(t, { tls: { ca } }).r.listen(0, host)), 'TypeError')
  t.match(await attempt({ logger, tls: async () => { throw new Error('the vault is sealed') } }), /^LEVEL_TLS .*the vault is sealed/)
})

test("a client uses TLS even with the mode 'allow'", { timeout }, async (t) => {
  const { attempt } = await served(t, good)
  t.equal(await attempt({ tls: { ca, mode: 'allow' } }), 'ok')
})
