/**
 * `run --forward`: every machine accepts callers, and passes their bytes on to the program. It is loaded only with
 * that flag. In the supervisor's thread, `router.ts` follows the terms, and `listeners.ts` checks the program's ports.
 * In a thread of its own, `forwarder.ts` has the ports, and `caller.ts` each connection. See `spec/run.md`.
 */
import { hostname } from 'node:os'
import type { ForwardRecord, TermRecord } from '../../add-ons/monitor/program-records.ts'
import { realEnvironment } from '../../base/env.ts'
import { onAbort, sleep, withSignal } from '../../base/wait.ts'
import type { Replicator } from '../../factory.ts'
import { isLocalHost } from '../../net/peer-address.ts'
import type { Log } from '../log.ts'
import { listeningOn } from './listeners.ts'
import type { Forward, Refusal } from './messages.ts'
import { HELD_BYTES, HOLD_MS } from './messages.ts'
import { ownAddresses } from './own-addresses.ts'
import { Router } from './router.ts'
import { recordOf } from './targets.ts'
import { ForwardingThread } from './thread.ts'

/** After the record `stopping` has committed, the other machines read it, and the program accepts its backlog. */
const DRAIN_MS = 150
/** A cluster that cannot commit that record must not delay the stop. */
const COMMIT_MS = 1000
/** The tables of a busy machine are long, so ports that are open are checked only at this interval. */
const OPEN_SECONDS = 10

/** The forwarding's part in a term of this machine. */
export interface Callers {
  /** Rejects if a port of the program stays closed, or when `done` aborts. */
  watch (done: AbortSignal): Promise<void>
  /** Resolves when no machine sends the program new callers, and it may get SIGTERM. */
  drain (): Promise<void>
}

export class Forwarding {
  /** For the term's record. */
  readonly forwards: readonly ForwardRecord[]
  readonly #thread: ForwardingThread
  readonly #router: Router
  readonly #closed = new AbortController()
  #written: Promise<void> = Promise.resolve()

  private constructor (forwards: readonly Forward[], thread: ForwardingThread) {
    this.forwards = forwards.map(recordOf)
    this.#thread = thread
    this.#router = new Router(this.forwards, route => { thread.post({ route }) })
  }

  /** Opens the ports, and holds their callers. From `stop` on, new callers are refused, so they try another machine. */
  static async listen (forwards: readonly Forward[], stop: AbortSignal): Promise<Forwarding> {
    const thread = await ForwardingThread.start(forwards)
    onAbort(stop, () => { thread.post('refuse') })
    return new Forwarding(forwards, thread)
  }

  /** Leads callers to the program until `close()`. */
  follow (replicator: Replicator<any>, log: Log): void {
    const reasons: Record<Refusal, string> = {
      late: `it could not reach the program for ${HOLD_MS / 1000} s`,
      large: `it sent ${HELD_BYTES / 1024} KiB while it waited for the program`,
      ended: 'it closed its side while it waited for the program',
      full: `this machine is at its limit of ${this.#thread.callersMax} connections, or of their memory`
    }
    this.#thread.onRefused = (reason, count) => {
      const message = `A caller of a forwarded port was reset: ${reasons[reason]}`
      log.write('warn', message, { event: 'caller-reset', reason, count })
    }
    // That rejects only at the close.
    this.#router.follow(replicator, this.#closed.signal).catch(() => {})
  }

  /** Takes each record of this machine's terms. `written` settles with its commit. */
  onRecord (record: TermRecord, written: Promise<void>): void {
    this.#written = written
    this.#router.setOwn(record)
  }

  /** `onLoopbackOnly` is told whether some callers cannot reach the program, because it listens only on loopback. */
  callersOf (
    replicator: Replicator<any>, hangSeconds: number, log: Log, onLoopbackOnly: (isSo: boolean) => void
  ): Callers {
    const draining = new AbortController()
    const watch = async (done: AbortSignal): Promise<void> => {
      let closedSeconds = this.forwards.map(() => 0)
      for (let wasHidden = false, seconds = 1; ; seconds = closedSeconds.some(Boolean) ? 1 : OPEN_SECONDS) {
        await sleep(realEnvironment, 1000 * seconds, done)
        // Without descriptors, nothing is known.
        const states = await listeningOn(this.forwards.map(({ target }) => target)).catch(() => null)
        if (draining.signal.aborted) return
        closedSeconds = closedSeconds.map((count, i) => states?.[i] === 'closed' ? count + 1 : 0)
        const closed = this.forwards.find((_, i) => (closedSeconds[i] as number) >= hangSeconds)
        if (closed !== undefined) {
          throw new Error(
            `It has not listened on port ${closed.target} for ${hangSeconds} s. Check --forward, or if it needs ` +
              'longer to start, raise --hang-timeout'
          )
        }
        const hidden = this.forwards.find(({ isLoopback }, i) =>
          states?.[i] === 'loopback' && (!isLoopback || hasOtherMachines(replicator)))
        if (states === null || wasHidden === (hidden !== undefined)) continue
        onLoopbackOnly(wasHidden = hidden !== undefined)
        if (hidden === undefined) continue
        const message = `The program listens on port ${hidden.target} only on loopback, so callers from other ` +
          'machines cannot reach it. Have it listen on 0.0.0.0 or ::, behind a firewall'
        log.write('warn', message, { event: 'loopback-only' })
      }
    }
    const drain = async (): Promise<void> => {
      draining.abort()
      await withSignal([], done => Promise.race([this.#written, sleep(realEnvironment, COMMIT_MS, done)]))
      await sleep(realEnvironment, DRAIN_MS)
    }
    return { watch, drain }
  }

  /** Resets the remaining connections. */
  async close (): Promise<void> {
    this.#closed.abort()
    await this.#thread.close()
  }
}

function hasOtherMachines (replicator: Replicator<any>): boolean {
  const { members, peers } = replicator.stats()
  const own = [hostname(), ...ownAddresses()]
  return peers.some(({ id, address }) =>
    members.includes(id) && address !== null && !isLocalHost(address.host) && !own.includes(address.host))
}
