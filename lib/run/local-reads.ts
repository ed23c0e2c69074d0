import type { AnyLevel } from '../base/any-level.ts'
import type { Currency } from '../replicator/kernel/currency.ts'
import { catalogKeys } from './catalog.ts'
import type { Bounds } from './iterator.ts'
import { Cursors } from './iterator.ts'
import { ReadLease } from './read-lease.ts'
import type { VisibleLog } from './snapshots.ts'
import { Snapshots } from './snapshots.ts'

/** A call that takes longer has waited for the disk. */
const CACHED_MS = { first: 0.25, further: 0.03 }
/** After such a wait, gets use the thread pool for this many times as long, so a cold disk hardly blocks the node. */
const SLOW_FACTOR = 20
/** A garbage collection looks like such a wait, so the waits count only once they add up to this. */
const TOLERATED_MS = 10
/** The synchronous reads of one call end at this size. */
const CACHED_BYTES = 2 ** 20

interface NodeState {
  readonly hasLease: boolean
  readonly visibleLog: VisibleLog
}

/** Reads that bypass the waits of the node's consistent reads, and so check themselves that they are current. */
export class LocalReads {
  readonly snapshots: Snapshots
  readonly cursors: Cursors
  readonly lease: ReadLease
  readonly #db: AnyLevel
  readonly #node: NodeState
  readonly #currency: Pick<Currency, 'isCurrent' | 'lease'>
  #slowUntil = 0

  constructor (db: AnyLevel, node: NodeState, currency: Pick<Currency, 'isCurrent' | 'lease'>) {
    this.snapshots = new Snapshots(db, node)
    this.cursors = new Cursors(db)
    this.lease = new ReadLease(currency)
    this.#currency = currency
    this.#db = db
    this.#node = node
  }

  /**
   * Returns the values of the first keys, for as long as they are current, cached and small. The program has already
   * waited for the socket, so these are not also handed to another thread. This takes no snapshot, on which `getSync()`
   * can fail where `get()` waits: see "Split keys" in spec/leveldb.md.
   */
  getCached (keys: readonly Buffer[]): Array<Buffer | undefined> {
    const values: Array<Buffer | undefined> = []
    const began = performance.now()
    if (began < this.#slowUntil || !this.#currency.isCurrent(keys)) return values
    let due = began + CACHED_MS.first
    for (let bytes = 0; values.length < keys.length && bytes < CACHED_BYTES; due += CACHED_MS.further) {
      const value = this.#db.getSync(keys[values.length])
      values.push(value)
      bytes += value?.length ?? 0
      const now = performance.now()
      if (now <= due) continue
      this.#slowUntil = Math.max(this.#slowUntil, now - SLOW_FACTOR * TOLERATED_MS) + SLOW_FACTOR * (now - due)
      if (now < this.#slowUntil) break
      due = now
    }
    return values
  }

  /**
   * Undefined if a snapshot would have every acknowledged write of these keys, such as an operator's. Otherwise waits
   * for them, by a consistent read.
   */
  untilVisible (keys: Buffer[] | Bounds['options']): Promise<unknown> | undefined {
    if (this.#currency.isCurrent(keys)) return undefined
    return Array.isArray(keys) ? this.#db.hasMany(keys) : this.#db.keys({ ...keys, limit: 1 }).all()
  }

  /** Waits as a consistent read does, so that a machine which was cut off serves nothing from a snapshot. */
  async untilCurrent (): Promise<void> {
    if (!this.#node.hasLease) await this.#db.has(catalogKeys.id)
  }
}
