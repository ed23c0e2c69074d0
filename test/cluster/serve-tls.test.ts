/** Three processes of `quorum-level serve` go from plain text to TLS, and replace all credentials, under writes. */
import { spawn } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import tls from 'node:tls'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import type { Client } from '../../lib/add-ons/client/index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { authority } from '../interop/certificate.ts'
import { compileCommand } from '../support/cluster/compile.ts'
import { runCommand } from '../support/run-command.ts'
import { defer, errorCode, eventually, tempDirectory } from '../support/toolkit.ts'

const timeout = 600_000
// Linux has all of 127/8 on its loopback interface.
const hosts = ['127.0.0.1', '127.0.0.2', '127.0.0.3']
/** These processes live too briefly for the optimizing compiler to pay off. */
const flags = ['--no-opt', '--single-threaded-gc']
const [oldClients, newClients] = ['the/old+secret-of-clients=', 'the/new+secret-of-clients=']

test('from plain text to TLS, a renewal, and a rotation of both secrets, with no failed write', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const path = (name: string): string => join(root, name)
  const [port, monitorPort] = await freePorts(2) as [number, number]
  const peers = hosts.map(host => `${host}:${port}`)
  const ca = authority()
  async function issue (name: string, days: number): Promise<string> {
    const { cert, key } = ca.issue(name, { names: [name], days: [-1, days] })
    await writeFile(path(`${name}.crt`), cert)
    await writeFile(path(`${name}.key`), key)
    return new X509Certificate(cert).fingerprint256
  }
  const files = { 'ca.crt': ca.cert, old: 'the old secret of the members', new: 'the new secret of the members', clients: oldClients, token: 'the-token-of-the-admin' }
  for (const [name, text] of Object.entries(files)) await writeFile(path(name), `${text}\n`)
  for (const name of [...hosts, 'app']) await issue(name, 3)
  const tlsFlags = (name: string): string[] => ['--tls-ca', path('ca.crt'), '--tls-cert', path(`${name}.crt`), '--tls-key', path(`${name}.key`)]

  const logs = hosts.map(() => '')
  const stops = hosts.map(() => async (_signal: NodeJS.Signals): Promise<unknown> => 0)
  defer(t, () => Promise.all(stops.map(stop => stop('SIGKILL'))))
  async function start (i: number, secrets: string[], mode?: string): Promise<void> {
    const host = hosts[i]!
    const words = [
      path(`data${i}`), ...peers, '--name', `n${i}`, '--bind', host, '--port', `${port}`, '--monitor', `${monitorPort}`, '--json',
      '--clients-file', path('clients'), '--token-file', path('token'), ...secrets.flatMap(name => ['--secret-file', path(name)]),
      ...mode === undefined ? [] : [...tlsFlags(host), '--tls-request-cert']
    ]
    const env = { QUORUM_LEVEL_TLS_MODE: mode ?? '' }
    const child = spawn(process.execPath, [...flags, compileCommand(), 'serve', ...words], { env, stdio: ['ignore', 'ignore', 'pipe', 'ipc'] })
    child.stderr!.on('data', data => { logs[i] += data })
    const exited = once(child, 'close').then(([code]) => code)
    stops[i] = signal => {
      child.kill(signal)
      return exited
    }
    if (await Promise.race([once(child, 'message').then(() => false), exited.then(() => true)])) throw new Error(logs[i])
  }
  async function roll (secrets: string[], mode: string): Promise<void> {
    for (const i of hosts.keys()) {
      t.equal(await stops[i]!('SIGTERM'), 0, `n${i} restarts with ${mode} and ${secrets}`)
      await start(i, secrets, mode)
      await someWrites()
    }
  }

  const secure = `ca=${path('ca.crt')}&cert=${path('app.crt')}&key=${path('app.key')}`
  function client (secret: string, query = '', addresses = peers): Client {
    const db = connect(`quorum-level://:${secret}@${addresses}?timeoutMs=120000&failureTimeoutMs=5000&${query}`)
    defer(t, () => db.close())
    return db
  }
  let [db, written, isWriting] = [client(oldClients), 0, true]
  const failures: unknown[] = []
  async function someWrites (): Promise<void> {
    const target = written + 2
    await eventually(() => written >= target, 180_000)
  }
  async function moveTo (next: Client): Promise<void> {
    const before = db
    db = next
    await someWrites()
    await before.close()
  }

  await Promise.all(hosts.map((_, i) => start(i, ['old'])))
  const writing = (async () => {
    for (; await delay(100, isWriting); written++) await db.increment('count').catch(error => failures.push(error))
  })()
  defer(t, () => { isWriting = false })
  await someWrites()

  // The rounds of TLS are also those of the members' secret, since each restart costs seconds.
  await roll(['old', 'new'], 'allow')
  await moveTo(client(oldClients, secure))
  await roll(['new', 'old'], 'prefer')
  for (const host of hosts) {
    const metrics = await (await fetch(`http://${host}:${monitorPort}/metrics`)).text()
    t.match(metrics, /^quorum_level_tls_plain_connections 0$/m)
    t.match(metrics, /^quorum_level_tls_certificate_expires_soon 1$/m)
  }
  t.ok(logs.every(log => /"warn".*The TLS certificate expires at/.test(log)))

  await issue('app', 90)
  const app = { ...ca.issue('probe'), ca: ca.cert }
  for (const host of hosts) {
    const renewed = await issue(host, 90)
    for (const at of [port, monitorPort]) {
      await eventually(async () => {
        const socket = tls.connect({ host, port: at, ...app })
        await once(socket, 'secureConnect')
        const { fingerprint256 } = socket.getPeerCertificate()
        await Promise.all([once(socket.end().resume(), 'close'), delay(100)])
        return fingerprint256 === renewed
      })
    }
  }
  t.pass('both ports of each node have the renewed certificate, without a restart')
  await roll(['new'], 'require')

  await writeFile(path('clients'), `${oldClients} read-write\n${newClients} read-write\n`)
  const everywhere = (secret: string, code: string): Promise<unknown> => Promise.all(peers.map(peer => eventually(async () => {
    const probe = client(secret, secure, [peer])
    const outcome = await errorCode(probe.get('count'))
    await Promise.all([probe.close(), delay(300)])
    return outcome === code
  })))
  await everywhere(newClients, 'resolved')
  await moveTo(client(newClients, secure))
  await writeFile(path('clients'), `${newClients}\n`)
  await everywhere(oldClients, 'LEVEL_UNAUTHORIZED')
  await someWrites()
  isWriting = false
  await writing
  t.deepEqual([failures, await db.get('count')], [[], `${written}`], `each of ${written} writes took effect once`)

  t.equal(await errorCode(client(newClients).get('count')), 'LEVEL_TLS')
  await eventually(() => logs.every(log => /uses plain text, and this node requires TLS/.test(log)))
  const monitor = `${hosts[0]}:${monitorPort}`
  const get = ['get', monitor, 'count', '--token-file', path('token')]
  t.equal((await runCommand([...get, ...tlsFlags('app')])).stdout.trim(), `${written}`)
  await eventually(async () => /All 3 nodes hold the same data/.test((await runCommand(['check', ...hosts.map(host => `${host}:${monitorPort}`), '--token-file', path('token'), ...tlsFlags('app')])).stdout))
  for (const words of [get, ['status', monitor]]) {
    t.match((await runCommand(words)).stderr, /: This monitor requires TLS: use https/)
    t.match((await runCommand([...words, '--tls'])).stderr, /not from a trusted authority: check --tls-ca/)
    t.match((await runCommand([...words, '--tls-ca', path('ca.crt')])).stderr, /no TLS client certificate/)
  }

  const words = ['archive', path('backup'), ...peers, '--data', path('observer'), '--secret-file', path('new'), ...tlsFlags('app')]
  const archive = spawn(process.execPath, [...flags, compileCommand(), ...words], { env: {}, stdio: ['ignore', 'pipe', 'inherit'] })
  const archived = once(archive, 'close')
  defer(t, () => archive.kill('SIGKILL') && archived)
  t.match(String(await Promise.race([once(archive.stdout, 'data'), archived])), /^Everything up to position/)
  t.notOk(logs.some(log => /secret.of.(clients|the members)/.test(log)), 'no log has a secret')
})
