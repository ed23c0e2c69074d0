import type { Timer } from '../../../base/env.ts'
import { Conditions } from '../../../base/wait.ts'
import type { Changed, Piece } from '../../../replicator/feeds/changes.ts'
import { SKEW_MS_MAX } from '../clock.ts'
import { QueueDraft } from '../draft.ts'
import type { Policy } from '../endings.ts'
import type { StoredJob } from '../job.ts'
import type { Lease } from '../leases.ts'
import { ageOf, challenge, challengeDelayOf, stamp, workerOf } from '../leases.ts'
import { adoptSuccessor } from '../moves.ts'
import { addTicks, checkStart, parseSchedule, rewind, skipsTicks } from '../schedules.ts'
import type { Storage } from '../storage.ts'
import { parseObject, TEXT, within } from '../storage.ts'

interface SupervisorHost {
  readonly worker: string
  readonly policy: Policy
  readonly bands: { open (band: string): void, setPaused (isPaused: boolean): void }
  report (error: unknown): void
  /**
   * Called when the change feed's snapshot contains this worker's lease. A restore from a backup may have brought back
   * old claims, so the worker must check for them.
   */
  onOwnLease (): void
  /** Called for each job that loses an attempt, other than its last, when this supervisor revokes a lease. */
  onFailed (job: StoredJob): void
}

/** A timed action for a key of the sublevel `control`, such as a lease or schedule. Cancelled if the key changes. */
interface Duty {
  waitMs (): number
  /**
   * Performs the action. A numeric result means "run again after this many ms". Any other result is the new value of
   * the lease, schedule or other key that the action belongs to; undefined if that key is gone.
   */
  run (): Promise<string | undefined | number>
  timer?: Timer
}

/** The longest sleep while waiting for a wall-clock time, since the system clock may be adjusted during the sleep. */
export const WALL_CHECK_MS = 60_000
/**
 * The maximum random delay added to a timer. All workers set the same timers, so the jitter lets one worker act first.
 * Most other workers then see the write, and skip the duplicate work.
 */
const JITTER_MS = 50
const RETRY_MS = 1000
const TICK_CONCURRENCY = 8

/**
 * Follows the sublevel `control` for one worker. Revokes expired leases, adds scheduled jobs, and notifies the worker
 * of pauses and new bands.
 */
export class Supervisor {
  readonly #storage: Storage
  readonly #host: SupervisorHost
  readonly #duties = new Map<string, Duty>()
  readonly #ticking: Array<Promise<unknown>> = []
  readonly #changed: Conditions
  #ticks = 0
  /** The latest log time seen in the feed. */
  #logTime = 0

  constructor (storage: Storage, host: SupervisorHost) {
    this.#storage = storage
    this.#host = host
    this.#changed = new Conditions(storage.env)
  }

  /** Rejects when `signal` aborts, or the feed fails. */
  async run (signal: AbortSignal): Promise<void> {
    const { owner, controlPrefix, clock, pausedKey } = this.#storage
    const feed: AsyncIterable<Changed<string, string> | Piece<string, string>> =
      owner.changes({ ...within(controlPrefix), ...TEXT, signal })
    clock.onSkew = () => { this.#assign('skew', { waitMs: () => 0, run: () => this.#writeClock() }) }
    try {
      for await (const { entries = [], changes = [], range, time } of feed) {
        this.#logTime = Math.max(this.#logTime, time)
        if (changes.length > 0) clock.observe(time)
        for (const [key, text] of entries) this.#set(key, text, true)
        for (const { key, value } of changes) this.#set(key, value)
        // The pause flag and the band keys sort before all large values, so the snapshot's first piece has them.
        if (range !== undefined && (range.gte ?? controlPrefix) <= pausedKey) {
          this.#host.bands.setPaused(entries.some(([key]) => key === pausedKey))
        }
        this.#changed.check()
      }
    } finally {
      clock.onSkew = () => {}
      this.#storage.watchedIds.clear()
      for (const key of this.#duties.keys()) this.#assign(key, null)
      this.#changed.rejectAll(new Error('The feed has ended'))
    }
  }

  /** Reacts to a control key's new value. `isInitial`: it comes from the feed's snapshot, so its age is unknown. */
  #set (key: string, text: string | undefined, isInitial = false): void {
    const band = this.#storage.bandAt(key)
    const watch = this.#storage.watchKey('')
    if (key.startsWith(watch)) this.#storage.watchedIds[text === undefined ? 'delete' : 'add'](key.slice(watch.length))
    if (band !== undefined) this.#host.bands.open(band)
    else if (key === this.#storage.pausedKey) this.#host.bands.setPaused(text !== undefined)
    else this.#assign(key, text === undefined ? null : this.#dutyOf(key, text, isInitial))
  }

  #assign (key: string, duty: Duty | null): void {
    this.#duties.get(key)?.timer?.cancel()
    this.#duties.delete(key)
    if (duty === null) return
    this.#duties.set(key, duty)
    this.#wait(key, duty, duty.waitMs())
  }

  #dutyOf (key: string, text: string, isInitial: boolean): Duty | null {
    const storage = this.#storage
    if (key.startsWith(storage.scheduleKey(''))) return this.#scheduleDuty(key, text)
    if (key.startsWith(storage.stopwatchKey(''))) return this.#stopwatchDuty(key)
    if (key.startsWith(storage.watchKey(''))) return { waitMs: () => 0, run: () => this.#watchSuccessor(key) }
    const worker = workerOf(storage, key)
    if (worker !== this.#host.worker) return worker === undefined ? null : this.#leaseDuty(key, text, isInitial)
    if (isInitial) this.#host.onOwnLease()
    return null
  }

  #leaseDuty (key: string, text: string, isInitial: boolean): Duty | null {
    const storage = this.#storage
    const { env } = storage
    const { policy, onFailed } = this.#host
    const lease = parseObject(text) as Lease | null
    if (typeof lease?.leaseMs !== 'number') return null
    // Estimate a lease's age from wall clocks only before its first miss. If they are wrong, a live worker's next
    // renewal clears that miss.
    const silentMs = isInitial && lease.misses === 0 ? Math.abs(env.wall() - lease.renewedAt) : 0
    let at = env.now() + challengeDelayOf(lease) - silentMs
    let needsAge = isInitial && lease.misses > 0
    const readAge = async (): ReturnType<Duty['run']> => {
      const ageMs = await ageOf(storage, key)
      if (ageMs === null) return await stamp(storage, key, text, lease)
      at = env.now() + challengeDelayOf(lease) - ageMs
      needsAge = false
      return 0
    }
    return {
      waitMs: () => needsAge ? 0 : at - env.now(),
      run: () => needsAge ? readAge() : challenge(storage, key, text, policy, onFailed)
    }
  }

  /** Checks the schedule's next tick for clock errors, then waits for that tick. */
  #scheduleDuty (key: string, text: string): Duty | null {
    const storage = this.#storage
    const { clock } = storage
    // Drop the payload, since this closure lives until the tick.
    const { payload, ...schedule } = parseSchedule(text)
    const { next } = schedule
    if (typeof next !== 'number') return null
    let isChecked = next - Math.min(clock.now(), this.#logTime) <= SKEW_MS_MAX
    const check = async (): ReturnType<Duty['run']> => {
      const isDoubtful = skipsTicks(schedule, Math.min(clock.now(), this.#logTime))
      const logTime = isDoubtful ? await this.#askLogTime() : Infinity
      if (logTime === undefined) return RETRY_MS
      const value = isDoubtful ? await rewind(storage, key, logTime) : 0
      isChecked = true
      return typeof value === 'string' && parseSchedule(value).next === next ? 0 : value
    }
    const duty: Duty = {
      waitMs: () => isChecked ? next - clock.now() : 0,
      run: () => this.#throttled(key, duty, isChecked ? () => this.#tick(key, next) : check)
    }
    return duty
  }

  /**
   * Checks a new schedule's first tick against the time when the schedule was stored. Computing that time needs a
   * correct clock, so the duty waits while this worker's clock is far behind the log.
   */
  #stopwatchDuty (key: string): Duty {
    const storage = this.#storage
    const check = async (): ReturnType<Duty['run']> => {
      const aheadMs = storage.clock.now() - this.#logTime
      if (aheadMs < -SKEW_MS_MAX) return WALL_CHECK_MS
      if (aheadMs > SKEW_MS_MAX && await this.#askLogTime() === undefined) return RETRY_MS
      await checkStart(storage, key.slice(storage.stopwatchKey('').length), () => this.#checkedNow())
      return undefined
    }
    const duty: Duty = { waitMs: () => 0, run: () => this.#throttled(key, duty, check) }
    return duty
  }

  /** Returns the worker's time, capped at log time plus `SKEW_MS_MAX`. */
  #checkedNow (): number {
    return Math.min(this.#storage.clock.now(), this.#logTime + SKEW_MS_MAX)
  }

  #watchSuccessor (key: string): ReturnType<Duty['run']> {
    const storage = this.#storage
    return storage.transaction(tx => QueueDraft.apply(storage, tx, async draft => {
      if (await adoptSuccessor(draft, key.slice(storage.watchKey('').length))) return RETRY_MS
      draft.del(key)
      return undefined
    }))
  }

  #wait (key: string, duty: Duty, waitMs: number): void {
    const delayMs = Math.min(WALL_CHECK_MS, Math.max(0, waitMs)) + JITTER_MS * this.#storage.random()
    duty.timer = this.#storage.env.setTimer(() => { void this.#run(key, duty) }, delayMs)
  }

  async #run (key: string, duty: Duty): Promise<void> {
    if (duty.waitMs() > 0) return this.#wait(key, duty, duty.waitMs())
    const next = await duty.run().catch((error: unknown) => {
      if (this.#duties.has(key)) this.#host.report(error)
      return RETRY_MS
    })
    if (this.#duties.get(key) !== duty) return
    if (typeof next === 'number') this.#wait(key, duty, next)
    else this.#set(key, next)
  }

  /** Limits concurrent work on schedules, so that thousands due at midnight do not starve other transactions. */
  #throttled (key: string, duty: Duty, run: Duty['run']): ReturnType<Duty['run']> {
    const turn = this.#ticks++ % TICK_CONCURRENCY
    const ticked = Promise.allSettled([this.#ticking[turn]])
      .then(() => this.#duties.get(key) === duty ? run() : undefined)
    this.#ticking[turn] = ticked
    return ticked
  }

  /** Adds jobs for a schedule's due ticks. Checks log time too, or a large clock jump would consume future ticks. */
  async #tick (key: string, next: number): ReturnType<Duty['run']> {
    const storage = this.#storage
    let until = storage.clock.now()
    if (until - this.#logTime > SKEW_MS_MAX) await this.#askLogTime()
    if (Math.max(until - next, until - this.#logTime) > SKEW_MS_MAX) until = Math.min(until, this.#logTime)
    if (until < next) return Math.min(RETRY_MS, next - until)
    return await addTicks(storage, key.slice(storage.scheduleKey('').length), until, () => this.#checkedNow())
  }

  /**
   * Gets the current log time by making a write and watching the feed, because log time advances only with writes.
   * Returns undefined if the feed shows no newer time within `RETRY_MS`.
   */
  async #askLogTime (): Promise<number | undefined> {
    const known = this.#logTime
    await this.#writeClock()
    await this.#changed.until(() => this.#logTime > known, { timeoutMs: RETRY_MS })
    return this.#logTime > known ? this.#logTime : undefined
  }

  async #writeClock (): Promise<undefined> {
    await this.#storage.write(undefined, [{ type: 'put', key: `${this.#storage.controlPrefix}clock`, value: '' }])
  }
}
