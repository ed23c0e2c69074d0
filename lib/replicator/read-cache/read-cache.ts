/**
 * This folder keeps recently read values and short ranges in memory, below the gate. See `spec/read-cache.md`.
 *
 * Invariant: a valid item equals what the store has held ever since the item's version. So a write hides the items of
 * its keys before the store gets it, and no read adds an item that a write in flight may change.
 */
import type { AnyLevel } from '../../base/any-level.ts'
import type { TextEntry } from '../../base/bounded-reads.ts'
import { toBytes } from '../../base/text.ts'
import { assertNoHoles } from '../../database/assert-no-holes.ts'
import { copyData } from '../../database/formats.ts'
import type { AttachableCache, CacheHost } from '../../database/intercept.ts'
import type { PointApi } from '../../database/point-reads.ts'
import type { Data, PrivateLevel, PrivateOptions } from '../../database/private-api.ts'
import type { CachedRows, CacheWrite, RangeQuery, ReadAll, RowQuery } from '../../database/store-cache.ts'
import type { ByteRange } from '../../store/keys.ts'
import type { CacheStats } from '../stats.ts'
import { checked } from './checked-iterator.ts'
import type { Changes, Item } from './item.ts'
import { Joins, rowKeysOf } from './joins.ts'
import { HashFilter, hashOfBytes, hashOfId, idOf, keyOfId, KEY_LENGTH_MAX } from './keys.ts'
import type { Turns } from './pacer.ts'
import { Pacer } from './pacer.ts'
import type { CachePool } from './pool.ts'
import { RangeTable } from './ranges.ts'
import type { CachedValue } from './values.ts'
import { ValueTable } from './values.ts'

/** A read of more keys or entries is bulk work, which bypasses the cache. */
const KEYS_MAX = 1024
const ENTRIES_MAX = 128
const WRITTEN_FILTER_BITS = 2 ** 15
const TEXT = { keyEncoding: 'utf8', valueEncoding: 'utf8' } as const

type Value = Data | undefined
type ReadOptions = PrivateOptions & { readonly fillCache?: unknown }

export class NodeReadCache implements AttachableCache {
  readonly #db: PrivateLevel
  readonly #pool: CachePool
  readonly #pacer: Pacer
  readonly #values: ValueTable
  readonly #ranges: RangeTable
  readonly #joins: Joins
  /** The keys of the writes in flight. It is cleared whenever there are none. */
  readonly #written = new HashFilter(WRITTEN_FILTER_BITS)
  readonly #snapshotVersions = new WeakMap<object, number>()
  #host: CacheHost | null = null
  #isOn = false
  #hasBeenOn = false
  /** Rises whenever a write ends, and at each reset. */
  #version = 0
  #writesInFlight = 0
  #hits = 0
  #misses = 0

  /** The store's `_getMany()` must read the state at its call, as that of LevelDB does. */
  constructor (db: PrivateLevel, pool: CachePool, turns: Turns) {
    this.#db = db
    this.#pool = pool
    this.#pacer = new Pacer(turns)
    this.#values = new ValueTable(pool)
    this.#ranges = new RangeTable(pool)
    this.#joins = new Joins(this.#values)
  }

  /** The counts outlast a closed store, since a counter in the metrics must never fall. */
  get stats (): CacheStats | null {
    if (!this.#hasBeenOn) return null
    const bytes = this.#values.bytes + this.#ranges.bytes
    const bytesMax = this.#isOn ? this.#pool.bytesMax : 0
    return { bytes, bytesMax, hits: this.#hits, misses: this.#misses }
  }

  attach (host: CacheHost, stored: PointApi): PointApi {
    this.#host = host
    return {
      ...stored,
      _get: (key, options) => this.#get(stored, key, options),
      _getMany: (keys, options) => this.#getMany(stored, keys, options)
    }
  }

  reset (isOn: boolean): void {
    this.#values.clear()
    this.#ranges.clear()
    this.#version++
    this.#isOn = isOn
    this.#hasBeenOn ||= isOn
  }

  onSnapshot (snapshot: object): void {
    this.#snapshotVersions.set(snapshot, this.#version)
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
        this.#ranges.onWrite(changes, key, value)
      },
      end: isWritten => { this.#endWrite(changes, isWritten) }
    }
  }

  #endWrite (changes: Changes, isWritten: boolean): void {
    this.#version++
    if (--this.#writesInFlight === 0) this.#written.clear()
    for (const item of changes) {
      item.awaits = null
      item.since = this.#version
      if (!isWritten) item.table.drop(item)
    }
  }

  // Point reads.

  #get (stored: PointApi, key: Data, options: ReadOptions): Promise<Value> {
    const version = this.#versionOf(options)
    if (version === undefined || key.length > KEY_LENGTH_MAX) return stored._get.call(this.#db, key, options)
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
    const version = this.#versionOf(options)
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

  /** The version of the store that a read sees; undefined if the read must bypass the cache. */
  #versionOf ({ snapshot }: ReadOptions): number | undefined {
    if (!this.#isOn) return undefined
    return snapshot == null ? this.#version : this.#snapshotVersions.get(snapshot)
  }

  /** Decides whether the item answers a read of this version, and counts the read. */
  #isHit<Found extends Item> (item: Found | undefined, version: number): item is Found {
    if (item === undefined || item.awaits !== null || item.since > version) {
      this.#misses++
      return false
    }
    item.isUsed = true
    this.#hits++
    return true
  }

  /** Whether to keep the value that a read has missed. Without `hasRoom`, only a repeated miss counts. */
  #admits (hash: number, version: number, { snapshot, fillCache }: ReadOptions, hasRoom: boolean): boolean {
    if (fillCache === false || version !== this.#version) return false
    if (this.#written.mayHave(hash)) return false
    // Transactions read many keys only once, such as that of each new row.
    return (snapshot == null && hasRoom) || this.#pool.isRepeatedMiss(hash)
  }

  // Ranges.

  async readRange (
    query: RangeQuery, readAll: ReadAll = iterator => iterator.all()
  ): Promise<readonly TextEntry[] | undefined> {
    const { gte, lt, reverse, limit } = query
    if (limit < 1 || limit > ENTRIES_MAX || isTooLong(gte) || isTooLong(lt) || !this.#servesRanges) return undefined
    const ids = { gte: idOf(gte), lt: idOf(lt), reverse, limit }
    if (ids.gte >= ids.lt) return undefined
    const { gate, expired } = this.#host as CacheHost
    const wait = gate.passes ? null : gate.waitForRange(boundsOf(query))
    if (wait !== null) await wait
    if (!this.#servesRanges || expired?.cutoffOf(null) != null) return undefined

    const found = this.#ranges.find(ids)
    if (this.#isHit(found, this.#version)) {
      found.unreadWrites = 0
      return await this.#pacer.resolve(found.entries)
    }
    // A write in flight may have announced a key of this range already.
    const item = found === undefined && this.#writesInFlight === 0 ? this.#ranges.reserve(ids, this.#version) : null
    try {
      const entries = await readAll(checked(this.#iterate(query)))
      if (item !== null) this.#ranges.fill(item, entries)
      return entries
    } catch (error) {
      if (item !== null) this.#ranges.drop(item)
      throw error
    }
  }

  async readRows (query: RowQuery): Promise<CachedRows | undefined> {
    const entries = await this.readRange(query)
    if (entries === undefined) return undefined
    const { gate, expired } = this.#host as CacheHost
    const mayJoin = this.#servesRanges && expired?.cutoffOf(null) == null
    const join = mayJoin ? this.#joins.find(entries, query, this.#version) : null
    if (join !== null) {
      const wait = gate.passes ? null : gate.waitForKeys(join.items.map(({ id }) => keyOfId(id)))
      if (wait === null) return { entries, values: this.#textsOf(join.items), memo: join.memo }
      await wait
    }
    const values = await (this.#db as unknown as AnyLevel).getMany<string, string>(rowKeysOf(entries, query), TEXT)
    return { entries, values, memo: { isChecked: false } }
  }

  #textsOf (items: readonly CachedValue[]): Array<string | undefined> {
    this.#hits += items.length
    return items.map(item => {
      item.isUsed = true
      return item.read('utf8') as string | undefined
    })
  }

  /** A range read bypasses the database's methods, which it must not do once the program has patched them. */
  get #servesRanges (): boolean {
    return this.#isOn && this.#db.status === 'open' && (this.#host as CacheHost).hasPlainReads()
  }

  #iterate (query: RangeQuery): Parameters<ReadAll>[0] {
    const { store } = this.#host as CacheHost
    const options = { reverse: query.reverse, limit: query.limit, ...TEXT }
    return store.iterate(boundsOf(query), options) as Parameters<ReadAll>[0]
  }
}

function isTooLong (key: Data): boolean {
  return key.length > KEY_LENGTH_MAX
}

function boundsOf ({ gte, lt }: RangeQuery): ByteRange {
  return { gte: toBytes(gte), lt: toBytes(lt) }
}
