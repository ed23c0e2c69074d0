/** The servers of docs/web-server.md run as they are printed, on real disks, and are killed under load. */
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import type { Test } from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { application } from '../support/recipes.ts'
import { defer, eventually, manual } from '../support/toolkit.ts'

const timeout = 300_000
const CALLERS = 6
const WRITES_PER_STEP = 10
const host = '127.0.0.1'
const all = [0, 1, 2]
const page = manual('docs/web-server.md')

interface Answer {
  /** 0 if there was none. */
  readonly status: number
  readonly body: any
}

/** Three servers, of which the first and the last use Express, and the second Fastify. */
class Servers {
  readonly #directory: string
  readonly #ports: number[]
  readonly #children: ChildProcess[] = []
  /** The standard error of all. */
  log = ''

  static async create (t: Test): Promise<Servers> {
    const directory = await application(t, undefined, ['', '/queue', '/table', '/transport/http'])
    for (const name of ['store.mjs', 'express.mjs', 'fastify.mjs']) await writeFile(join(directory, name), page.block(name))
    const servers = new Servers(directory, await freePorts(3))
    defer(t, () => Promise.all(all.map(i => servers.end(i))))
    return servers
  }

  constructor (directory: string, ports: number[]) {
    this.#directory = directory
    this.#ports = ports
  }

  start (i: number): void {
    const PEERS = this.#ports.map(port => `${host}:${port}`).join()
    const env = { NAME: `web${i}`, HOST: host, PORT: String(this.#ports[i]), PEERS, SECRET: 'the secret of the members' }
    const program = i === 1 ? 'fastify.mjs' : 'express.mjs'
    const child = spawn(process.execPath, [program], { cwd: this.#directory, env, stdio: ['ignore', 'inherit', 'pipe'] })
    child.stderr.on('data', chunk => { this.log += chunk })
    this.#children[i] = child
  }

  /** Resolves with the exit code. */
  async end (i: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null | undefined> {
    const child = this.#children[i]
    if (child?.kill(signal) === true) await once(child, 'exit')
    return child?.exitCode
  }

  async ask (i: number, path: string, body?: object | string): Promise<Answer> {
    const text = typeof body === 'string' ? body : JSON.stringify(body)
    const put = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: text }
    try {
      const response = await fetch(`http://${host}:${this.#ports[i]}${path}`, body === undefined ? {} : put)
      const isJson = response.headers.get('content-type')?.includes('json') === true
      return { status: response.status, body: await (isJson ? response.json() : response.text()) }
    } catch {
      return { status: 0, body: null }
    }
  }

  async untilReady (i: number): Promise<void> {
    await eventually(async () => (await this.ask(i, '/readyz')).status === 200)
  }

  async issues (i: number): Promise<Array<{ id: string, mailed: boolean }>> {
    const rows = []
    for (let query = ''; ;) {
      const { body } = await this.ask(i, `/issues${query}`)
      rows.push(...body.rows)
      if (body.cursor === undefined) return rows
      query = `?after=${body.cursor}`
    }
  }
}

test('the probe, the errors and the worker, with Express and with Fastify', { timeout }, async t => {
  const servers = await Servers.create(t)
  for (const i of [0, 1]) {
    servers.start(i)
    t.equal(await eventually(async () => (await servers.ask(i, '/readyz')).status), 503, 'not ready without the third')
    t.equal(await servers.end(i, 'SIGTERM'), 0, 'a shutdown during the start')
  }
  for (const i of all) servers.start(i)
  for (const i of all) await servers.untilReady(i)
  for (const i of [0, 1]) {
    const answers = [
      await servers.ask(i, `/issues/${i}`, { title: 'No sound' }),
      await servers.ask(2, `/issues/${i}`, { title: 'No sound' }),
      await servers.ask(i, `/issues/${i}`, { title: 'No sound' }),
      await servers.ask(i, '/issues/untitled', {}),
      await servers.ask(i, '/issues?after=damaged')
    ]
    const taken = [409, 'LEVEL_CONDITION_FAILED']
    t.deepEqual(
      answers.map(({ status, body }) => [status, body.code ?? body.title]),
      [[200, 'No sound'], taken, taken, [400, 'LEVEL_INVALID_ROW'], [400, 'LEVEL_INVALID_CURSOR']]
    )
    t.equal((await servers.ask(i, '/issues/malformed', '{')).status, 400, "the framework's own error")
  }
  await eventually(async () => (await servers.issues(2)).filter(({ mailed }) => mailed).length === 2)
  t.doesNotMatch(servers.log, /attach\(\)/, 'the order of the start causes no warning')
})

test('three servers keep each acknowledged write through kills, and start again after all have stopped', { timeout }, async t => {
  const servers = await Servers.create(t)
  const acknowledged: string[][] = all.map(() => [])
  const statuses = new Set<number>()
  const load = new AbortController()
  for (const i of all) servers.start(i)
  const callers = Array.from({ length: CALLERS }, async (_, caller) => {
    const i = caller % 3
    for (let count = 0; !load.signal.aborted; count++) {
      const id = `${caller}-${count}`
      const { status } = await servers.ask(i, `/issues/${id}`, { title: id })
      statuses.add(status)
      if (status === 200) acknowledged[i]?.push(id)
      await delay(status === 200 ? 10 : 100)
    }
  })
  defer(t, () => { load.abort() })
  const untilServing = async (live: number[]): Promise<void> => {
    const before = acknowledged.map(({ length }) => length)
    await eventually(() => live.every(i => (acknowledged[i]?.length ?? 0) > (before[i] ?? 0) + WRITES_PER_STEP))
  }

  await untilServing(all)
  const steps = [[[0], 'SIGKILL'], [[1], 'SIGKILL'], [[2], 'SIGKILL'], [all, 'SIGKILL'], [all, 'SIGTERM']] as const
  for (const [victims, signal] of steps) {
    const exitCodes = await Promise.all(victims.map(i => servers.end(i, signal)))
    if (signal === 'SIGTERM') t.deepEqual(exitCodes, [0, 0, 0], 'each ends by itself, although its callers go on')
    await untilServing(all.filter(i => !(victims as readonly number[]).includes(i)))
    for (const i of victims) servers.start(i)
    await untilServing(all)
  }
  load.abort()
  await Promise.all(callers)

  const ids = acknowledged.flat()
  for (const i of all) {
    await servers.untilReady(i)
    const stored = new Set((await servers.issues(i)).map(({ id }) => id))
    t.deepEqual(ids.filter(id => !stored.has(id)), [], `server ${i} has all ${ids.length} acknowledged writes`)
  }
  t.deepEqual([...statuses.difference(new Set([0, 200, 503]))], [], 'a caller sees only success, or an outage')
  t.doesNotMatch(servers.log, /attach\(\)/, 'no start causes a warning about its order')
})
