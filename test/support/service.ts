/** The service of `examples/service`, as three processes that are killed; and its users, who ask again until they get an answer. */
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Test } from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { bundle } from './cluster/compile.ts'

let program: string | null = null
const names = ['db1', 'db2', 'db3'] as const

export class Service {
  readonly directory: string
  readonly urls: readonly string[]
  readonly #nodes: Array<{ readonly env: Record<string, string>, child: ChildProcess | null }>
  /** What they have printed. */
  output = ''

  static async start (t: Test): Promise<Service> {
    const directory = await mkdtemp(join(tmpdir(), 'quorum-level-service-'))
    const service = new Service(directory, await freePorts(2 * names.length))
    t.teardown(async () => {
      for (const i of names.keys()) await service.kill(i)
      await rm(directory, { recursive: true, force: true })
    })
    for (const i of names.keys()) service.run(i)
    for (const i of names.keys()) await service.ready(i)
    return service
  }

  private constructor (directory: string, ports: readonly number[]) {
    this.directory = directory
    const [own, http] = [ports.slice(0, names.length), ports.slice(names.length)]
    this.urls = http.map((port) => `http://127.0.0.1:${port}`)
    this.#nodes = names.map((name, i) => ({
      child: null,
      env: {
        NAME: name,
        NODES: own.map((port) => `127.0.0.1:${port}`).join(),
        MONITORS: this.urls.map((url) => `${url}/monitor`).join(),
        HOST: '127.0.0.1',
        PORT: String(own[i]),
        HTTP_PORT: String(http[i]),
        DATA: join(directory, name),
        SECRET: 'what only the nodes know of',
        BACKUP: this.backup,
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
    node.child = spawn(process.execPath, ['--enable-source-maps', program], { env: { ...process.env, ...node.env }, stdio: ['ignore', 'pipe', 'pipe'] })
    for (const stream of [node.child.stdout, node.child.stderr]) stream?.setEncoding('utf8').on('data', (text: string) => { this.output += text })
  }

  /** As a crash, or the way in which a machine stops it. */
  async kill (i: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    const node = this.#nodes[i]!
    const { child } = node
    if (child === null) return
    node.child = null
    const exited = child.exitCode === null && child.signalCode === null ? once(child, 'exit') : null
    child.kill(signal)
    await exited
  }

  /** Resolves when a load balancer would send to it. */
  async ready (i: number): Promise<void> {
    for (;;) {
      const response = await fetch(`${this.urls[i]}/monitor/readyz`).catch(() => null)
      if (response?.ok === true) return
      await delay(100)
    }
  }

  /** Asks any of the nodes, and another one if there is no answer; that is what makes each request count once. */
  async ask (method: string, path: string, body?: object): Promise<{ status: number, body: any }> {
    for (;;) {
      const url = this.urls[Math.floor(Math.random() * this.urls.length)]
      const response = await fetch(url + path, { method, ...body === undefined ? {} : { body: JSON.stringify(body) } }).catch(() => null)
      const answer = response === null || response.status === 503 ? null : await response.text().catch(() => null)
      if (response !== null && answer !== null) return { status: response.status, body: JSON.parse(answer) }
      await delay(50)
    }
  }
}

/** What a page does with an EventSource: keeps a copy, and when the connection ends, goes on where it was, on any node. */
export class Follower {
  readonly copy = new Map<string, unknown>()
  #position = ''
  connections = 0
  /** How often it was given what it had already. */
  repetitions = 0
  /** The index of the one that it comes from. */
  node = 0

  async follow (service: Service, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      this.node = this.connections++ % service.urls.length
      try {
        const response = await fetch(`${service.urls[this.node]}/users`, { signal, headers: this.#position === '' ? {} : { 'last-event-id': this.#position } })
        if (!response.ok || response.body === null) throw new Error(response.statusText)
        let text = ''
        for await (const chunk of response.body.pipeThrough(new TextDecoderStream())) {
          text += chunk
          for (let end = text.indexOf('\n\n'); end !== -1; end = text.indexOf('\n\n')) {
            this.#take(text.slice(0, end))
            text = text.slice(end + 2)
          }
        }
      } catch {
        if (!signal.aborted) await delay(50)
      }
    }
  }

  #take (event: string): void {
    const [, id = '', name, data = ''] = /^id: (.*)\nevent: (.*)\ndata: (.*)$/.exec(event) ?? []
    if (name === 'entries') {
      if (this.connections > 1) this.repetitions++
      const { range: { gt, gte, lt, lte }, entries } = JSON.parse(data)
      for (const key of [...this.copy.keys()]) {
        if ((gt === undefined || key > gt) && (gte === undefined || key >= gte) && (lt === undefined || key < lt) && (lte === undefined || key <= lte)) this.copy.delete(key)
      }
      for (const [key, value] of entries) this.copy.set(key, value)
    } else {
      for (const { type, key, value } of JSON.parse(data)) {
        if (type === 'put') this.copy.set(key, value)
        else this.copy.delete(key)
      }
    }
    this.#position = id
  }
}
