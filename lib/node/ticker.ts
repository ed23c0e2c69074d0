import { HEARTBEAT_MS } from '../core/members/heartbeats.ts'
import type { Environment, Timer } from '../base/env.ts'

const TICK_MS = 50
/** While the node is idle. */
const IDLE_TICK_MS = HEARTBEAT_MS

/** Calls once, soon, however often it is asked to. */
export class Ticker {
  readonly #env: Environment
  readonly #delayMsMax: number
  readonly #onTick: (now: number, lateMs: number) => void
  readonly #idleMs: () => number
  #timer: Timer | null = null
  #dueAt = 0
  #isIdle = false
  #keepsAlive = true

  /** `idleMs`: see `Environment.setTimer()`. */
  constructor (
    env: Environment, delayMsMax: number, onTick: (now: number, lateMs: number) => void, idleMs: () => number
  ) {
    this.#idleMs = idleMs
    this.#env = env
    this.#delayMsMax = delayMsMax
    this.#onTick = onTick
  }

  /** `rests`: it need not be so soon. `keepsAlive`: the process has to wait for it. */
  arm (isIdle: boolean, keepsAlive: boolean): void {
    // One that need not keep the process any more does until it has called: if each write set another one, none would
    // ever call.
    if (this.#timer !== null && (isIdle || !this.#isIdle) && (this.#keepsAlive || !keepsAlive)) return
    // A timer that is overdue calls at once, and tells of the pause that has made it late.
    if (this.#timer !== null && (this.#keepsAlive || !keepsAlive) && this.#env.now() >= this.#dueAt) return
    this.cancel()
    this.#isIdle = isIdle
    this.#keepsAlive = keepsAlive
    const delayMs = Math.min(isIdle ? IDLE_TICK_MS : TICK_MS, this.#delayMsMax)
    const dueAt = this.#dueAt = this.#env.now() + delayMs
    this.#timer = this.#env.setTimer(() => {
      this.#timer = null
      const now = this.#env.now()
      this.#onTick(now, now - dueAt)
    }, delayMs, keepsAlive, this.#idleMs)
  }

  cancel (): void {
    this.#timer?.cancel()
    this.#timer = null
  }
}
