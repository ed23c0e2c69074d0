import type { BatchResult } from './claims.ts'
import { Finder } from './finder.ts'
import type { SuspectClass } from './job.ts'
import { dueKeyOf, lanePrefix, PLAIN } from './job.ts'
import type { SuspectLock } from './neighbours.ts'
import type { Storage } from './storage.ts'
import { isPlain } from './storage.ts'

export interface Choice {
  readonly places: string[]
  /** If there are no places: when to ask again, unless the worker is woken first. */
  readonly waitMs: number
  /** The lock to take before the claim, if some places are those of suspects. */
  readonly lock?: SuspectLock | undefined
}

/** What a worker can do for a job that has to run alone: start it, let its other jobs end first, or neither. */
export type Isolation = 'now' | 'soon' | 'never'

/** What a worker can do for suspects. */
export interface SuspectRoom {
  /** The strongest lock that it can take. */
  readonly lock: SuspectLock
  readonly slots: number
  isolation (): Isolation
}

/** A worker that lets its jobs end asks this often whether that is still worth it. */
const DRAIN_CHECK_MS = 1000

/** Chooses the jobs that one worker claims next, from a `Finder` for each lane that the queue uses. */
export class QueueLanes {
  readonly #storage: Storage
  readonly #concurrency: number
  readonly #wake: () => void
  readonly #run: (finder: Finder) => void
  readonly #finders = new Map<string, Finder>()
  /** The lanes of each priority, from the highest. */
  #ranks: string[][] = []
  /** True also until the feed has shown which lanes there are. */
  #isPaused = true
  /** By the monotonic clock. */
  #notBefore = 0
  /** A suspect waits for the exclusive lock, so no further ones take the shared lock. */
  #needsExclusive = false

  constructor (storage: Storage, concurrency: number, wake: () => void, run: (finder: Finder) => void) {
    this.#storage = storage
    this.#concurrency = concurrency
    this.#wake = wake
    this.#run = run
  }

  open (lane: string): void {
    if (this.#finders.has(lane)) return
    const finder = new Finder(this.#storage, lane, this.#concurrency, this.#wake)
    const lanes = [...this.#finders.set(lane, finder).keys()]
    const priorities = [...new Set(lanes.map(Number))].filter(Number.isFinite).sort((a, b) => b - a)
    this.#ranks = priorities.map(priority => lanes.filter(lane => Number(lane) === priority))
    this.#run(finder)
  }

  setPaused (isPaused: boolean): void {
    this.#isPaused = isPaused
    this.#wake()
  }

  /** Up to `count` places. With `suspects`, the first may be those of suspects. */
  next (count: number, suspects?: SuspectRoom): Choice {
    const blockedMs = this.#isPaused ? Infinity : Math.ceil(this.#notBefore - this.#storage.env.now())
    if (blockedMs > 0) return { places: [], waitMs: blockedMs }
    let waitMs = Infinity
    const take = (lane: string, count: number): string[] => {
      const found = this.#finders.get(lane)?.next(count)
      waitMs = Math.min(waitMs, found?.waitMs ?? Infinity)
      return found?.keys.map(key => lanePrefix(lane) + key) ?? []
    }
    const takeSuspects = (mark: SuspectClass, count: number): string[] => {
      const found = this.#finders.get(PLAIN)?.nextSuspects(mark, count)
      waitMs = Math.min(waitMs, found?.waitMs ?? Infinity)
      return [...take(mark, count), ...found?.keys ?? []].slice(0, count)
    }
    if (suspects?.lock === 'exclusive') this.#needsExclusive = false
    const alone = suspects?.lock === 'exclusive' ? takeSuspects('alone', 1) : []
    const when = alone.length === 0 ? 'never' : suspects?.isolation()
    if (when === 'now') return { places: alone, waitMs, lock: 'exclusive' }
    if (when === 'soon') return { places: [], waitMs: DRAIN_CHECK_MS }
    const places = suspects === undefined || this.#needsExclusive
      ? []
      : takeSuspects('apart', Math.min(count, suspects.slots))
    const lock = places.length > 0 ? suspects?.lock : undefined
    for (const lanes of this.#ranks) {
      const room = count - places.length
      if (room === 0) break
      const found = lanes.flatMap(lane => take(lane, room))
      if (lanes.length > 1) found.sort((a, b) => (dueKeyOf(a) as string) < (dueKeyOf(b) as string) ? -1 : 1)
      places.push(...found.slice(0, room))
      if (lanes.some(lane => this.#finders.get(lane)?.mayHaveMore)) break
    }
    return { places, waitMs, lock }
  }

  onCommitted ({ gone, returned, wasRace, needsExclusive = false, waitMs }: BatchResult, tookMs: number): void {
    this.#needsExclusive ||= needsExclusive
    if (waitMs > 0) this.#notBefore = this.#storage.env.now() + waitMs
    for (const [lane, finder] of this.#finders) {
      const keys = keysIn(lane, gone)
      if (keys.length > 0) finder.onClaimed(keys, wasRace, tookMs)
      for (const key of keysIn(lane, returned)) finder.onReturned(key)
    }
  }

  onRefused (place: string): void {
    for (const [lane, finder] of this.#finders) for (const key of keysIn(lane, [place])) finder.onRefused(key)
  }
}

function keysIn (lane: string, places: readonly string[]): string[] {
  if (lane === PLAIN) return places.filter(isPlain)
  const prefix = lanePrefix(lane)
  return places.filter(place => place.startsWith(prefix)).map(place => place.slice(prefix.length))
}
