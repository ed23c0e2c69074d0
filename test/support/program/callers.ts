/** Callers that keep adding to new counters of a real program, and their own record of what has happened. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Test } from 'tape'
import { defer, eventually } from '../toolkit.ts'
import type { Client } from './real-programs.ts'

const PAUSE_MS = 100
const WAIT_MS = 180_000

export interface Call {
  readonly id: string
  /** The index of the caller's port. */
  readonly caller: number
  /** `'acknowledged'`, or the error. Null while it is pending. */
  outcome: string | null
}

export class Callers {
  /** In the order of their start. No call is ever repeated. */
  readonly calls: Call[] = []
  readonly #t: Test
  readonly #client: Required<Pick<Client, 'add' | 'counts'>>
  readonly #ports: ReadonlyArray<() => number>
  /** The counters that a read has shown. */
  readonly #seen = new Set<string>()
  readonly #loops: Array<Promise<void>>
  #isStopped = false

  /** One caller for each port, which may change. */
  constructor (t: Test, client: Client, ports: ReadonlyArray<() => number>) {
    this.#t = t
    this.#client = client as Required<Client>
    this.#ports = ports
    this.#loops = ports.map(async (port, caller) => {
      for (; !this.#isStopped; await delay(PAUSE_MS)) await this.call(caller, port())
    })
    defer(t, () => { this.#isStopped = true })
  }

  /** Makes one further call, and resolves with its outcome. */
  async call (caller: number, port: number): Promise<string> {
    const call: Call = { id: `call-${this.calls.length}`, caller, outcome: null }
    this.calls.push(call)
    const failure = (error: Error): string => `${error.message} ${String(error.cause ?? '')}`
    return (call.outcome = await this.#client.add(port, call.id).then(() => 'acknowledged', failure))
  }

  /** Resolves when a new call of each caller is acknowledged. */
  async untilServed (): Promise<void> {
    const { length } = this.calls
    const isServed = (caller: number): boolean => this.calls.slice(length).some(call => call.caller === caller && call.outcome === 'acknowledged')
    await eventually(() => this.#ports.every((_, caller) => isServed(caller)), WAIT_MS).catch(() => {
      throw new Error(`Not all callers are served: ${JSON.stringify(this.calls.slice(-8))}`)
    })
  }

  async stop (): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#loops)
  }

  /** Asserts that the program at this port has each acknowledged or once seen call, and none twice. */
  async compare (when: string, port: number): Promise<void> {
    const acknowledged = this.calls.flatMap(({ id, outcome }) => outcome === 'acknowledged' ? id : [])
    let failure: unknown
    const counts = await eventually(() => this.#client.counts(port).catch(error => { failure = error; return delay(PAUSE_MS, null) }), WAIT_MS)
      .catch(() => { throw new Error(`${when}: the counters cannot be read: ${String(failure)}`) })
    const lost = [...new Set([...acknowledged, ...this.#seen])].filter(id => !counts.has(id))
    const twice = [...counts].flatMap(([id, count]) => count === 1 ? [] : id)
    for (const id of counts.keys()) this.#seen.add(id)
    this.#t.same({ lost, twice }, { lost: [], twice: [] }, `${when}: ${acknowledged.length} of ${this.calls.length} calls are acknowledged`)
  }
}
