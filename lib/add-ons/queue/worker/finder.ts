import { countWhile } from '../../../base/binary-search.ts'
import { Conditions, sleep, withSignal } from '../../../base/wait.ts'
import type { Changed, Piece } from '../../../replicator/feeds/changes.ts'
import type { SuspectClass } from '../job.ts'
import { bandPrefix, suspectClassAt } from '../job.ts'
import type { Storage } from '../storage.ts'
import { digitsOf, parseObject, TEXT, timeOf, timingOf, within } from '../storage.ts'
import { WALL_CHECK_MS } from './supervisor.ts'

/** With more due jobs than this, a worker may stop following the change feed, and reserve ranges of keys instead. */
const BACKLOG_MIN = 256
const RESERVED_MAX = 1000
/** During a backlog, a worker reserves about as many jobs as it can process in this time. */
const RESERVATION_MS = 1000
const GROWTH_MAX = 6
/**
 * How often the shared cursor, with which workers reserve jobs during a backlog, restarts at the first key. A restart
 * picks up jobs that were reserved but never claimed, and jobs that were added behind the cursor.
 */
const CURSOR_MS = 10_000
const YIELD_MS_MIN = 10
const YIELD_MS_MAX = 400
/** How long a worker skips a job whose claim the database has refused twice. A reserved job is forgotten instead. */
const REFUSED_MS = 60_000

/**
 * Suggests which keys of a band a worker should claim, so that workers rarely collide. Claims verify these hints. See
 * `spec/queues.md`, "Finding jobs".
 *
 * - Following: while few jobs are due, a feed mirrors the band's head. A worker that loses a race briefly backs off.
 * - Reserving: under a backlog, workers reserve key ranges by advancing a shared cursor.
 *
 * With a rate limit, workers never reserve: the jobs of a range could take arbitrarily long to start, and all claims
 * contend for the rate limit's key anyway.
 */
export class Finder {
  /** Whether this band may have due jobs that are not known yet. If so, `Bands` skips the bands of lower priority. */
  mayHaveMore = true
  /**
   * Whether the last `next()` held back a due job for `#yieldMs`, under a rate limit. Lower priorities then wait too.
   */
  isYielding = false
  readonly #storage: Storage
  readonly #hasRate: boolean
  readonly #prefix: string
  readonly #cursorKey: string
  readonly #concurrency: number
  readonly #backlog: number
  readonly #onKeys: () => void
  readonly #wanted: Conditions
  /**
   * The keys of the jobs that this worker may claim next, sorted. Normally these are the earliest jobs of the band.
   * During a backlog, they are the jobs that this worker has reserved.
   */
  #keys: string[] = []
  /**
   * The monotonic time at which the feed delivered each job key, from which `#yieldMs` counts. `onRefused()` sets a
   * future time, to skip the job until then. Reserved keys have no entry.
   */
  readonly #seenAt = new Map<string, number>()
  /** When each crash suspect may be claimed, by key. Kept out of `#keys`, to block no other jobs. */
  readonly #suspects = new Map<string, number>()
  /** How long this worker leaves a due job to others, after a claim found a job missing; otherwise 0. */
  #yieldMs = 0
  #isWanted = false

  constructor (storage: Storage, band: string, concurrency: number, hasRate: boolean, onKeys: () => void) {
    this.#storage = storage
    this.#hasRate = hasRate
    this.#prefix = storage.keyAt(bandPrefix(band))
    this.#cursorKey = `${storage.indexPrefix}cursor${band}`
    this.#concurrency = concurrency
    this.#backlog = Math.max(BACKLOG_MIN, 2 * concurrency)
    this.#onKeys = onKeys
    this.#wanted = new Conditions(storage.env)
  }

  /** Returns up to `count` job keys to claim. If there are none, retry after `waitMs`, or when `onKeys` is called. */
  next (count: number): { keys: string[], waitMs: number | undefined } {
    const clocks = { wall: this.#storage.env.wall(), corrected: this.#storage.clock.now(), immediate: Infinity }
    const now = this.#storage.env.now()
    const ready: string[] = []
    let hasMetDelayed = false
    const spreads = !this.#hasRate && this.#yieldMs > 0 && this.#seenAt.size > 0
    this.isYielding = false
    let waitMs = Infinity
    for (const key of this.#keys) {
      if (hasMetDelayed && timingOf(key) !== 'immediate') continue
      const seenAt = this.#seenAt.get(key)
      const dueInMs = seenAt === undefined ? 0 : timeOf(key) - clocks[timingOf(key)]
      const leftMs = seenAt === undefined ? 0 : Math.max(dueInMs, seenAt - now) + this.#yieldMs
      if (leftMs > 0) waitMs = Math.min(waitMs, leftMs, WALL_CHECK_MS)
      else if (ready.push(key) === count && !spreads) break
      this.isYielding = this.#hasRate && leftMs > 0 && dueInMs <= 0 && (seenAt ?? 0) <= now
      if (this.isYielding) break
      hasMetDelayed ||= dueInMs > 0 && timeOf(key) > clocks.wall
    }
    this.#isWanted = this.#keys.length === 0
    this.#wanted.check()
    return { keys: this.#pickRange(ready, count), waitMs: waitMs === Infinity ? undefined : Math.ceil(waitMs) }
  }

  /** Like `next()`, but returns the keys of crash suspects whose isolation level is `mark`. */
  nextSuspects (mark: SuspectClass, count: number): { keys: string[], waitMs: number | undefined } {
    const now = this.#storage.env.now()
    const marked = [...this.#suspects].filter(([key]) => suspectClassAt(key) === mark)
    const keys = marked.filter(([, from]) => from <= now).map(([key]) => key)
    return { keys: keys.sort().slice(0, count), waitMs: keys.length < marked.length ? REFUSED_MS : undefined }
  }

  /** Forgets the keys of claimed or missing jobs, and backs off if `wasRace`. */
  onClaimed (keys: readonly string[], wasRace: boolean, tookMs: number): void {
    for (const key of keys) this.#remove(key)
    const longer = Math.min(YIELD_MS_MAX, Math.max(YIELD_MS_MIN, 2 * tookMs, this.#yieldMs))
    this.#yieldMs = wasRace ? longer * (1 + this.#storage.random()) : 0
  }

  /** Reinserts a job that this worker requeued, even if the feed is late or the cursor has passed it. */
  onReturned (key: string): void {
    this.#insert(key, -Infinity)
  }

  onRefused (key: string): void {
    const from = this.#storage.env.now() + REFUSED_MS
    if (this.#suspects.has(key)) this.#suspects.set(key, from)
    else if (this.#seenAt.has(key) && !this.mayHaveMore) this.#seenAt.set(key, from)
    else this.#remove(key)
  }

  /** Keeps the list of claimable keys up to date. Runs until `signal` aborts or the database fails, then rejects. */
  async run (signal: AbortSignal): Promise<void> {
    try {
      for (;;) {
        let bound: string | undefined
        do bound = await this.#follow(bound, signal)
        while (!this.#hasBacklog())
        this.#replace(this.#pickRange(this.#keys.slice(0, this.#backlog), this.#concurrency))
        await this.#reserveAll(signal)
      }
    } finally {
      this.mayHaveMore = false
      this.#onKeys()
    }
  }

  /**
   * Mirrors the band's job keys into `#keys` from a change feed. `bound` is an upper key limit, which keeps the list
   * small. Returns when a backlog forms or the limit must move, with the next limit (undefined for none).
   */
  async #follow (bound: string | undefined, stop: AbortSignal): Promise<string | undefined> {
    const { owner, handle, env, clock } = this.#storage
    const prefix = this.#prefix
    const range = { ...within(prefix), ...bound !== undefined && { lt: prefix + bound } }
    const mirror = async (signal: AbortSignal): Promise<string | undefined> => {
      const feed: AsyncIterable<Changed<string, unknown> | Piece<string, unknown>> =
        handle.followKeys?.(range, signal) ??
        owner.changes({ ...range, keyEncoding: 'utf8', valueEncoding: 'view', signal })
      for await (const { entries = [], changes = [], range: piece } of feed) {
        if (piece !== undefined) this.mayHaveMore = (piece.lt ?? range.lt) !== range.lt
        const now = env.now()
        for (const [key] of entries) this.#insert(key.slice(prefix.length), now)
        for (const { type, key } of changes) {
          if (type === 'put') this.#insert(key.slice(prefix.length), now)
          else this.#remove(key.slice(prefix.length))
        }
        if (this.#hasBacklog()) return undefined
        if (this.#keys.length > 4 * this.#backlog) return this.#keys[2 * this.#backlog]
        if (bound !== undefined && !this.mayHaveMore && this.#keys.length < this.#backlog) return undefined
        this.#onKeys()
      }
      return undefined
    }
    const reach = async (time: number, signal: AbortSignal): Promise<undefined> => {
      while (clock.now() < time) await sleep(env, Math.min(WALL_CHECK_MS, Math.ceil(time - clock.now())), signal)
    }
    this.#replace([])
    this.#suspects.clear()
    return await withSignal([stop], signal =>
      bound === undefined || this.#hasRate
        ? mirror(signal)
        : Promise.race([mirror(signal), reach(timeOf(bound), signal)]))
  }

  /** Reserves the next range of due jobs whenever this worker runs out of keys, until the backlog is exhausted. */
  async #reserveAll (signal: AbortSignal): Promise<void> {
    const { env } = this.#storage
    let size = this.#concurrency
    for (let isFull = true; ;) {
      const since = env.now()
      this.#isWanted = false
      this.#onKeys()
      await this.#wanted.until(() => this.#isWanted, { signal })
      if (!isFull) return
      const fitting = Math.ceil(size * Math.min(GROWTH_MAX, RESERVATION_MS / (env.now() - since)))
      size = Math.min(RESERVED_MAX, Math.max(fitting, this.#concurrency))
      const reserved = await this.#reserve(size, signal)
      const ordinary = reserved.filter(key => !this.#insertSuspect(key))
      // Keep the keys that `onReturned()` has inserted during the reservation.
      this.#replace([...new Set([...this.#keys, ...ordinary])].sort())
      isFull = reserved.length === size
    }
  }

  async #reserve (limit: number, signal: AbortSignal): Promise<string[]> {
    const storage = this.#storage
    const { clock, handle: { db } } = storage
    const prefix = this.#prefix
    const key = this.#cursorKey
    return await storage.transaction(async tx => {
      const [text = ''] = await storage.get(tx, [key])
      const now = Math.floor(clock.now())
      const stored = parseObject(text)
      const { after, since } = Math.abs(now - stored?.since) < CURSOR_MS ? stored ?? {} : { after: '', since: now }
      const range = { gt: `${prefix}${after}`, lt: prefix + digitsOf(now + 1), limit }
      // Scan outside the transaction, so that new jobs and claims cause it no conflict.
      const found = await db.keys<string>({ ...range, ...TEXT }).all()
      const keys = found.map(key => key.slice(prefix.length))
      const value = JSON.stringify({ after: keys.at(-1), since })
      if (keys.length > 0) await storage.write(tx, [{ type: 'put', key, value }])
      return keys
    }, { signal })
  }

  #hasBacklog (): boolean {
    const key = this.#keys[this.#backlog]
    return !this.#hasRate && key !== undefined && timeOf(key) <= this.#storage.clock.now()
  }

  /** Picks the first `count` keys or, while `#yieldMs` is set, a random range, to avoid other workers' picks. */
  #pickRange (keys: string[], count: number): string[] {
    if (keys.length <= count) return keys
    const from = this.#yieldMs === 0 ? 0 : count * Math.floor(this.#storage.random() * keys.length / count)
    return keys.slice(from, from + count)
  }

  #replace (keys: string[]): void {
    this.#keys = keys
    this.mayHaveMore = true
    this.#seenAt.clear()
  }

  /** Adds the key to `#suspects` if it belongs to a crash suspect, and returns whether it does. */
  #insertSuspect (key: string): boolean {
    if (suspectClassAt(key) === undefined) return false
    if (!this.#suspects.has(key)) this.#suspects.set(key, -Infinity)
    return true
  }

  #insert (key: string, now: number): void {
    if (this.#insertSuspect(key)) return
    const index = this.#indexOf(key)
    if (this.#keys[index] === key) return
    this.#keys.splice(index, 0, key)
    this.#seenAt.set(key, now)
  }

  #remove (key: string): void {
    if (this.#suspects.delete(key)) return
    const index = this.#indexOf(key)
    if (this.#keys[index] === key) this.#keys.splice(index, 1)
    this.#seenAt.delete(key)
  }

  #indexOf (key: string): number {
    return countWhile(this.#keys, each => each < key)
  }
}
