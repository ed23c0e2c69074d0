import type { Replicator } from '../../index.ts'
import { optional, optionsOf } from '../base/options.ts'
import { duration, Table, tableName, toTtl } from './table.ts'

export interface RateLimitStoreOptions {
  /** The name of its sublevel. Limiters with the same name share their counts. Default: `rate-limit`. */
  name?: string | undefined
  /** The timeout of each transaction. A hit waits for two at most. Default: `writeTimeoutMs`. */
  timeoutMs?: number | undefined
}

const readOptions = optionsOf<RateLimitStoreOptions>()({ name: optional(tableName, 'rate-limit'), timeoutMs: duration })

export interface Hits {
  totalHits: number
  resetTime: Date
}

/** Hits of one key on this node that are counted together. */
interface Batch {
  size: number
  isSent: boolean
  readonly added: Promise<{ before: number, leftMs: number }>
}

/** A store for express-rate-limit. It counts in transactions, so no two hits in a window get the same count. */
export class RateLimitStore {
  readonly localKeys = false
  /** Tells express-rate-limit which stores share their counts. */
  readonly prefix: string
  readonly #table: Table
  /** The last batch of each key that has one under way. */
  readonly #batches = new Map<string, Batch>()
  #windowMs: number | undefined

  constructor (replicator: Replicator<any>, options: RateLimitStoreOptions = {}) {
    const { name, timeoutMs } = readOptions(options)
    this.#table = new Table(replicator, name, timeoutMs)
    this.#table.assertStrong('a limit would not hold across nodes')
    this.prefix = `!${name}!`
  }

  init ({ windowMs }: { windowMs: number }): void {
    this.#windowMs = duration(windowMs, 'windowMs')
  }

  async get (key: string): Promise<Hits | undefined> {
    const found = await this.#table.transaction(tx => this.#table.read(tx, key))
    return found && hitsOf(Number(found.value), found.leftMs)
  }

  /** The hits that arrive while a key is being written share its next transaction, so a flood costs few writes. */
  async increment (key: string): Promise<Hits> {
    let batch = this.#batches.get(key)
    if (batch === undefined || batch.isSent) {
      const next: Batch = {
        size: 0,
        isSent: false,
        added: Promise.allSettled([batch?.added]).then(() => {
          next.isSent = true
          return this.#add(key, next.size)
        }).finally(() => {
          if (this.#batches.get(key) === next) this.#batches.delete(key)
        })
      }
      this.#batches.set(key, batch = next)
    }
    const place = ++batch.size
    const { before, leftMs } = await batch.added
    return hitsOf(before + place, leftMs)
  }

  /** Never below 0, and starts no window. */
  async decrement (key: string): Promise<void> {
    const table = this.#table
    await table.transaction(async tx => {
      const count = Number((await table.read(tx, key))?.value ?? 0)
      if (count > 0) void tx.put(key, String(count - 1), { db: table.db, keepTtl: true })
    })
  }

  async resetKey (key: string): Promise<void> {
    await this.#table.transaction(tx => tx.del(key, { db: this.#table.db }))
  }

  async resetAll (): Promise<void> {
    await this.#table.db.clear()
  }

  /** The first hit starts the window. */
  async #add (key: string, hits: number): Promise<{ before: number, leftMs: number }> {
    const [table, windowMs] = [this.#table, this.#windowMs]
    if (windowMs === undefined) throw new TypeError("The store has no 'windowMs': pass it to rateLimit() first")
    return await table.transaction(async tx => {
      const found = await table.read(tx, key)
      const before = Number(found?.value ?? 0)
      void tx.put(key, String(before + hits), { db: table.db, ttlMs: toTtl(windowMs), keepTtl: found !== undefined })
      return { before, leftMs: found?.leftMs ?? windowMs }
    })
  }
}

function hitsOf (totalHits: number, leftMs: number): Hits {
  return { totalHits, resetTime: new Date(Date.now() + leftMs) }
}
