/**
 * This folder keeps recently read values and spans of keys in memory, below the gate. See `spec/read-cache.md`.
 *
 * Invariant: a valid item equals what the store has held ever since the item's version. So a write hides the items of
 * its keys before the store gets it, and no read adds an item that a write in flight may change.
 */
import { assertNoHoles } from '../../database/assert-no-holes.ts'
import { copyData } from '../../database/formats.ts'
import type { AttachableCache, CacheHost } from '../../database/intercept.ts'
import type { PointApi } from '../../database/point-reads.ts'
import type { Data, PrivateLevel, PrivateOptions } from '../../database/private-api.ts'
import type { CachedRanges, CacheWrite } from '../../database/store-cache.ts'
import type { CacheStats } from '../stats.ts'
import type { Changes, Item } from './item.ts'
import { HashFilter, hashOfBytes, hashOfId, idOf, isTooLong, KEYS_MAX } from './keys.ts'
import type { Turns } from './pacer.ts'
import { Pacer } from './pacer.ts'
import type { CachePool } from './pool.ts'
import { SpanLoader } from './span-loader.ts'
import { SpanReads } from './span-reads.ts'
import { SpanTable } from './span-table.ts'
import { CacheState } from './state.ts'
import type { CachedValue } from './values.ts'
import { ValueTable } from './values.ts'

const WRITTEN_FILTER_BITS = 2 ** 15

type Value = Data | undefined
type ReadOptions = PrivateOptions & { readonly fillCache?: unknown }

export class NodeReadCache implements AttachableCache {
  readonly ranges: CachedRanges
  readonly #db: PrivateLevel
  readonly #state: CacheState
  readonly #pool: CachePool
  readonly #pacer: Pacer
  readonly #values: ValueTable
  readonly #spans: SpanTable
  readonly #loader: SpanLoader
  /** The keys of the writes in flight. It is cleared whenever there are none. */
  readonly #written = new HashFilter(WRITTEN_FILTER_BITS)
  #hasBeenOn = false
  #writesInFlight = 0

  /** The store's `_getMany()` must read the state at its call, as that of LevelDB does. */
  constructor (db: PrivateLevel, pool: CachePool, turns: Turns) {
    this.#db = db
    this.#pool = pool
    const state = this.#state = new CacheState(db)
    const pacer = this.#pacer = new Pacer(turns)
    const values = this.#values = new ValueTable(pool)
    const spans = this.#spans = new SpanTable(pool)
    const loader = this.#loader = new SpanLoader(state, pool, spans)
    this.ranges = new SpanReads({ state, pacer, values, spans, loader })
  }

  /** The counts outlast a closed store, since a counter in the metrics must never fall. */
  get stats (): CacheStats | null {
    if (!this.#hasBeenOn) return null
    const bytes = this.#values.bytes + this.#spans.bytes
    const bytesMax = this.#state.isOn ? this.#pool.bytesMax : 0
    return { bytes, bytesMax, hits: this.#state.hits, misses: this.#state.misses }
  }

  attach (host: CacheHost, stored: PointApi): PointApi {
    this.#state.host = host
    return {
      ...stored,
      _get: (key, options) => this.#get(stored, key, options),
      _getMany: (keys, options) => this.#getMany(stored, keys, options)
    }
  }

  reset (isOn: boolean): void {
    this.#values.clear()
    this.#loader.reset()
    this.#state.version++
    this.#state.isOn = isOn
    this.#hasBeenOn ||= isOn
  }

  onSnapshot (snapshot: object): void {
    this.#state.snapshotVersions.set(snapshot, this.#state.version)
  }

  // Writes.

  beginWrite (): CacheWrite {
    const changes: Changes = []
    this.#writesInFlight++
    return {
      add: (key, value) => {
        const hash = hashOfBytes(key)
        this.#written.add(hash)
        this.#values.onWrite(changes, hash, key, value)
        this.#loader.onWrite(changes, key, value)
      },
      end: isWritten => { this.#endWrite(changes, isWritten) }
    }
  }

  #endWrite (changes: Changes, isWritten: boolean): void {
    this.#state.version++
    if (--this.#writesInFlight === 0) this.#written.clear()
    this.#loader.endWrite(changes)
    for (const item of changes) {
      item.awaits = null
      item.since = this.#state.version
      if (!isWritten) item.table.drop(item)
    }
  }

  // Point reads.

  #get (stored: PointApi, key: Data, options: ReadOptions): Promise<Value> {
    const version = this.#state.versionOf(options.snapshot)
    if (version === undefined || isTooLong(key)) return stored._get.call(this.#db, key, options)
    const id = idOf(key)
    const hash = hashOfId(id)
    const found = this.#values.find(id, hash)
    if (this.#isHit(found, version)) return this.#pacer.resolve(found.read(options.valueEncoding))
    // An item costs a quarter of a read, which gets of random keys in a large store would not earn back.
    const isAdmitted = found === undefined && this.#admits(hash, version, options, this.#pool.isNearlyEmpty)
    if (!isAdmitted) return stored._get.call(this.#db, key, options)
    const item = this.#values.reserve(id, hash, version)
    // LevelDB reads the key's memory later. A caller that reuses it must not get another key's value cached.
    return stored._get.call(this.#db, copyData(key), options).then(value => {
      this.#values.fill(item, value)
      return value
    }, (error: unknown) => {
      this.#values.drop(item)
      throw error
    })
  }

  #getMany (stored: PointApi, keys: Data[], options: ReadOptions): Promise<Value[]> {
    const version = this.#state.versionOf(options.snapshot)
    if (version === undefined || keys.length > KEYS_MAX || keys.some(isTooLong)) {
      return stored._getMany.call(this.#db, keys, options)
    }
    const misses: Array<{ at: number, item: CachedValue | null }> = []
    const values = keys.map((key, at): Value => {
      const id = idOf(key)
      const hash = hashOfId(id)
      const found = this.#values.find(id, hash)
      if (this.#isHit(found, version)) return found.read(options.valueEncoding)
      const isAdmitted = found === undefined && this.#admits(hash, version, options, !this.#pool.isFull)
      misses.push({ at, item: isAdmitted ? this.#values.reserve(id, hash, version) : null })
      return undefined
    })
    if (misses.length === 0) return this.#pacer.resolve(values)

    // The store takes its snapshot within this call, so the hits and the misses show one state.
    const reading = stored._getMany.call(this.#db, misses.map(({ at }) => keys[at] as Data), options)
    return reading.then(assertNoHoles).then(loaded => {
      misses.forEach(({ at, item }, i) => {
        values[at] = loaded[i]
        if (item !== null) this.#values.fill(item, loaded[i])
      })
      return values
    }, (error: unknown) => {
      for (const { item } of misses) if (item !== null) this.#values.drop(item)
      throw error
    })
  }

  /** Decides whether the item answers a read of this version, and counts the read. */
  #isHit<Found extends Item> (item: Found | undefined, version: number): item is Found {
    if (item === undefined || !item.isValidAt(version)) {
      this.#state.misses++
      return false
    }
    item.isUsed = true
    this.#state.hits++
    return true
  }

  /** Whether to keep the value that a read has missed. Without `hasRoom`, only a repeated miss counts. */
  #admits (hash: number, version: number, { snapshot, fillCache }: ReadOptions, hasRoom: boolean): boolean {
    if (fillCache === false || version !== this.#state.version) return false
    if (this.#written.mayHave(hash)) return false
    // Transactions read many keys only once, such as that of each new row.
    return (snapshot == null && hasRoom) || this.#pool.isRepeatedMiss(hash)
  }
}
