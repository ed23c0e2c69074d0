/** An event loop with a virtual clock. It delivers the results of real I/O in turns that a seed decides, however long the I/O takes. */
import type { Environment, Timer } from '../../../../lib/base/env.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'

type Task = () => void

const turnMs = 2
const driveMsMax = 3_600_000

export class Scheduler {
  /** Whether events take a varying number of turns. Otherwise concurrent callers would stay in step, and share all their work. */
  hasJitter = false
  /** Whether each turn also waits for file calls that bypass `hold()`, as those of an opening node do. */
  awaitsFiles = true
  /** The number of promises that `hold()` has made. */
  ownPromises = 0
  readonly #random = new Random(1)
  readonly #timers = new Set<{ at: number, fn: Task }>()
  /** The events of the coming turns. */
  readonly #events: Task[][] = []
  readonly #immediates: Task[] = []
  #now = 0
  #running = 0
  #onIdle: Task | null = null

  readonly environment: Environment = {
    now: () => this.#now,
    wall: () => 1.8e12 + this.#now,
    setTimer: (fn, delayMs): Timer => {
      const timer = { at: this.#now + delayMs, fn }
      this.#timers.add(timer)
      return { cancel: () => { this.#timers.delete(timer) } }
    },
    nextTurn: fn => { this.#immediates.push(fn) },
    randomBytes: length => new Uint8Array(length).map(() => this.#random.below(256))
  }

  later (event: Task): void {
    (this.#events[this.hasJitter && this.#random.below(3) === 0 ? 1 : 0] ??= []).push(event)
  }

  /** Settles like `real`, in a later turn. No turn begins while `real` is pending. */
  hold<T> (real: Promise<T>): Promise<T> {
    this.ownPromises += 2
    this.#running++
    return new Promise((resolve, reject) => {
      let settle: Task
      const end = (task: Task): void => {
        settle = task
        if (--this.#running > 0 || this.#onIdle === null) return
        setImmediate(this.#onIdle)
        this.#onIdle = null
      }
      real.then(value => { end(() => { resolve(value) }) }, error => { end(() => { reject(error) }) })
      this.later(() => { settle() })
    })
  }

  /** Runs turns until the promise settles. */
  async drive<T> (promise: Promise<T>): Promise<T> {
    let isSettled = false
    const onSettled = (): void => { isSettled = true }
    promise.then(onSettled, onSettled)
    await this.until(() => isSettled)
    return await promise
  }

  pass (ms: number): Promise<void> {
    const end = this.#now + ms
    return this.until(() => this.#now >= end)
  }

  /** Each task gets a real immediate, so that its microtasks run before the next task. */
  until (isDone: () => boolean): Promise<void> {
    const deadline = this.#now + driveMsMax
    return new Promise((resolve, reject) => {
      const turn = (): void => {
        if (this.#running > 0) this.#onIdle = turn
        else if (this.awaitsFiles && process.getActiveResourcesInfo().some(kind => /^FSReq|CloseReq/.test(kind))) setImmediate(turn)
        else if (isDone()) resolve()
        else if (this.#now > deadline) reject(new Error('the work has not ended in an hour of virtual time'))
        else this.#runTurn(turn)
      }
      setImmediate(turn)
    })
  }

  #runTurn (next: Task): void {
    this.#now += turnMs
    for (const timer of this.#timers) {
      if (timer.at <= this.#now) setImmediate(() => { if (this.#timers.delete(timer)) timer.fn() })
    }
    for (const event of this.#events.shift() ?? []) setImmediate(event)
    setImmediate(() => {
      for (const immediate of this.#immediates.splice(0)) setImmediate(immediate)
      setImmediate(next)
    })
  }
}
