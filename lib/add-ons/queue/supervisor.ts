import type { Timer } from '../../base/env.ts'
import { Conditions } from '../../base/wait.ts'
import type { Changed, Piece } from '../../replicator/feeds/changes.ts'
import type { Lease } from './leases.ts'
import { challenge, leaseKey, patienceOf } from './leases.ts'
import { addTicks, scheduleKey } from './schedules.ts'
import type { Storage } from './storage.ts'
import { parseObject, TEXT, within } from './storage.ts'

/** What is to be done about one key, unless that changes first. */
interface Duty {
  waitMs (): number
  /** Resolves with the key's new value, or with how long to wait before the next try. */
  run (): Promise<string | undefined | number>
  timer?: Timer
}

/** A timer for a time of the wall clock is checked this often, because that clock may be set. */
export const WALL_CHECK_MS = 60_000
/** A tick that is later than this may only seem so to a wrong clock. */
const LATE_MS = 60_000
/** Spreads the workers that wait for the same moment, so that most of them hear of the first one's write. */
const JITTER_MS = 50
const RETRY_MS = 1000
const TICKS_AT_ONCE = 8

/** The part of each worker that follows leases and schedules: it revokes the silent ones, and adds the due ticks. */
export class Supervisor {
  readonly #storage: Storage
  readonly #ownLease: string
  readonly #report: (error: unknown) => void
  readonly #onOwnLease: () => void
  readonly #duties = new Map<string, Duty>()
  readonly #ticking: Array<Promise<unknown>> = []
  readonly #changed: Conditions
  #ticks = 0
  /** The time of the log, as far as the feed has shown it. */
  #logTime = 0

  /** `onOwnLease`: the feed has begun anew, as it does after a restore, and has this worker's lease. */
  constructor (storage: Storage, worker: string, report: (error: unknown) => void, onOwnLease: () => void) {
    this.#storage = storage
    this.#ownLease = leaseKey(storage, worker)
    this.#report = report
    this.#onOwnLease = onOwnLease
    this.#changed = new Conditions(storage.env)
  }

  /** Rejects when `signal` aborts, or the feed fails. */
  async run (signal: AbortSignal): Promise<void> {
    const { owner, control } = this.#storage
    const feed: AsyncIterable<Changed<string, string> | Piece<string, string>> =
      owner.changes({ ...within(control), ...TEXT, signal })
    try {
      for await (const { entries = [], changes = [], time } of feed) {
        this.#logTime = Math.max(this.#logTime, time)
        for (const [key, text] of entries) this.#set(key, text, true)
        for (const { key, value } of changes) this.#set(key, value)
        this.#changed.check()
      }
    } finally {
      for (const key of this.#duties.keys()) this.#set(key, undefined)
      this.#changed.rejectAll(new Error('The feed has ended'))
    }
  }

  /** `isOld`: the value was written at some unknown time before. */
  #set (key: string, text: string | undefined, isOld = false): void {
    this.#duties.get(key)?.timer?.cancel()
    this.#duties.delete(key)
    if (isOld && key === this.#ownLease) this.#onOwnLease()
    const duty = text === undefined ? null : this.#dutyOf(key, text, isOld)
    if (duty === null) return
    this.#duties.set(key, duty)
    this.#wait(key, duty, duty.waitMs())
  }

  #dutyOf (key: string, text: string, isOld: boolean): Duty | null {
    const storage = this.#storage
    const [leases, schedules, { env }] = [leaseKey(storage, ''), scheduleKey(storage, ''), storage]
    const value = parseObject(text)
    if (key.startsWith(schedules) && typeof value?.next === 'number') {
      const { next } = value
      const duty: Duty = { waitMs: () => next - env.wall(), run: () => this.#inTurn(key, duty, next) }
      return duty
    }
    if (!key.startsWith(leases) || key === this.#ownLease || typeof value?.leaseMs !== 'number') return null
    const lease = value as Lease
    // A wall clock may hasten only the first miss, which a live worker undoes.
    const silentMs = isOld && lease.misses === 0 ? Math.max(0, env.wall() - lease.renewedAt) : 0
    const at = env.now() + patienceOf(lease) - silentMs
    return { waitMs: () => at - env.now(), run: () => challenge(storage, key.slice(leases.length), text) }
  }

  #wait (key: string, duty: Duty, waitMs: number): void {
    const delayMs = Math.min(WALL_CHECK_MS, Math.max(0, waitMs)) + JITTER_MS * this.#storage.random()
    duty.timer = this.#storage.env.setTimer(() => { void this.#run(key, duty) }, delayMs)
  }

  async #run (key: string, duty: Duty): Promise<void> {
    if (duty.waitMs() > 0) return this.#wait(key, duty, duty.waitMs())
    const next = await duty.run().catch((error: unknown) => {
      if (this.#duties.has(key)) this.#report(error)
      return RETRY_MS
    })
    if (this.#duties.get(key) !== duty) return
    if (typeof next === 'number') this.#wait(key, duty, next)
    else this.#set(key, next)
  }

  /** Thousands of schedules may tick at midnight, and must leave room for the worker's other transactions. */
  #inTurn (key: string, duty: Duty, next: number): ReturnType<Duty['run']> {
    const lane = this.#ticks++ % TICKS_AT_ONCE
    const ticked = Promise.allSettled([this.#ticking[lane]])
      .then(() => this.#duties.get(key) === duty ? this.#tick(key, next) : undefined)
    this.#ticking[lane] = ticked
    return ticked
  }

  /** A clock that jumps a year ahead must not use up a year of ticks, so late ones need the log's time too. */
  async #tick (key: string, next: number): ReturnType<Duty['run']> {
    const storage = this.#storage
    let until = storage.env.wall()
    if (until - next > LATE_MS) {
      const known = this.#logTime
      if (until - known > LATE_MS) {
        await storage.write(undefined, [{ type: 'put', key: `${storage.control}clock`, value: '' }])
        await this.#changed.until(() => this.#logTime > known, { timeoutMs: RETRY_MS })
      }
      until = Math.min(until, this.#logTime)
      if (until < next) return next - until
    }
    return await addTicks(storage, key.slice(scheduleKey(storage, '').length), until)
  }
}
