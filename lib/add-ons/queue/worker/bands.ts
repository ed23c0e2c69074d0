import type { BatchResult } from './claims.ts'
import { Finder } from './finder.ts'
import type { SuspectClass } from '../job.ts'
import { dueKeyOf, bandPrefix, PLAIN } from '../job.ts'
import type { Isolation, SuspectLock } from './colocated-workers.ts'
import type { Storage } from '../storage.ts'
import { isPlain } from '../storage.ts'

export interface Choice {
  readonly places: string[]
  /** If no job was chosen: the delay before asking again, unless woken earlier. */
  readonly waitMs: number
  /** The mode in which to take the suspect lock, if crash suspects were chosen. */
  readonly lock?: SuspectLock | undefined
}

export interface SuspectCapacity {
  /** The mode in which the worker can now take the suspect lock: exclusive if possible. */
  readonly lock: SuspectLock
  readonly slots: number
  /** Returns how soon the worker could run the crash suspect with this job key as its only job. */
  isolation (place: string): Isolation
}

/** How often a worker reconsiders while it waits for running jobs to end, to isolate a crash suspect. */
const DRAIN_CHECK_MS = 1000

/** Chooses the jobs that one worker claims next, using a `Finder` for each band. */
export class Bands {
  readonly #storage: Storage
  readonly #concurrency: number
  readonly #hasRate: boolean
  readonly #wake: () => void
  readonly #run: (finder: Finder) => void
  readonly #finders = new Map<string, Finder>()
  /** The names of the bands other than those for crash suspects, grouped by priority, highest first. */
  #ranks: string[][] = []
  /** Whether the queue is paused. Starts as true, so that nothing is claimed before the feed has listed the bands. */
  #isPaused = true
  /** The earliest time for another claim, by the monotonic clock. */
  #notBefore = 0
  /**
   * Whether a crash suspect is waiting for the exclusive lock. To prevent starvation, the worker stops claiming other
   * suspects until the lock is free.
   */
  #needsExclusive = false

  constructor (
    storage: Storage, concurrency: number, hasRate: boolean, wake: () => void, run: (finder: Finder) => void
  ) {
    this.#hasRate = hasRate
    this.#storage = storage
    this.#concurrency = concurrency
    this.#wake = wake
    this.#run = run
  }

  open (band: string): void {
    if (this.#finders.has(band)) return
    const finder = new Finder(this.#storage, band, this.#concurrency, this.#hasRate, this.#wake)
    const bands = [...this.#finders.set(band, finder).keys()]
    const priorities = [...new Set(bands.map(Number))].filter(Number.isFinite).sort((a, b) => b - a)
    this.#ranks = priorities.map(priority => bands.filter(band => Number(band) === priority))
    this.#run(finder)
  }

  setPaused (isPaused: boolean): void {
    this.#isPaused = isPaused
    this.#wake()
  }

  /** Chooses up to `count` jobs to claim. Crash suspects come first, if `suspects` allows any. */
  next (count: number, suspects?: SuspectCapacity): Choice {
    const blockedMs = this.#isPaused ? Infinity : Math.ceil(this.#notBefore - this.#storage.env.now())
    if (blockedMs > 0) return { places: [], waitMs: blockedMs }
    let waitMs = Infinity
    const take = (band: string, count: number): string[] => {
      const found = this.#finders.get(band)?.next(count)
      waitMs = Math.min(waitMs, found?.waitMs ?? Infinity)
      return found?.keys.map(key => bandPrefix(band) + key) ?? []
    }
    const takeSuspects = (mark: SuspectClass, count: number): string[] => {
      const found = this.#finders.get(PLAIN)?.nextSuspects(mark, count)
      waitMs = Math.min(waitMs, found?.waitMs ?? Infinity)
      return [...take(mark, count), ...found?.keys ?? []].slice(0, count)
    }
    if (suspects?.lock === 'exclusive') this.#needsExclusive = false
    const alone = suspects?.lock === 'exclusive' ? takeSuspects('alone', 1) : []
    const when = alone[0] === undefined ? 'never' : suspects?.isolation(alone[0])
    if (when === 'now') return { places: alone, waitMs, lock: 'exclusive' }
    if (when === 'soon') return { places: [], waitMs: DRAIN_CHECK_MS }
    const places = suspects === undefined || this.#needsExclusive
      ? []
      : takeSuspects('apart', Math.min(count, suspects.slots))
    const lock = places.length > 0 ? suspects?.lock : undefined
    for (const bands of this.#ranks) {
      const room = count - places.length
      if (room === 0) break
      const found = bands.flatMap(band => take(band, room))
      if (bands.length > 1) found.sort((a, b) => (dueKeyOf(a) as string) < (dueKeyOf(b) as string) ? -1 : 1)
      places.push(...found.slice(0, room))
      const finders = bands.map(band => this.#finders.get(band) as Finder)
      if (finders.some(({ mayHaveMore, isYielding }) => mayHaveMore || isYielding)) break
    }
    return { places, waitMs, lock }
  }

  onCommitted ({ gone, returned, wasRace, needsExclusive = false, waitMs }: BatchResult, tookMs: number): void {
    this.#needsExclusive ||= needsExclusive
    if (waitMs > 0) this.#notBefore = this.#storage.env.now() + waitMs
    for (const [band, finder] of this.#finders) {
      const keys = keysIn(band, gone)
      if (keys.length > 0) finder.onClaimed(keys, wasRace, tookMs)
      for (const key of keysIn(band, returned)) finder.onReturned(key)
    }
  }

  onRefused (place: string): void {
    for (const [band, finder] of this.#finders) for (const key of keysIn(band, [place])) finder.onRefused(key)
  }
}

function keysIn (band: string, places: readonly string[]): string[] {
  if (band === PLAIN) return places.filter(isPlain)
  const prefix = bandPrefix(band)
  return places.filter(place => place.startsWith(prefix)).map(place => place.slice(prefix.length))
}
