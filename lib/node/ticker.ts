import { HEARTBEAT_MS } from '../core/members/heartbeats.ts'
import type { Environment, Timer } from '../base/env.ts'

const TICK_MS = 50
const IDLE_TICK_MS = HEARTBEAT_MS

/** A one-shot timer for the node's next tick. Repeated `arm()` calls share one tick. */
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

  /** Schedules a tick, with a longer delay if `isIdle`. `keepsAlive` keeps the process from exiting before it. */
  arm (isIdle: boolean, keepsAlive: boolean): void {
    // Replace the timer only to hasten it or to keep the process alive. If every write reset it, it would never fire.
    if (this.#timer !== null && (isIdle || !this.#isIdle) && (this.#keepsAlive || !keepsAlive)) return
    // Keep an overdue timer: it fires immediately, and its lateness reveals a process stall.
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
