/** An HTTP program in release folders, behind `--forward` on each machine, and its callers. */
import { renameSync, rmSync, symlinkSync } from 'node:fs'
import { get } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Test } from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import type { Machine, Start, Started } from './machines.ts'
import { site } from './machines.ts'

export interface Release {
  /** Whether the program listens on another port than that of `--forward`. */
  readonly hasWrongPort?: boolean
  /** Code that runs once `db`, `server` and `state` exist. Default: the program exits at SIGTERM. */
  readonly code?: string
}

/** The usual handler. It never ends beside an event stream. */
export const NAIVE_STOP = "process.once('SIGTERM', () => server.close(() => db.close().then(() => process.exit())))"

/** The file `health` in the working directory sets the status of the health check, also for later starts. */
export const HEALTH_FROM_FILE = `server.prependListener('request', () => {
  state.health = (fs.existsSync('health') && Number(fs.readFileSync('health', 'utf8'))) || state.health
})`

/** `/put/KEY` stores a key. `/stuck` leaves all later requests unanswered, and `/sick` fails only the health check. */
const programOf = (name: string, number: number, { hasWrongPort = false, code = '' }: Release): string => `
  import { createServer } from 'node:http'
  const db = new ClassicLevel('db')
  await db.open()
  const state = { isStuck: false, health: 200 }
  const server = createServer(async ({ url }, response) => {
    if (state.isStuck) return
    if (url === '/health') return response.writeHead(state.health).end()
    if (url === '/keys') return response.end(JSON.stringify(await db.keys().all()))
    if (url === '/events') {
      const timer = setInterval(() => response.write('data: tick\\n\\n'), 100)
      return response.on('close', () => clearInterval(timer))
    }
    if (url === '/stuck') state.isStuck = true
    if (url === '/sick') state.health = 500
    if (url === '/well') state.health = 200
    if (url.startsWith('/put/')) await db.put(url.slice(5), '')
    response.end('${name} release ${number}')
  }).listen(${hasWrongPort ? 0 : 'process.env.PORT'}, '127.0.0.1', () => console.log('up'))
  ${code}`

/** Uses a new connection. Resolves with the body, or with null if there is none in time. */
export function request (port: number, path = '/', timeoutMs = 20_000): Promise<string | null> {
  return new Promise(resolve => {
    get({ host: '127.0.0.1', port, path, agent: false, signal: AbortSignal.timeout(timeoutMs) }, response => {
      resolve(text(response).catch(() => null))
    }).on('error', () => { resolve(null) })
  })
}

export class ServiceHost {
  readonly machine: Machine
  /** The forwarded port, and the program's. */
  readonly port: number
  readonly target: number
  /** The link that is the program's working directory. */
  readonly current: string
  supervisor!: Started
  /** The number of the release that the link leads to. */
  release = 0
  readonly #flags: readonly string[]

  constructor (machine: Machine, port: number, target: number, flags: readonly string[]) {
    this.machine = machine
    this.port = port
    this.target = target
    this.current = join(machine.home, 'current')
    this.#flags = ['--level', './db', '--forward', `${port}:${target}`, ...flags]
  }

  get name (): string { return this.machine.name }

  /** Installs a new release, turns the link, and deletes the last release unless that is to stay. */
  deploy (release: Release = {}, prunes = false): void {
    const next = join(this.machine.home, 'next')
    this.machine.install(programOf(this.name, this.release + 1, release), this.#folderOf(this.release + 1))
    symlinkSync(this.#folderOf(this.release + 1), next)
    renameSync(next, this.current)
    if (prunes) this.prune()
    this.release++
  }

  prune (number = this.release): void { rmSync(this.#folderOf(number), { recursive: true }) }

  start (how: 'join' | 'alone' = 'join', start: Start = {}): Started {
    const env = { PWD: this.current, PORT: this.target }
    return (this.supervisor = this.machine[how]({ cwd: this.current, env, ...start, flags: [...this.#flags, ...start.flags ?? []] }))
  }

  async isActive (): Promise<boolean> {
    return await fetch(`http://${this.machine.monitor}/activez`, { method: 'HEAD' }).then(({ ok }) => ok, () => false)
  }

  #folderOf (number: number): string { return join(this.machine.home, 'releases', String(number)) }
}

/** Three hosts with a first release, of which the first has adopted an empty database. None is started. */
export async function service (t: Test, flags: readonly string[] = [], release?: Release): Promise<[ServiceHost, ServiceHost, ServiceHost]> {
  const { machines } = await site(t)
  const ports = await freePorts(6)
  const hosts = machines.map((machine, i) => new ServiceHost(machine, ports[i]!, ports[3 + i]!, flags))
  for (const host of hosts) host.deploy(release)
  await machines[0].adopt(undefined, { cwd: hosts[0]!.current })
  return hosts as [ServiceHost, ServiceHost, ServiceHost]
}
