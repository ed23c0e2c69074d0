import type { Environment, Timer } from '../../base/env.ts'
import type { Random } from './random.ts'
import type { World } from './world.ts'

const START_TIME = Date.UTC(2026, 0, 1)
/** The error of clock arithmetic, in milliseconds. */
const ROUNDING = 1e-6

/** A machine's adjustable wall clock, which survives process restarts. */
export interface WallClock {
  /** The offset from true time, in milliseconds. */
  aheadMs: number
}

/**
 * One process of a simulated machine: its timers and callbacks run only while it lives, and wait while it is paused. It
 * is the environment of the replicator that runs in it.
 */
export class SimProcess implements Environment {
  readonly name: string
  /** The clock rate: 1 is true time. */
  readonly drift: number
  readonly #world: World
  readonly #random: Random
  readonly #wallClock: Readonly<WallClock>
  #alive = true
  #paused = false
  /** Since when the machine is suspended, in true time; null if it is not. */
  #suspendedAt: number | null = null
  /** The total duration of earlier suspensions. */
  #suspendedMs = 0
  #deferred: Array<() => void> = []

  constructor (world: World, name: string, drift: number, wallClock: Readonly<WallClock> = { aheadMs: 0 }) {
    this.#world = world
    this.name = name
    this.drift = drift
    this.#wallClock = wallClock
    this.#random = world.random.fork()
  }

  get alive (): boolean {
    return this.#alive
  }

  get running (): boolean {
    return this.#alive && !this.#paused
  }

  /** Runs a callback in this process after `delayMs` of true time. */
  schedule (delayMs: number, label: string, run: () => void, idleMs?: () => number): void {
    this.#world.schedule(delayMs, label, () => { this.#enter(run) }, idleMs)
  }

  now (): number {
    return ((this.#suspendedAt ?? this.#world.now) - this.#suspendedMs) * this.drift
  }

  wall (): number {
    return START_TIME + this.#world.now * this.drift + this.#wallClock.aheadMs
  }

  setTimer (fn: () => void, delayMs: number, _keepsAlive?: boolean, idleMs?: () => number): Timer {
    const due = this.now() + delayMs
    let cancelled = false
    const trueIdleMs = idleMs && (() => cancelled || !this.#alive ? Infinity : idleMs() / this.drift)
    const wait = (leftMs: number): void => {
      this.schedule(leftMs / this.drift, 'timer', () => {
        if (cancelled) return
        // The clock stands still while the machine is suspended.
        const left = due - this.now()
        if (left > ROUNDING) wait(left)
        else fn()
      }, trueIdleMs)
    }
    wait(delayMs)
    return { cancel: () => { cancelled = true } }
  }

  nextTurn (fn: () => void): void {
    this.schedule(this.#random.skewed(0.001, 0.02), 'turn', fn)
  }

  randomBytes (length: number): Uint8Array {
    return Uint8Array.from({ length }, () => this.#random.below(256))
  }

  /** Stops all timers and callbacks for good. */
  kill (): void {
    this.#alive = false
    this.#deferred = []
  }

  /** Pauses the process, while its clocks keep running. */
  pause (): void {
    this.#paused = true
  }

  /** Freezes the process and its monotonic clock. The wall clock keeps running. */
  suspend (): void {
    this.#paused = true
    this.#suspendedAt ??= this.#world.now
  }

  resume (): void {
    this.#paused = false
    if (this.#suspendedAt !== null) this.#suspendedMs += this.#world.now - this.#suspendedAt
    this.#suspendedAt = null
    const deferred = this.#deferred
    this.#deferred = []
    for (const run of deferred) this.schedule(0, 'resumes', run)
  }

  #enter (run: () => void): void {
    if (!this.#alive) return
    if (this.#paused) this.#deferred.push(run)
    else run()
  }
}
