/** A new process starts while the old one has the directory and the port. Installs PM2 at its first run. */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { statSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import type { ReplicatorOptions } from '../../index.ts'
import { Replicator } from '../../index.ts'
import { bundle } from '../support/cluster/compile.ts'
import { crc32c } from '../../lib/wire/crc32c.ts'
import type { ServiceConfig } from '../support/cluster/reloaded-process.ts'
import { pm2In } from '../support/recipes.ts'
import { defer, errorCode, eventually, tempDirectory } from '../support/toolkit.ts'

const timeout = 300_000
const host = '127.0.0.1'

let compiled: string | null = null
const script = (): string => (compiled ??= join(bundle({ service: 'test/support/cluster/reloaded-process.ts' }), 'service.js'))

interface Answer { count: number, pid: number, id: string }

function ask ({ httpPort }: ServiceConfig): Promise<Answer> {
  return eventually(async () => {
    const response = await fetch(`http://${host}:${httpPort}`, { headers: { connection: 'close' } }).catch(() => null)
    return response?.ok === true && await response.json() as Answer
  })
}

test('pm2 reload, with and without autopilot', { timeout }, async t => {
  const [directory, ports] = [await tempDirectory(t), await freePorts(8)]
  const pm2 = await pm2In(t, directory)

  const peers = ports.slice(0, 3).map(port => ({ host, port }))
  const services = ['a', 'b', 'c', 'alone'].map((name, i): ServiceConfig => ({
    location: join(directory, name),
    httpPort: ports[4 + i] as number,
    options: { name, host, port: ports[i] as number, ...name === 'alone' ? {} : { peers, autopilot: { members: 3 } } }
  }))
  const apps = services.map(service => ({
    name: service.options.name,
    script: script(),
    exec_mode: 'cluster',
    wait_ready: true,
    kill_timeout: 20_000,
    pmx: false,
    vizion: false,
    error_file: join(directory, `${service.options.name}.log`),
    merge_logs: true,
    env: { SERVICE: JSON.stringify(service) }
  }))
  await writeFile(join(directory, 'apps.json'), JSON.stringify({ apps }))
  await pm2('start', join(directory, 'apps.json'))

  for (const service of [services[0], services[3]] as ServiceConfig[]) {
    const name = service.options.name as string
    const before = await ask(service)
    await pm2('reload', name)
    const after = await ask(service)
    t.ok(after.pid !== before.pid && after.id === before.id, `${name}: a new process runs the same node`)
    t.ok(after.count > before.count, 'with its data')
    const list = JSON.parse(await pm2('jlist')) as Array<{ name: string, pm2_env: { restart_time: number } }>
    t.equal(list.find(app => app.name === name)?.pm2_env.restart_time, 1, 'and no worker has crashed')
  }
})

test('only a service waits for a directory, until its timeout or a close', { timeout }, async t => {
  const [location, [port, httpPort]] = [await tempDirectory(t), await freePorts(2) as [number, number]]
  const service: ServiceConfig = { location, httpPort, options: { host, port } }
  const holder = fork(script(), { execArgv: [], env: { SERVICE: JSON.stringify(service) } })
  const exit = once(holder, 'exit')
  defer(t, () => holder.kill('SIGKILL'))
  await once(holder, 'message')

  const lines: string[] = []
  const log = (text: string): void => { lines.push(text) }
  const start = (options: ReplicatorOptions = {}): Replicator<ClassicLevel> => {
    const db = new ClassicLevel(location)
    defer(t, () => db.close())
    return Replicator(db, { logger: { debug: log, info: log, warn: log, error: log }, ...options })
  }
  const isWaiting = (replicator: Replicator<ClassicLevel>): Promise<unknown> =>
    eventually(() => replicator.stats().waitingFor === 'another process has the database open')

  const logFile = (): number => statSync(join(location, 'LOG')).ino
  const holdersLog = logFile()

  for (const options of [{}, { minConsensus: 0, log: 'store' }] as const) {
    t.equal(await errorCode(start(options).db.open()), 'LEVEL_DATABASE_NOT_OPEN')
    t.notOk(lines.some(line => line.includes('waiting')), 'a job is refused without a wait')
  }
  for (const busyTimeoutMs of [0, 300]) {
    const replicator = start({ busyTimeoutMs })
    t.equal(await errorCode(replicator.ready()), 'LEVEL_STORE_FAILED', `after ${busyTimeoutMs} ms`)
    t.equal((replicator.stats().failure?.cause as { code?: string }).code, 'LEVEL_LOCKED')
  }
  t.equal(lines.filter(line => line.includes('Another process has the database')).length, 1, 'the wait is logged once')
  for (const closed of ['db', 'replicator'] as const) {
    const replicator = start({ busyTimeoutMs: 2 * timeout })
    await isWaiting(replicator)
    await (closed === 'db' ? replicator.db : replicator).close()
    await eventually(() => replicator.db.status === 'closed')
    t.pass(`the ${closed} closes meanwhile`)
  }

  const peers = [{ host, port }]
  const waits = async (replicator: Replicator<ClassicLevel>, what: string): Promise<void> => {
    await isWaiting(replicator)
    await replicator.db.close()
    t.pass(`${what} waits`)
  }
  await waits(start({ peers }), 'a member')
  await waits(start({ peers, role: 'observer' }), 'an observer')
  const adding = start()
  adding.addPeer({ host, port })
  await waits(adding, 'a node with an added peer')
  const watermark = join(location, 'quorum-level', 'watermark')
  const json = (await readFile(watermark, 'utf8')).replace(/"hasPeers":false(.*)\n.*\n/, '"hasPeers":true$1')
  await writeFile(watermark, `${json}\n${crc32c(Buffer.from(json)).toString(16).padStart(8, '0')}\n`)
  await waits(start(), 'a member that is only dialled')
  t.equal(logFile(), holdersLog, "the other process still has LevelDB's LOG")

  const replicator = start()
  const [listening, write] = [replicator.listen({ host, port }), replicator.db.put('key', 'value')]
  await isWaiting(replicator)
  holder.kill('SIGKILL')
  await Promise.all([exit, listening, write])
  t.equal(await replicator.db.get('key'), 'value', 'the next process takes over')
})

test('a port alone is awaited only if an option says so', { timeout }, async t => {
  const [port] = await freePorts(1) as [number]
  const server = createServer().listen(port, host)
  await once(server, 'listening')
  const lines: string[] = []
  const log = (text: string): void => { lines.push(text) }
  const listen = (options: ReplicatorOptions): Promise<unknown> => {
    const db = new MemoryLevel()
    defer(t, () => db.close())
    return Replicator(db, { logger: { debug: log, info: log, warn: log, error: log }, ...options }).listen({ host, port })
  }
  const waits = (): number => lines.filter(line => line.includes('Another process has the port')).length
  t.deepEqual([await errorCode(listen({})), waits()], ['EADDRINUSE', 0])
  t.deepEqual([await errorCode(listen({ busyTimeoutMs: 1000 })), waits()], ['EADDRINUSE', 1])
  const listening = listen({ name: 'a', autopilot: { members: 3 } })
  await eventually(() => waits() === 2)
  server.close()
  t.equal(await errorCode(listening), 'resolved')
})
