/** `quorum-level serve` as real processes on the loopback interface, with real clients. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { cp, mkdir, readdir, rename, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { restore } from '../../lib/add-ons/archive/index.ts'
import type { Client } from '../../lib/add-ons/client/index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { compileCommand } from '../support/cluster/compile.ts'
import { runCommand } from '../support/run-command.ts'
import { defer, errorCode, eventually, manual, tempDirectory } from '../support/toolkit.ts'

const timeout = 180_000
const page = manual('docs/reference/commands.md')

interface Running {
  readonly output: { stdout: string, stderr: string }
  readonly exited: Promise<number | null>
  ready (): Promise<void>
  signal (name: NodeJS.Signals): void
  stop (signal?: NodeJS.Signals): Promise<number | null>
}

function serve (t: Test, words: readonly string[], env: Record<string, string> = {}): Running {
  const child = spawn(process.execPath, [compileCommand(), 'serve', ...words], { env, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] })
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const) child[name]!.on('data', data => { output[name] += data })
  const messages: unknown[] = []
  child.on('message', message => messages.push(message))
  const exited = once(child, 'close').then(([code]) => code as number | null)
  const stop = (signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> => {
    child.kill(signal)
    return exited
  }
  defer(t, () => stop('SIGKILL'))
  async function ready (): Promise<void> {
    await eventually(() => {
      if (child.exitCode !== null) throw new Error(`It has ended: ${output.stderr}`)
      return messages.includes('ready') && output.stdout.endsWith('\n')
    }).catch((error: Error) => { throw new Error(`${error.message}\n${output.stderr}`) })
  }
  return { output, exited, ready, stop, signal: name => { child.kill(name) } }
}

function client (t: Test, peers: string[], secret: string | Uint8Array): Client<string, string> {
  const db = connect({ peers, secret, timeoutMs: 60_000 })
  defer(t, () => db.close())
  return db
}

async function http (address: string, path: string): Promise<[status: number, body: string]> {
  const response = await fetch(`http://${address}${path}`)
  return [response.status, await response.text()]
}

test('without peers, it shares a database among the processes of a machine', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const [port, monitorPort, otherPort] = (await freePorts(3)).map(String) as [string, string, string]
  const [directory, address, monitor] = [join(root, 'data'), `127.0.0.1:${port}`, `127.0.0.1:${monitorPort}`]
  const words = [directory, '--port', port, '--monitor', monitorPort, '--name', 'one', '--archive', join(root, 'backup')]
  const first = serve(t, [...words, '--json'])
  await first.ready()
  const told = JSON.parse(first.output.stdout)
  t.deepEqual([told.address, told.monitor], [address, `http://${monitor}`], 'only on the loopback interface')
  t.deepEqual([(await stat(told.secretFile)).mode & 0o777, (await stat(directory)).mode & 0o777], [0o600, 0o700])

  const db = client(t, [address], readFileSync(`${directory}/quorum-level-client-secret`))
  await db.put('greeting', 'hello')
  t.equal(await client(t, [address], readFileSync(told.secretFile)).get('greeting'), 'hello')
  t.equal(await errorCode(client(t, [address], 'not the secret of this node').get('greeting')), 'LEVEL_UNAUTHORIZED')
  t.equal((await http(monitor, '/admin/members'))[0], 404, 'no admin routes without a token')
  t.match((await http(monitor, '/'))[1], /<dt>clients<\/dt><dd>2</)
  const [, metrics] = await http(monitor, '/metrics')
  t.match(metrics, /^quorum_level_clients 2$/m)
  t.match(metrics, /^quorum_level_client_refusals_total{reason="secret"} [1-9]/m)

  const second = serve(t, [join(root, 'other'), '--port', port, '--monitor', otherPort])
  t.equal(await second.exited, 2)
  t.match(second.output.stderr, /EADDRINUSE.*Choose another --port/)

  const waiting = serve(t, [directory, '--port', otherPort, '--monitor', 'off'])
  await eventually(() => waiting.output.stderr !== '')
  t.equal(await waiting.stop(), 0, `it stops while it waits for the directory: ${waiting.output.stderr}`)

  // As in a reload: the next process waits for the directory and the ports.
  const next = serve(t, words)
  await db.put('last', 'write')
  t.equal(await first.stop(), 0, first.output.stderr)
  t.ok(first.output.stderr.trim().split('\n').every(line => JSON.parse(line).level !== 'error'), 'the log is JSON')
  const restored = new ClassicLevel(join(root, 'restored'))
  defer(t, () => restored.close())
  await restore({ folder: join(root, 'backup'), into: restored })
  t.equal(await restored.get('last'), 'write', 'the archive has the last write')
  t.equal(await db.get('last'), 'write', 'the data and the secret outlast a restart, for which a call waits')
  await next.ready()
  t.equal(await next.stop('SIGINT'), 0, next.output.stderr)
})

test('three nodes: rights, rotations, a rolling restart, a damaged and a lost directory', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const [port, monitorPort] = (await freePorts(2)).map(String) as [string, string]
  // Linux has all of 127/8 on its loopback interface, so the nodes share their ports as pods do.
  const hosts = ['127.0.0.1', '127.0.0.2', '127.0.0.3']
  const [peers, monitors] = [port, monitorPort].map(port => hosts.map(host => `${host}:${port}`)) as [string[], string[]]
  const [old, fresh, token] = ['the old secret of the members', 'the new secret of the members', 'the-token-of-the-admin']
  const [all = '', orders = '', reader = ''] = page.block('clients').match(/^\w{32}/gm) ?? []
  const file = (name: string): string => join(root, name)
  await writeFile(file('unix'), `${old}\n`)
  await writeFile(file('windows'), `\uFEFF${old}\r\n`)
  await writeFile(file('fresh'), `${fresh}\n`)
  await writeFile(file('clients'), page.block('clients').replaceAll('\n', '\r\n'))
  await writeFile(file('token'), `${token}\n`)
  const start = (i: number, secrets: string[], env = {}): Running => serve(t, [
    file(`db${i}`), peers.join(), '--name', `db${i}`, '--bind', hosts[i]!, '--port', port, '--monitor', monitorPort,
    '--clients-file', file('clients'), ...secrets.flatMap(name => ['--secret-file', file(name)])
  ], { QUORUM_LEVEL_ADMIN_TOKEN: token, ...env })

  const nodes = [start(0, ['unix'])]
  const probe = (path: string): Promise<number> => http(monitors[0]!, path).then(([status]) => status, () => 0)
  await eventually(async () => await probe('/livez') === 200)
  t.equal(await probe('/readyz'), 503, 'one of three is live, and not ready')
  t.equal(await nodes[0]!.stop(), 0, 'and stops in order')
  nodes.splice(0, 1, start(0, ['unix']), start(1, ['windows']), start(2, [], { QUORUM_LEVEL_SECRET: old }))
  await Promise.all(nodes.map(node => node.ready()))
  await eventually(async () => await probe('/readyz') === 200)

  const [db, ofOrders, ofReader] = [client(t, peers, all), client(t, peers, orders), client(t, peers, reader)]
  await ofOrders.put('1', 'paid')
  t.equal(await db.sublevel('shop').sublevel('orders').get('1'), 'paid')
  t.equal(await ofReader.get('!shop!!orders!1'), 'paid')
  t.notEqual(await errorCode(ofReader.put('a', 'b')), 'resolved')
  t.equal((await runCommand(['get', monitors[1]!, '!shop!!orders!1', '--token-file', file('token')])).stdout, 'paid\n')
  const status = async (): Promise<string> => (await runCommand(['status', monitors[0]!])).stdout
  t.ok(await eventually(async () => /^3 clients: \d on db0, \d on db1, \d on db2$/m.test(await status())), 'it finds the monitors')

  const replace = async (text: string, logged: RegExp): Promise<void> => {
    await writeFile(file('clients.new'), text)
    await rename(file('clients.new'), file('clients'))
    await eventually(() => nodes.every(({ output }) => logged.test(output.stderr)))
  }
  await replace(`${all}\n${orders} readonly\n${reader} read-only\n`, /only read-write, read-only and sublevel=NAME may follow/)
  t.equal(await ofReader.get('a'), undefined, 'a wrong file keeps the secrets whose lines are unchanged')
  t.equal(await errorCode(ofOrders.get('1')), 'LEVEL_UNAUTHORIZED', 'and revokes the others')
  await replace(`${all}\nanother-secret-of-a-reader read-only\n`, /are in force/)
  t.equal(await errorCode(ofReader.get('a')), 'LEVEL_UNAUTHORIZED')
  t.equal(await client(t, peers, 'another-secret-of-a-reader').get('!shop!!orders!1'), 'paid')

  const rolling = new AbortController()
  const counting = (async () => {
    for (let count = 1; ; count++) {
      const got = await db.increment('counter')
      if (got !== count || rolling.signal.aborted) return [got, count]
    }
  })()
  for (const i of [0, 1, 2]) {
    t.equal(await nodes[i]!.stop(), 0)
    t.notOk([old, token, all].some(secret => nodes[i]!.output.stderr.includes(secret)), 'the log has no secret')
    if (i === 0) await writeFile(file('db0/CURRENT'), 'damaged')
    if (i === 1) await rm(file('db1'), { recursive: true })
    // The last one dials with the new secret, which the others accept by then.
    nodes[i] = start(i, i === 2 ? ['fresh', 'unix'] : ['unix', 'fresh'])
    await nodes[i].ready()
  }
  rolling.abort()
  const [got, count] = await counting
  t.equal(got, count, 'each increment took effect once')
  t.ok(await eventually(async () => (await status()).startsWith('All 3 members are live')))
  t.deepEqual(await Promise.all(nodes.map(node => node.stop())), [0, 0, 0])
})

test('a single node grows into a cluster, whose new nodes find it by a DNS name', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const ports = (await freePorts(3)).map(String)
  const secret = 'the-secret-of-the-clients'
  const env = { QUORUM_LEVEL_CLIENT_SECRET: `${secret}\n`, QUORUM_LEVEL_SECRET: 'the secret of the members' }
  const start = (i: number, peers: string[]): Running =>
    serve(t, [join(root, `db${i}`), ...peers, '--name', `db${i}`, '--bind', '127.0.0.1', '--port', ports[i]!, '--monitor', 'off'], env)
  const single = start(0, [])
  await single.ready()
  await client(t, [`127.0.0.1:${ports[0]}`], secret).put('a', '1')
  t.equal(await single.stop(), 0)
  const nodes = [0, 1, 2].map(i => start(i, ports.map(port => `dns:localhost:${port}`)))
  await Promise.all(nodes.map(node => node.ready()))
  t.equal(await client(t, [`127.0.0.1:${ports[2]}`], secret).get('a'), '1')
})

test('docs/backup.md: restore from snapshots of volumes', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const addresses = (await freePorts(6)).map(port => `127.0.0.1:${port}`)
  const [peers, monitors] = [addresses.slice(0, 3), addresses.slice(3)]
  const file = (name: string): string => join(root, name)
  const secret = 'the-secret-of-the-clients'
  await writeFile(file('token'), 'the-token-of-the-admin')
  const env = { QUORUM_LEVEL_SECRET: 'the secret of the members', QUORUM_LEVEL_CLIENT_SECRET: secret, QUORUM_LEVEL_ADMIN_TOKEN: 'the-token-of-the-admin' }
  const portOf = (address = ''): string => address.split(':')[1]!
  const start = (i: number): Running => serve(t, [
    file(`db${i}`), peers.join(), '--name', `db${i}`, '--bind', '127.0.0.1', '--port', portOf(peers[i]), '--monitor', portOf(monitors[i])
  ], env)
  const step = (name: string, i: number, ...more: string[]): ReturnType<typeof runCommand> => runCommand([
    ...manual('docs/backup.md').block(name).trim().replace('db1:9000', monitors[i]!).split(' ').slice(2), '--token-file', file('token'), ...more
  ])

  let nodes = [0, 1, 2].map(start)
  await Promise.all(nodes.map(node => node.ready()))
  const db = client(t, peers, secret)
  // The position of a snapshot counts only applied writes. This value is too large for a deferred apply.
  const value = 'x'.repeat(600_000)
  for (const i of [0, 1]) {
    await db.put(`before snapshot ${i}`, value)
    t.ok(await client(t, [peers[i]!], secret).get(`before snapshot ${i}`) === value, `db${i} has applied the write`)
    // The files of a stopped process stand still, as they do for a snapshot.
    nodes[i]!.signal('SIGSTOP')
    await cp(file(`db${i}`), file(`snapshot${i}`), { recursive: true })
    nodes[i]!.signal('SIGCONT')
    await eventually(async () => (await step('snapshot position', 0)).code === 0)
  }
  await db.put('after the snapshots', 'lost')
  await Promise.all(nodes.map(node => node.stop('SIGKILL')))
  for (const i of [0, 1, 2]) await rename(file(`db${i}`), file(`old${i}`))

  const startAlone = async (i: number): Promise<[Running, position: number]> => {
    await cp(file(`snapshot${i}`), file(`db${i}`), { recursive: true })
    const node = start(i)
    const { applied } = await eventually(async () =>
      JSON.parse((await step('snapshot position', i, '--json')).stdout || '{}').nodes?.find(({ name }: any) => name === `db${i}`))
    return [node, applied]
  }
  const [earlier, lower] = await startAlone(0)
  await earlier.stop()
  await rm(file('db0'), { recursive: true })
  const [latest, higher] = await startAlone(1)
  t.ok(higher > lower, `the positions ${lower} and ${higher} tell the later snapshot`)
  const { code, stderr } = await step('snapshot recover', 1)
  t.equal(code, 0, stderr)
  nodes = [start(0), latest, start(2)]
  await Promise.all(nodes.map(node => node.ready()))
  await eventually(async () => (await step('snapshot position', 1)).code === 0)
  for (const peer of peers) {
    const restarted = client(t, [peer], secret)
    await restarted.put('restored', 'yes')
    t.deepEqual(await restarted.keys().all(), ['before snapshot 0', 'before snapshot 1', 'restored'])
  }
})

test('secrets in quotes are logged, and work with their quotes', { timeout }, async (t) => {
  const [port, monitorPort] = (await freePorts(2)).map(String) as [string, string]
  const env = {
    QUORUM_LEVEL_SECRET: '"the-secret-of-the-members"',
    QUORUM_LEVEL_ADMIN_TOKEN: '"the-secret-of-the-admin"',
    QUORUM_LEVEL_CLIENT_SECRET: '"the-secret-of-the-clients"'
  }
  const node = serve(t, [join(await tempDirectory(t), 'data'), '--port', port, '--monitor', monitorPort, '--json'], env)
  await node.ready()
  t.equal(await errorCode(client(t, [`127.0.0.1:${port}`], env.QUORUM_LEVEL_CLIENT_SECRET).get('key')), 'resolved')
  t.equal(await node.stop(), 0)
  t.deepEqual(node.output.stderr.match(/\w+-doubtful|the-secret/g), ['secret-doubtful', 'secret-doubtful', 'list-doubtful'])
})

test('without peers, it founds no empty database beside a backup', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const [port] = (await freePorts(1)).map(String) as [string]
  const [directory, disk] = [join(root, 'data'), join(root, 'disk')]
  const folder = join(disk, 'backup')
  const secret = 'the-secret-of-the-clients'
  const start = (archive = folder): Running =>
    serve(t, [directory, '--port', port, '--monitor', 'off', '--archive', archive], { QUORUM_LEVEL_CLIENT_SECRET: secret })
  const waits = (node: Running): Promise<unknown> => eventually(() => /first start waits.*disk/.test(node.output.stderr))

  const first = start()
  await waits(first)
  t.notOk(existsSync(directory), 'an unreachable folder delays the first start')
  await mkdir(disk)
  await first.ready()
  const db = client(t, [`127.0.0.1:${port}`], secret)
  await db.put('balance', '100')
  t.equal(await first.stop(), 0)

  const files = await readdir(folder)
  await rm(directory, { recursive: true })
  await rename(disk, `${disk}.away`)
  const stopped = start()
  await waits(stopped)
  t.deepEqual([await stopped.stop(), existsSync(directory)], [0, false], 'a signal ends the wait')
  await rename(`${disk}.away`, disk)
  await mkdir(directory)
  const refused = start()
  t.deepEqual([await refused.exited, await readdir(directory), await readdir(folder)], [2, [], files])

  const [, advice = ''] = /run 'quorum-level (restore .*?)'.*LEVEL_HAS_DATA/.exec(refused.output.stderr) ?? []
  t.equal((await runCommand(advice.split(' '))).code, 0)
  await start(join(root, 'not mounted/backup')).ready()
  t.equal(await db.get('balance'), '100', 'with its data, a node does not wait for the archive')
})
