import type { Environment, Timer } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Call } from './call.ts'
import type { Progress } from './deadline.ts'

/** The limit on concurrent transactions, divided among the bursts (see `Burst`) that have queued calls. */
const RUNNING_MAX = 512
/** Each `Burst` may run at least this many transactions concurrently. */
const RUNNING_MIN = 32
/**
 * A transaction function that runs this long stops counting towards the concurrency limit, since it may be waiting for
 * a queued call.
 */
const SLOW_MS = 100

/** The `transaction()` calls made in one turn of the event loop, which share a queue and a concurrency limit. */
interface Burst extends Progress {
  readonly running: Set<Call>
  /** The queued calls, from index `next` on, with their start callbacks. Null once started or ended. */
  readonly waiting: Array<readonly [Call, () => void] | null>
  next: number
  /** The calls whose function had run for over `SLOW_MS` at the last check. They do not count towards the limit. */
  readonly slow: Set<Call>
  /** When a call of this burst last finished before its deadline. */
  endedAt: number
}

function backlogFullError (count: number): ReplicatorError {
  const message = `${count} transactions wait for their start: wait for some of them first`
  return new ReplicatorError(codes.queueFull, message, { outcome: 'aborted' })
}

/**
 * Starts a large burst of transactions a few hundred at a time. Started together, they would compete until all time
 * out. Each burst has its own queue, so unrelated calls do not wait behind it.
 */
export class Backlog {
  readonly #env: Environment
  readonly #waitingMax: number
  readonly #ahead: Progress
  /** The bursts that have waiting calls. */
  readonly #bursts = new Set<Burst>()
  #current: Burst | null = null
  #calls = 0
  #waiting = 0
  #timer: Timer | null = null

  /** `ahead` reports the progress of work that running calls may queue behind, such as a client's writes. */
  constructor (env: Environment, waitingMax: number, ahead: Progress = { progressAt: -Infinity }) {
    this.#ahead = ahead
    this.#env = env
    this.#waitingMax = waitingMax
  }

  async run<Result> (call: Call, work: () => Promise<Result>): Promise<Result> {
    const burst = this.#calls++ < RUNNING_MIN ? null : this.#current ?? this.#newBurst()
    try {
      if (burst !== null && (this.#bursts.has(burst) || !this.#hasRoom(burst))) await this.#wait(burst, call)
      burst?.running.add(call)
      return await work()
    } finally {
      this.#calls--
      if (burst?.running.delete(call) === true) {
        burst.slow.delete(call)
        const now = this.#env.now()
        // The node may report a timeout just before the call's own timer fires.
        if (!call.isOver && now + 0.1 * call.timeoutMs < call.deadline) burst.endedAt = now
        this.#admit(burst)
      }
    }
  }

  /**
   * Like `run()`, but the call's default timeout keeps being extended while earlier work, such as a client's writes,
   * makes progress.
   */
  runBehind<Result> (call: Call, work: () => Promise<Result>): Promise<Result> {
    return this.run(call, () => {
      call.waitBehind(this.#ahead)
      // `run()` compares the end of the call with its extended deadline.
      return work().finally(() => { call.waitBehind(null) })
    })
  }

  #newBurst (): Burst {
    this.#env.nextTurn(() => { this.#current = null })
    const ahead = this.#ahead
    return (this.#current = {
      running: new Set(),
      waiting: [],
      next: 0,
      slow: new Set(),
      endedAt: -Infinity,
      get progressAt () { return Math.max(this.endedAt, ahead.progressAt) }
    })
  }

  #hasRoom ({ running, slow }: Burst): boolean {
    return running.size - slow.size < Math.max(RUNNING_MIN, RUNNING_MAX / Math.max(1, this.#bursts.size))
  }

  async #wait (burst: Burst, call: Call): Promise<void> {
    if (this.#waiting >= this.#waitingMax) throw backlogFullError(this.#waiting)
    this.#bursts.add(burst)
    this.#timer ??= this.#env.setTimer(this.#check, SLOW_MS / 2, false)
    this.#waiting++
    const index = burst.waiting.length
    // The backlog cannot extend an explicit timeout, so it leaves such a call half of its time.
    const timer = call.hasOwnTimeout ? this.#env.setTimer(() => burst.waiting[index]?.[1](), call.timeoutMs / 2) : null
    try {
      await call.waitInBacklog(burst, new Promise<void>(resolve => burst.waiting.push([call, resolve])))
    } finally {
      timer?.cancel()
      burst.waiting[index] = null
      this.#waiting--
    }
  }

  #admit (burst: Burst): void {
    while (burst.next < burst.waiting.length && this.#hasRoom(burst)) {
      const [call, start] = burst.waiting[burst.next++] ?? []
      if (call !== undefined) burst.running.add(call)
      start?.()
    }
    if (burst.next === burst.waiting.length) this.#bursts.delete(burst)
  }

  readonly #check = (): void => {
    const since = this.#env.now() - SLOW_MS
    for (const burst of this.#bursts) {
      burst.slow.clear()
      for (const call of burst.running) if (call.runningSince < since) burst.slow.add(call)
      this.#admit(burst)
    }
    this.#timer = this.#bursts.size === 0 ? null : this.#env.setTimer(this.#check, SLOW_MS / 2, false)
  }
}
