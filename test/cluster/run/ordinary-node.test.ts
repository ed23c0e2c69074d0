/** The node of `run` has all that the node of `serve` has, and serves clients only if it is told to. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import test from 'tape'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { builtPackage } from '../../support/built-package.ts'
import type { Machine, Started } from '../../support/program/machines.ts'
import { fill, plainEntries, SECRETS, site } from '../../support/program/machines.ts'
import { defer, errorCode, eventually, manual } from '../../support/toolkit.ts'

const timeout = 900_000
/** The secrets come only from files. */
const env = Object.fromEntries(Object.keys(SECRETS).map(name => [name, '']))
const COUNTER = `const db = new ClassicLevel('db')
  console.log('found', await db.get('k'))
  for (let n = Number(await db.get('n') ?? 0) + 1; ; await sleep(200), n++) {
    await db.put('n', String(n))
    console.log('stored', n)
  }`

const storedBy = (...all: Started[]): number[] => all.flatMap(({ stdout }) => stdout.match(/(?<=stored )\d+/g) ?? []).map(Number)
const serving = (one: Started) => one.until(() => one.events('serving')[0])
const parseLines = (lines: string) => lines.trim().split('\n').map(line => JSON.parse(line))

async function storesMore (...all: Started[]): Promise<void> {
  const { length } = storedBy(...all)
  await eventually(() => storedBy(...all).length > length + 1, 120_000)
}

/** After a lost write, the counter would store a number again. */
function assertNoLoss (t: test.Test, ...all: Started[]): void {
  const stored = storedBy(...all)
  t.equal(new Set(stored).size, stored.length, 'no acknowledged write is lost')
}

test('three machines have TLS, secret files, autopilot, the pages, metrics, commands and an archive', { timeout }, async t => {
  const { folder, peers, machines, machines: [db1, db2, db3] } = await site(t)
  execFileSync('sh', ['-ec', manual('docs/deploying.md').block('secrets') + manual('docs/tls.md').block('certificates')], { cwd: folder, stdio: 'pipe' })
  const [archive, secret] = [join(folder, 'archive'), (name: string): string => join(folder, 'secrets', name)]
  mkdirSync(archive)
  const admin = ['--tls-ca', secret('ca.crt'), '--token-file', secret('admin')]
  const flags = [
    '--level', 'db', '--archive', archive, '--secret-file', secret('secret'), '--monitors', machines.map(({ monitor }) => monitor).join(),
    ...admin, '--tls-cert', secret('tls.crt'), '--tls-key', secret('tls.key')
  ]
  // Only a built package has the data page.
  const executable = join(builtPackage(), 'bin/quorum-level.js')
  const start = (machine: Machine, ...more: string[]): Started => machine.install(COUNTER).join({ flags: [...flags, ...more], env, executable })
  const command = async (...words: string[]) => parseLines((await db1.command([...words, '--json'], { env })).stdout)
  async function ask ({ monitor }: Machine, path: string, body?: object): Promise<string> {
    const options = body === undefined
      ? { headers: { accept: 'text/html' } }
      : { method: 'POST', headers: { 'quorum-level-token': readFileSync(secret('admin'), 'utf8').trim() } }
    return await text(await new Promise<IncomingMessage>((resolve, reject) => {
      request(`https://${monitor}${path}`, { ca: readFileSync(secret('ca.crt')), ...options }, resolve).on('error', reject).end(body && JSON.stringify(body))
    }))
  }
  function client (peer: string, timeoutMs: number) {
    const db = connect({ peers: [peer], secret: readFileSync(secret('clients')), tls: { caFile: secret('ca.crt') }, timeoutMs })
    defer(t, () => db.close())
    return db.sublevel('db')
  }

  await fill(join(db1.home, 'db'), { k: 'adopted' })
  const cluster = await db1.adopt(['--level', 'db'])
  const [first, second] = [start(db1), start(db2, '--node-only', '--clients-file', secret('clients'))]
  const standby = start(db3)
  await Promise.all([first, second, standby].map(serving))
  await storesMore(first, standby)
  const [active, idle, running, waiting] = first.program !== 0 ? [db1, db3, first, standby] : [db3, db1, standby, first]

  const status = await eventually(async () => (await command('status', db1.monitor, ...admin.slice(0, 2))).find(({ health }) => health === 'good'))
  t.same(status.nodes.map(({ name }: { name: string }) => name).sort(), ['db1', 'db2', 'db3'])
  const lock = (await command('locks', db2.monitor, ...admin)).find(({ name }) => name === 'quorum-level run')
  t.same([lock.holder.name, lock.waiting], [active.name, 1])
  t.same((await command('dump', db3.monitor, '--sublevel', 'db', ...admin)).flatMap(({ key }) => key ?? []), ['k', 'n'])
  t.equal(/data-program="(\w+)".*\n.*active/.exec(await ask(db2, '/'))?.[1], active.name, 'the status page shows where the program runs')
  const metrics = await ask(active, '/metrics')
  for (const line of [/_active_processes(\{.*\})? 1$/m, /_program_exits_total(\{.*\})? 0$/m]) t.match(metrics, line, String(line))
  t.match(await ask(db1, '/admin/'), /<title>Data<.*<script>.{10000}/s, 'the data page has its script')
  t.same(parseLines(await ask(db1, '/admin/scan', { prefix: '!db!', limit: 1 }))[0], { key: '!db!k', value: 'adopted' }, "the data page's list of keys")
  t.notOk((await fetch(`http://${db1.monitor}/metrics`, { redirect: 'manual' })).ok, 'the monitor requires TLS')

  t.equal(await client(peers[1]!, 60_000).get('k'), 'adopted', 'a node with --clients-file serves clients')
  t.equal(await errorCode(client(peers[0]!, 5000).get('k')), 'LEVEL_NOT_SUPPORTED', 'the others do not')

  await running.kill()
  for (const path of [active.directory, join(active.home, 'db')]) rmSync(path, { recursive: true })
  await storesMore(waiting)
  const refilled = start(active)
  t.match((await serving(refilled)).message, new RegExp(cluster))
  await eventually(async () => (await command('status', active.monitor, ...admin.slice(0, 2)))[0].health === 'good')
  await waiting.stop()
  await storesMore(refilled)
  t.match(refilled.stdout, /^found adopted\n/, 'the machine that has lost its disk runs the program')
  assertNoLoss(t, running, waiting, refilled)

  // The archive may have moved to any node, so the program stops first.
  const last = start(idle, '--node-only')
  await serving(last)
  t.equal(await refilled.stop(), 0)
  await eventually(async () => (await Promise.all([db2, idle].map(machine => ask(machine, '/node.json'))))
    .map(json => JSON.parse(json).archive).some(({ running, behindEntries }) => running && behindEntries === 0))
  await command('restore', archive, join(folder, 'restored'))
  const restored = await plainEntries(join(folder, 'restored')) as Record<string, string>
  t.equal(restored['!db!k'], 'adopted')
  t.ok(Number(restored['!db!n']) >= storedBy(refilled).at(-1)!, 'the archive has the last write')
})

test('the first machine runs the program while the others join', { timeout }, async t => {
  const { machines, machines: [db1, db2, db3] } = await site(t)
  for (const machine of machines) machine.install(COUNTER)
  await fill(join(db1.home, 'db'), { k: 'adopted' })
  const cluster = await db1.adopt(['--level', 'db'])
  const alone = db1.alone({ flags: ['--level', 'db', '--host', '127.0.0.1'] })
  await storesMore(alone)
  const others = [db2, db3].map(machine => machine.join({}, cluster))
  await Promise.all(others.map(serving))
  await storesMore(alone)
  t.same([alone, ...others].map(one => one.events('program-started').length), [1, 0, 0], 'the program was not interrupted')

  await alone.stop()
  await storesMore(...others)
  const withPeers = db1.join({}, cluster)
  await serving(withPeers)
  /** Null unless all members are live. */
  async function members (): Promise<string | null> {
    const { code, stdout } = await db2.command(['members', db2.monitor])
    return code === 0 ? String(stdout.match(/^\S+(?= +member)/gm)?.sort()) : null
  }
  t.equal(await eventually(members), 'db1,db2,db3')

  await withPeers.kill()
  rmSync(db1.directory, { recursive: true })
  const refilled = db1.join({}, cluster)
  await serving(refilled)
  t.equal(await eventually(members, 180_000), 'db1,db2,db3', 'after the loss of its disk, it is refilled')
  const [active, standby] = (others[0]!.program !== 0 ? others : others.reverse()) as [Started, Started]
  await active.kill()
  await storesMore(standby, refilled)
  t.match(active.stdout, /^found adopted\n/)
  assertNoLoss(t, alone, active, standby, withPeers, refilled)
})
