import type { Environment, Timer } from '../../base/env.ts'
import { codes, ReplicatorError, secondsOf } from '../../base/errors.ts'
import type { Handle, Outage } from '../handle/index.ts'

/** The default of `failFastAfterMs` for rate limits, and the lowest default for the other stores. */
export const FAIL_FAST_AFTER_MS = 2000

/** In an outage, a read waits this long at most for a write of its key that cannot be decided. */
export const OUTAGE_READ_MS = 1000

/** Beyond this many stalled keys, the set is cleared, so their reads wait again. */
const STALLED_KEYS_MAX = 10_000

/** Fails an application's requests fast once a cluster outage has lasted `failFastAfterMs`. */
export class Availability {
  readonly #handle: Handle
  readonly #failFastAfterMs: number
  readonly #env: Environment
  readonly #readsLocally: boolean
  /** On an observer, the keys whose reads gave up waiting while the log stayed at this position. */
  #stalled = { position: -1, keys: new Set<string>() }

  /**
   * `failFastAfterMs` defaults to at least the write timeout and the store's own `timeoutMs`, so a node restart that a
   * write could wait for does not fail calls early.
   */
  constructor (handle: Handle, failFastAfterMs: number | undefined, timeoutMs = 0) {
    this.#handle = handle
    this.#failFastAfterMs = failFastAfterMs ?? Math.max(FAIL_FAST_AFTER_MS, timeoutMs, handle.writeTimeoutMs)
    this.#env = handle.env
    this.#readsLocally = handle.readsLocally
  }

  /** Throws in an outage. Call it before a write, or before anything else that needs other nodes. */
  assertReady (): void {
    const error = this.outageError()
    if (error !== null) throw error
  }

  outageError (): ReplicatorError | null {
    const outage = this.#outage()
    return outage && this.#errorOf(outage)
  }

  /**
   * `assertReady()` for a call that learns only later whether it writes. A call that began before the outage is not
   * refused: it may have waited until just before the node is ready again.
   */
  laterAssertReady (): () => void {
    return this.#outage() === null ? () => {} : () => { this.assertReady() }
  }

  /** Throws in an outage in which no transaction can begin: even one that only reads waits for undecided writes. */
  assertCanTransact (): void {
    const outage = this.#outage()
    if (outage !== null && !outage.canTransact) throw this.#errorOf(outage)
  }

  /** Throws if an outage prevents reads. Otherwise returns the current outage, if any. */
  assertReadable (): Outage | null {
    const outage = this.#readsLocally ? null : this.#outage()
    if (outage?.canRead === false) throw this.#errorOf(outage)
    return outage
  }

  /**
   * Runs a read outside a transaction, with a short timeout during outages: only waiting reveals an undecided write.
   */
  async read<Result> (read: () => Promise<Result>): Promise<Result> {
    const outage = this.assertReadable()
    if (outage === null) return await read()
    return await new Promise((resolve, reject) => {
      const timer = this.#env.setTimer(() => { reject(this.#errorOf(this.#outage() ?? outage)) }, OUTAGE_READ_MS)
      read().finally(() => { timer.cancel() }).then(resolve, reject)
    })
  }

  /**
   * Makes a read wait for the `earlier` writes to `keys`: only while the node is ready, and for at most half the read
   * timeout. An observer stays ready even when the cluster cannot commit. So after one such wait has timed out there,
   * reads of the same keys skip the wait until the log advances.
   */
  whileReady (earlier: Promise<unknown>, keys: readonly string[]): Promise<void> {
    const handle = this.#handle
    return new Promise(resolve => {
      let timer: Timer | undefined
      let leftMs = handle.readTimeoutMs / 2
      let before: number | null = null
      const check = (): void => {
        const position = handle.isObserver ? handle.position : null
        before ??= position
        if (leftMs <= 0 && position !== null && position === before) this.#onStalled(position, keys)
        const isStalled = position === this.#stalled.position && keys.every(key => this.#stalled.keys.has(key))
        if (leftMs <= 0 || isStalled || handle.outage(0) !== null) return resolve()
        timer = this.#env.setTimer(check, Math.min(leftMs, OUTAGE_READ_MS))
        leftMs -= OUTAGE_READ_MS
      }
      check()
      void earlier.then(() => {
        timer?.cancel()
        resolve()
      })
    })
  }

  #onStalled (position: number, keys: readonly string[]): void {
    if (position !== this.#stalled.position || this.#stalled.keys.size > STALLED_KEYS_MAX) {
      this.#stalled = { position, keys: new Set() }
    }
    for (const key of keys) this.#stalled.keys.add(key)
  }

  #outage (): Outage | null { return this.#handle.outage(this.#failFastAfterMs) }

  #errorOf ({ ms, waitingFor }: Outage): ReplicatorError {
    const what = this.#handle.isClient ? 'This client has reached no node' : 'This node has not been ready'
    const message = `${what} for ${secondsOf(ms)}: ${waitingFor}`
    return new ReplicatorError(codes.unreachable, message, { outcome: 'aborted' })
  }
}
