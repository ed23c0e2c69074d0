/**
 * `run --forward`: every machine accepts callers, and passes their bytes on to the program. It is loaded only with
 * that flag. In the supervisor's thread, `router.ts` follows the terms, and `port-watch.ts` checks the program's ports.
 * In a thread of its own, `forwarder.ts` has the ports, and `caller.ts` each connection. See `spec/run.md`.
 */
import type { ForwardRecord, TermRecord } from '../../add-ons/monitor/program-records.ts'
import { realEnvironment } from '../../base/env.ts'
import { onAbort, sleep, withSignal } from '../../base/wait.ts'
import type { Replicator } from '../../factory.ts'
import type { Log } from '../log.ts'
import { hasBacklog } from './listeners.ts'
import type { Forward, Refusal } from './messages.ts'
import { HELD_BYTES } from './messages.ts'
import type { PortWatch } from './port-watch.ts'
import { watchPorts } from './port-watch.ts'
import { RouteRecords } from './route-records.ts'
import { Router, termOf } from './router.ts'
import { recordOf } from './targets.ts'
import { ForwardingThread } from './thread.ts'

/** The least time after the record `stopping`. It serves a machine whose own record is late, or was lost. */
const DRAIN_MS = 150
const POLL_MS = 50

export class Forwarding {
  /** For the term's record. */
  readonly forwards: readonly ForwardRecord[]
  readonly #thread: ForwardingThread
  readonly #router: Router
  readonly #closed = new AbortController()
  #records: RouteRecords | undefined
  /** This machine's latest term, and the commit of its latest record. */
  #term = ''
  #written: Promise<unknown> = Promise.resolve()

  private constructor (forwards: readonly Forward[], thread: ForwardingThread) {
    this.forwards = forwards.map(recordOf)
    this.#thread = thread
    this.#router = new Router(this.forwards, route => {
      const applied = thread.setRoute(route)
      this.#records?.onRoute(route, applied)
    })
    thread.onDialed = (index, isConnected) => { this.#router.failedDials.onDialed(index, isConnected) }
  }

  /** Whether this machine's latest callers could not connect to the running program. */
  get isUnreachable (): boolean { return this.#router.failedDials.isUnreachable }

  /** Rejects unless the ports can be opened. Leaves them closed, so that callers try a machine that has joined. */
  static async prepare (forwards: readonly Forward[]): Promise<Forwarding> {
    const thread = await ForwardingThread.start(forwards)
    thread.post('refuse')
    return new Forwarding(forwards, thread)
  }

  /** Opens the ports. From `stop` on, new callers are refused again. */
  async listen (stop: AbortSignal): Promise<void> {
    await this.#thread.listen()
    onAbort(stop, () => { this.#thread.post('refuse') })
  }

  /** Leads callers to the program until `close()`. */
  follow (replicator: Replicator<any>, log: Log): void {
    const reasons: Record<Refusal, string> = {
      late: 'it could not reach the program in time',
      large: `it sent ${HELD_BYTES / 1024} KiB while it waited for the program`,
      ended: 'it closed its side while it waited for the program',
      full: `this machine is at its limit of ${this.#thread.callersMax} connections, or of their memory`
    }
    this.#thread.onRefused = (reason, count) => {
      const message = `A caller of a forwarded port was reset: ${reasons[reason]}`
      log.write('warn', message, { event: 'caller-reset', reason, count })
    }
    this.#records = new RouteRecords(replicator)
    // That rejects only at the close.
    this.#router.follow(replicator, this.#closed.signal).catch(() => {})
  }

  /** Takes each record of this machine's terms. `written` settles with its commit. */
  onRecord (record: TermRecord, written: Promise<unknown>): void {
    this.#term = termOf(record)
    this.#written = written
    this.#router.setOwn(record)
  }

  /** Rejects if a port of this machine's program stays closed, or when `done` aborts. */
  watchPorts (settings: PortWatch, done: AbortSignal): Promise<never> {
    return watchPorts(this.forwards, settings, done)
  }

  /** Resolves when no machine sends new callers, and the program has accepted the earlier ones, or at the limit. */
  async drain (limitMs: number, done: AbortSignal): Promise<void> {
    // These reject only at `done`.
    await withSignal([done], signal => Promise.race([this.#drain(signal), sleep(realEnvironment, limitMs, signal)]))
      .catch(() => {})
  }

  /** Resets the remaining connections. */
  async close (): Promise<void> {
    this.#closed.abort()
    await this.#thread.close()
  }

  async #drain (signal: AbortSignal): Promise<void> {
    const ports = this.forwards.map(({ target }) => target)
    await this.#written
    await sleep(realEnvironment, DRAIN_MS, signal)
    // A program that closes its port resets its backlog. In an outage, or without descriptors, nothing is known.
    for (const isBusy of [async () => await this.#records?.leadTo(this.#term), () => hasBacklog(ports)]) {
      while (await isBusy().catch(() => false) === true) await sleep(realEnvironment, POLL_MS, signal)
    }
  }
}
