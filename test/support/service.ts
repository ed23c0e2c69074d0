/** The service of `examples/service`, as three processes that are killed; and its users, who ask again until they get an answer. */
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { mirror } from '../../lib/add-ons/live/client/index.ts'
import { bundle } from './cluster/compile.ts'
import { shortRunFlags } from './node-flags.ts'

export const ADMIN_TOKEN = 'the-token-of-the-admin'

let program: string | null = null

export class Service {
  readonly directory: string
  readonly urls: readonly string[]
  readonly #nodes: Array<{ readonly env: Record<string, string>, child: ChildProcess | null }>
  /** What they have printed. */
  output = ''

  static async start (t: Test, names = ['db1', 'db2', 'db3']): Promise<Service> {
    const directory = await mkdtemp(join(tmpdir(), 'quorum-level-service-'))
    const service = new Service(directory, names, await freePorts(names.length))
    t.teardown(async () => {
      for (const i of names.keys()) await service.kill(i)
      await rm(directory, { recursive: true, force: true })
    })
    for (const i of names.keys()) service.run(i)
    for (const i of names.keys()) await service.ready(i)
    return service
  }

  private constructor (directory: string, names: readonly string[], ports: readonly number[]) {
    this.directory = directory
    this.urls = ports.map((port) => `http://127.0.0.1:${port}`)
    this.#nodes = names.map((name, i) => ({
      child: null,
      env: {
        ADMIN_TOKEN,
        NAME: name,
        NODES: ports.map((port) => `127.0.0.1:${port}`).join(),
        MONITORS: this.urls.map((url) => `${url}/monitor`).join(),
        HOST: '127.0.0.1',
        BIND: '127.0.0.1',
        PORT: String(ports[i]),
        DATA: join(directory, name),
        SECRET: 'what only the nodes know of',
        BACKUP: this.backup,
        LOGINS_PER_MINUTE: '1000000',
        REPORT_EVERY_MS: '1000'
      }
    }))
  }

  get backup (): string {
    return join(this.directory, 'backup')
  }

  run (i: number): void {
    const node = this.#nodes[i]!
    program ??= join(bundle({ main: 'examples/service/main.ts' }), 'main.js')
    node.child = spawn(process.execPath, [...shortRunFlags, program], { env: { ...process.env, ...node.env }, stdio: ['ignore', 'pipe', 'pipe'] })
    for (const stream of [node.child.stdout, node.child.stderr]) stream?.setEncoding('utf8').on('data', (text: string) => { this.output += text })
  }

  /** As a crash, or the way in which a machine stops it. Resolves with its exit code, if it has one. */
  async kill (i: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    const node = this.#nodes[i]!
    const { child } = node
    if (child === null) return null
    node.child = null
    const exited = child.exitCode === null && child.signalCode === null ? once(child, 'exit') : null
    child.kill(signal)
    await exited
    return child.exitCode
  }

  /** Resolves when a load balancer would send to it. */
  async ready (i: number): Promise<void> {
    for (;;) {
      const response = await fetch(`${this.urls[i]}/readyz`).catch(() => null)
      if (response?.ok === true) return
      await delay(100)
    }
  }

  /** Asks any of the nodes, and another one if there is no answer; that is what makes each request count once. */
  async ask (method: string, path: string, body?: object, cookie = ''): Promise<{ status: number, body: any, cookie: string }> {
    for (;;) {
      const url = this.urls[Math.floor(Math.random() * this.urls.length)]
      const headers = { cookie, 'content-type': 'application/json' }
      const response = await fetch(url + path, { method, headers, ...body === undefined ? {} : { body: JSON.stringify(body) } }).catch(() => null)
      const answer = response === null || response.status === 503 ? null : await response.text().catch(() => null)
      if (response !== null && answer !== null) {
        return { status: response.status, body: JSON.parse(answer), cookie: response.headers.get('set-cookie')?.split(';')[0] ?? '' }
      }
      await delay(50)
    }
  }
}

/** What a page does: keeps a live copy of a stream, from any node. */
export class Follower {
  copy!: Awaited<ReturnType<typeof mirror<string, unknown>>>
  connections = 0
  /** How often a complete copy was replaced. */
  replacements = 0
  /** The index of the node that it has asked last. */
  node = 0

  static async start (t: Test, service: Service, path: string, user = '', cookie = ''): Promise<Follower> {
    const follower = new Follower()
    const db = new MemoryLevel<string, unknown>({ valueEncoding: 'json' })
    t.teardown(() => db.close())
    const copy = follower.copy = await mirror(db, service.urls.map(url => url + path), {
      user,
      fetch (url, init) {
        follower.connections++
        follower.node = service.urls.indexOf(new URL(url).origin)
        return fetch(url, { ...init, headers: { ...init.headers, cookie } })
      }
    })
    let wasComplete = false
    copy.addEventListener('change', () => {
      if (wasComplete && !copy.complete) follower.replacements++
      wasComplete = copy.complete
    })
    await copy.sync()
    return follower
  }

  /** With all that was acknowledged before. */
  async entries (): Promise<Array<[string, unknown]>> {
    await this.copy.sync()
    return await this.copy.db.iterator().all()
  }
}
