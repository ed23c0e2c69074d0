/**
 * The snapshots of a term. Some programs never close their iterators, so an idle iterator costs the supervisor only a
 * reference to a snapshot, and all that begin between two writes share one.
 */
import { getHeapStatistics } from 'node:v8'
import type { AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../base/any-level.ts'
import type { Group } from '../core/model/entry.ts'
import { STORE_ONLY } from '../database/unapplied.ts'
import type { ByteRange } from '../store/keys.ts'
import { rangeFilter } from '../store/keys.ts'
import { operationsOf } from '../wire/operations.ts'

/**
 * The estimated memory of a reference, of a snapshot, and of each unapplied write and operation that it retains. A
 * small write retains a whole slab of the buffer pool.
 */
const BYTES = { reference: 64, snapshot: 4000, write: 10_000, operation: 400 }
const BYTES_MAX = Math.min(getHeapStatistics().heap_size_limit / 4, 2 ** 30)
/** A snapshot leaves out at most this many unapplied operations, since each later range is compared with them. */
const OMITTED_MAX = 200

/** The state that a snapshot would have now. */
export interface VisibleLog {
  readonly position: number
  /** The writes that the store lacks, which a snapshot therefore keeps in memory. */
  readonly unapplied: readonly Group[]
  /** Whether it would hide expired keys. Those change without a write, so no other snapshot can stand for it. */
  readonly hidesKeys?: boolean
}

export interface SharedSnapshot {
  readonly position: number
  snapshot: AbstractSnapshot
  bytes: number
  /** The program's snapshots and iterators, and the running reads. */
  holders: number
  readers: number
}

export class Snapshots {
  readonly #db: AnyLevel
  readonly #node: { readonly visibleLog: VisibleLog }
  readonly #bytesMax: number
  #newest: SharedSnapshot | undefined
  /** The keys of the unapplied writes that the newest snapshot has left out. */
  #omitted: Uint8Array[] = []
  #bytes = 0

  constructor (db: AnyLevel, node: { readonly visibleLog: VisibleLog }, bytesMax = BYTES_MAX) {
    this.#db = db
    this.#node = node
    this.#bytesMax = bytesMax
  }

  /**
   * Takes a reference to a snapshot, by default to one of the present, which is then valid only within `range`. Throws
   * if the snapshots use too much memory.
   */
  hold (given?: SharedSnapshot, range?: ByteRange): SharedSnapshot {
    if (this.#bytes > this.#bytesMax) {
      throw new Error(
        `Its open iterators and snapshots take ${Math.round(this.#bytes / 2 ** 20)} MiB of the supervisor's memory. ` +
          'The program has to close them'
      )
    }
    const shared = given ?? this.#present(range)
    shared.holders++
    this.#bytes += BYTES.reference
    return shared
  }

  async release (shared: SharedSnapshot): Promise<void> {
    this.#bytes -= BYTES.reference
    if (--shared.holders > 0) return
    this.#bytes -= shared.bytes
    if (this.#newest === shared) this.#newest = undefined
    await shared.snapshot.close()
  }

  /** Keeps the snapshot open until `read` has settled, even if the program closes it meanwhile. */
  async read<Result> (
    given: SharedSnapshot | undefined, read: (snapshot: AbstractSnapshot) => Promise<Result>
  ): Promise<Result> {
    const shared = this.hold(given)
    shared.readers++
    try {
      return await read(shared.snapshot)
    } finally {
      shared.readers--
      await this.release(shared)
    }
  }

  /** Replaces the newest snapshot by an equal one that retains no writes, if the store has applied those by now. */
  beforeWrite (): void {
    const shared = this.#newest
    if (shared === undefined || shared.bytes === BYTES.snapshot || shared.readers > 0) return
    const { position, unapplied, hidesKeys = false } = this.#node.visibleLog
    if (position !== shared.position || unapplied.length > 0 || hidesKeys) return
    void shared.snapshot.close()
    shared.snapshot = this.#db.snapshot()
    this.#bytes -= shared.bytes - BYTES.snapshot
    shared.bytes = BYTES.snapshot
  }

  #present (range: ByteRange | undefined): SharedSnapshot {
    const { position, unapplied, hidesKeys = false } = this.#node.visibleLog
    if (hidesKeys) this.#newest = undefined
    const isRead = range === undefined ? () => true : rangeFilter(range)
    if (this.#newest?.position === position && !this.#omitted.some(isRead)) return this.#newest
    const bodies = unapplied
      .flatMap(({ entries }) => entries.flatMap(entry => entry.kind === 'write' ? [entry.body] : []))
    const keys = bodies.flatMap(body => Array.from(operationsOf(body), ({ key }) => key))
    const omits = keys.length > 0 && keys.length <= OMITTED_MAX && !keys.some(isRead)
    let bytes = BYTES.snapshot
    if (!omits) {
      for (const { length } of bodies) bytes += BYTES.write + length
      // The snapshot also has each key as text.
      for (const { length } of keys) bytes += BYTES.operation + 2 * length
    }
    const snapshot = this.#db.snapshot(omits ? { [STORE_ONLY]: true } : undefined)
    const shared = { position, snapshot, bytes, holders: 0, readers: 0 }
    if (!hidesKeys) this.#newest = shared
    this.#omitted = omits ? keys : []
    this.#bytes += bytes
    return shared
  }
}
