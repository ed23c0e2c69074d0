import type { AdapterTable } from './table.ts'
import { toTtl } from './table.ts'

export interface Count {
  readonly hits: number
  /** The time until the window ends. */
  readonly leftMs: number
}

export interface Window {
  /** The length of the window that the first hit starts. */
  readonly windowMs: number
  /** The length of the window that a hit with this count starts anew; undefined if it leaves the window as it is. */
  readonly restartMs?: (hits: number) => number | undefined
}

/** Hits of one key on this node that are counted together. */
interface Batch {
  size: number
  isSent: boolean
  readonly added: Promise<Count>
}

/** The counters of a rate limiter. They change in transactions, so no two hits in a window get the same count. */
export class HitCounters {
  readonly #table: AdapterTable
  /** The last batch of each key that has one under way. */
  readonly #batches = new Map<string, Batch>()

  constructor (table: AdapterTable) {
    table.assertStrong('a limit would not hold across nodes')
    this.#table = table
  }

  async get (key: string): Promise<Count | undefined> {
    const found = await this.#table.transaction(tx => this.#table.read(tx, key))
    return found && { hits: Number(found.value), leftMs: found.leftMs }
  }

  /** The hits that arrive while a key is being written share its next transaction, so a flood costs few writes. */
  async increment (key: string, window: Window): Promise<Count> {
    // Before it joins a batch, which may wait for one that began before the outage.
    this.#table.availability.assertReady()
    let batch = this.#batches.get(key)
    if (batch === undefined || batch.isSent) {
      const next: Batch = {
        size: 0,
        isSent: false,
        added: Promise.allSettled([batch?.added]).then(() => {
          next.isSent = true
          return this.#add(key, next.size, window)
        }).finally(() => {
          if (this.#batches.get(key) === next) this.#batches.delete(key)
        })
      }
      this.#batches.set(key, batch = next)
    }
    const place = ++batch.size
    const before = await batch.added
    const hits = before.hits + place
    return { hits, leftMs: window.restartMs?.(hits) ?? before.leftMs }
  }

  /** Never goes below 0, and starts no window. */
  async decrement (key: string): Promise<Count | undefined> {
    const table = this.#table
    return await table.write(async tx => {
      const found = await table.read(tx, key)
      if (found === undefined) return
      const hits = Number(found.value)
      if (hits > 0) void tx.put(key, String(hits - 1), { db: table.db, keepTtl: true })
      return { hits: Math.max(hits - 1, 0), leftMs: found.leftMs }
    })
  }

  /** Resolves with the count before these hits, and the time that is left of their window. */
  async #add (key: string, added: number, window: Window): Promise<Count> {
    const table = this.#table
    return await table.write(async tx => {
      const found = await table.read(tx, key)
      const hits = Number(found?.value ?? 0)
      const restartMs = window.restartMs?.(hits + added)
      const keepTtl = found !== undefined && restartMs === undefined
      void tx.put(key, String(hits + added), { db: table.db, ttlMs: toTtl(restartMs ?? window.windowMs), keepTtl })
      return { hits, leftMs: found?.leftMs ?? window.windowMs }
    })
  }
}
