import { assert } from './errors.ts'
import { mergeWatcher } from './merge-watcher.ts'
import type { Meter } from './meter.ts'
import { currentMeter, withMeters } from './meter.ts'

/** The result with which `together()` asks to run a call alone. */
export const ALONE = Symbol('alone')

export interface BatchPolicy<Item, Result> {
  /** Calls `flush` to close the batch. Requests from sockets share a batch only if this waits for the next turn. */
  schedule (flush: () => void): void
  /** The largest total size of a batch. A larger call runs alone. */
  readonly sizeMax: number
  /** Default: 1. */
  sizeOf? (item: Item): number
  /** Runs two or more calls, and resolves with a result for each. It must reject only if none has taken effect. */
  together (items: readonly Item[]): Promise<ReadonlyArray<Result | Promise<Result> | typeof ALONE>>
  alone (item: Item): Promise<Result>
}

interface Batch<Item, Result> {
  readonly items: Item[]
  /** The meters of those calls that are traced. */
  readonly meters: Meter[]
  size: number
  /** Null if each call runs alone. */
  readonly results: Promise<Awaited<ReturnType<BatchPolicy<Item, Result>['together']>> | null>
}

/**
 * Collects calls, runs them together, and runs each alone if that fails. So calls share a cost, and each gets its own
 * error. The risk is that one bad call makes all of its batch run twice.
 */
export class Batcher<Item, Result> {
  readonly #policy: BatchPolicy<Item, Result>
  #open: Batch<Item, Result> | null = null

  constructor (policy: BatchPolicy<Item, Result>) {
    this.#policy = policy
  }

  /** `alone()` runs in the async context of this call. */
  add (item: Item): Promise<Result> {
    const policy = this.#policy
    const size = policy.sizeOf?.(item) ?? 1
    if (this.#open === null || this.#open.size + size > policy.sizeMax) this.#open = this.#newBatch()
    const { items } = this.#open
    const index = items.push(item) - 1
    this.#open.size += size
    const meter = currentMeter()
    if (meter !== undefined) this.#open.meters.push(meter)
    return this.#open.results.then(results => {
      if (results !== null && results[index] !== ALONE) return results[index] as Result
      const alone = policy.alone(item)
      if (items.length > 1) alone.catch(error => { mergeWatcher()?.onFailed(error, items) })
      return alone
    })
  }

  #newBatch (): Batch<Item, Result> {
    const items: Item[] = []
    const meters: Meter[] = []
    const results: Batch<Item, Result>['results'] = new Promise(resolve => {
      this.#policy.schedule(() => {
        if (this.#open?.items === items) this.#open = null
        if (items.length === 1) return resolve(null)
        withMeters(meters, () => this.#policy.together(items)).then(resolve, error => {
          mergeWatcher()?.onDropped(error, [items])
          resolve(null)
        })
      })
    })
    return { items, meters, size: 0, results }
  }
}

/** The keys of several reads in one list. `flat()` is several times slower. */
export function joined<Key> (lists: ReadonlyArray<readonly Key[]>): Key[] {
  return ([] as Key[]).concat(...lists)
}

/** Cuts the values of a joined read into those of each call. */
export function splitLike<Value> (lists: ReadonlyArray<readonly unknown[]>, values: readonly Value[]): Value[][] {
  let end = 0
  const parts = lists.map(({ length }) => {
    end += length
    return values.slice(end - length, end)
  })
  assert(end === values.length, 'a joined read has one value for each key')
  return parts
}
