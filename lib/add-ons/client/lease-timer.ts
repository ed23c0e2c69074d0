import type { Environment, Timer } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'

/** A time by both clocks of the client: the monotonic one may stand still while the machine is suspended. */
export interface Instant {
  readonly at: number
  readonly wall: number
}

export const NEVER: Instant = { at: Infinity, wall: Infinity }

export function earlier (a: Instant, b: Instant): Instant {
  if (a.at <= b.at && a.wall <= b.wall) return a
  return { at: Math.min(a.at, b.at), wall: Math.min(a.wall, b.wall) }
}

/** Tracks how long some ephemeral keys can be relied on, and aborts a signal when that time ends. */
export class LeaseTimer {
  readonly #env: Environment
  #end = NEVER
  #controller: AbortController | null = null
  #timer: Timer | null = null

  constructor (env: Environment) {
    this.#env = env
  }

  get end (): Instant { return this.#end }

  get leftMs (): number {
    return Math.max(0, Math.min(this.#end.at - this.#env.now(), this.#end.wall - this.#env.wall()))
  }

  /** The time left by the monotonic clock alone. */
  get monotonicMs (): number { return Math.max(0, this.#end.at - this.#env.now()) }

  /** Replaced after each `lapse()`. */
  get signal (): AbortSignal { return (this.#controller ??= new AbortController()).signal }

  setEnd (end: Instant): void {
    // After a pause of this process, an answer may be read before the timer fires.
    if (this.leftMs === 0) this.#expire()
    this.#end = end
    this.#timer?.cancel()
    this.#timer = end.at === Infinity ? null : this.#env.setTimer(this.#expire, this.leftMs, false)
  }

  lapse (reason: unknown): void {
    const controller = this.#controller
    this.#controller = null
    controller?.abort(reason)
  }

  close (reason: unknown): void {
    this.#timer?.cancel()
    this.lapse(reason)
  }

  readonly #expire = (): void => {
    if (this.#controller === null) return
    const message = 'This client could not renew its locks and ephemeral keys in time, and may have lost them'
    this.lapse(new ReplicatorError(codes.timeout, message))
  }
}
