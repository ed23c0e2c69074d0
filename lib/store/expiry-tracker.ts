import type { Group } from '../core/model/entry.ts'
import type { HashTable } from '../core/model/hash-table.ts'
import { hashKey, Operations } from '../core/model/operations.ts'
import { WireError } from '../wire/bytes.ts'
import type { Lifetime, Operation } from '../wire/operations.ts'
import { isOneKey } from './keys.ts'
import type { Expiry } from './layout.ts'
import {
  decodeExpiry,
  encodeExpiry,
  encodeMark,
  expiryEnd,
  expiryKey,
  expiryStart,
  isExpiryKey,
  parseExpiryIndexKey,
  expiryIndexKey,
  expiryIndexRange,
  userKeyOf
} from './layout.ts'
import type { Store } from './store.ts'

const FILTER_BITS = 23
const REBUILD_ADDS_MIN = 2 ** 17
/** Caps the key bytes that one search returns, and so that the coordinator deletes at a time. */
const FOUND_BYTES_MAX = 2 ** 23
/** The most keys whose previous expiry one apply looks up. Other stale index entries stay until they are due. */
const REPLACED_MAX = 1000

/**
 * Holds the sweep schedule, and a Bloom filter of the keys with a TTL or an owner. Only writes to those keys must
 * delete an expiry record. With a million keys, the false positive rate is one in nine.
 */
export class ExpiryTracker {
  /** The Bloom filter; null until a key is added. */
  #bits: Int32Array | null = null
  /** The filter that `rebuild()` is filling. */
  #nextBits: Int32Array | null = null
  #keysAtBuild = 0
  #addsSinceBuild = 0
  /** False while the store may hold such keys that the filter lacks. */
  #hasAllKeys = true
  /** Counts the calls of `invalidate()`. */
  #generation = 0
  /** The log age by which the next sweep must begin. Storing a key with an earlier deadline lowers it. */
  nextSweepAge = Infinity
  /** The earliest deadline in the apply in flight, which a sweep cannot see yet. */
  #pendingDeadline = Infinity
  /** Whether the store may hold ephemeral keys whose owner has ended. */
  needsOwnerSweep = false
  /** Lets a sweep notice that `needsOwnerSweep` was set again while it ran. */
  ownerSweepRequests = 0
  #hasPendingOwnerEnd = false
  /** All writes made before this log age are in the store. */
  appliedAge = 0
  applyCount = 0
  /**
   * Sweeps begin at the log age `to`, because skipping deleted index entries is slow. The object is replaced whenever
   * earlier entries may have appeared.
   */
  swept = { to: 0 }

  get hasAllKeys (): boolean { return this.#hasAllKeys }

  /** Whether any key may expire. If not, writes skip the expiry records. */
  get mayHaveKeys (): boolean {
    return this.#bits !== null || !this.#hasAllKeys
  }

  /** Requests a sweep of ephemeral keys once the current apply is stored. */
  onOwnerEnded (): void {
    this.#hasPendingOwnerEnd = this.mayHaveKeys
  }

  onStored (age: number): void {
    this.applyCount++
    this.appliedAge = age
    this.nextSweepAge = Math.min(this.nextSweepAge, this.#pendingDeadline)
    this.#pendingDeadline = Infinity
    if (!this.#hasPendingOwnerEnd) return
    this.#hasPendingOwnerEnd = false
    this.ownerSweepRequests++
    this.needsOwnerSweep = true
    this.nextSweepAge = 0
  }

  /** Marks the filter as incomplete until `load()` has run. */
  invalidate (): void {
    this.#hasAllKeys = false
    // A `load()` in progress may miss keys.
    this.#generation++
    this.swept = { to: 0 }
    this.appliedAge = 0
  }

  /** Adds the keys whose expiry records a repair will write. Returns whether there are any. */
  addRepaired (operations: readonly Operation[]): boolean {
    const records = operations.filter(({ type, key }) => type === 'put' && isExpiryKey(key))
    for (const { key } of records) this.#add(userKeyOf(key))
    return records.length > 0
  }

  /** Restarts the sweep, because index entries were added outside the log and may be due. */
  onIndexed (): void {
    this.swept = { to: 0 }
    this.ownerSweepRequests++
    this.needsOwnerSweep = true
    this.nextSweepAge = 0
  }

  /** Adds the stored expiring keys to the filter. Writes may continue meanwhile. */
  async load (store: Store, isStopping: () => boolean): Promise<void> {
    this.invalidate()
    const generation = this.#generation
    for await (const chunk of store.keys({ gte: expiryStart, lt: expiryEnd })) {
      if (isStopping()) return
      for (const key of chunk) this.#add(userKeyOf(key))
    }
    if (generation === this.#generation) this.#hasAllKeys = true
    this.#keysAtBuild += this.#addsSinceBuild
    this.#addsSinceBuild = 0
  }

  /** Whether most keys in the filter may have been deleted. */
  get needsRebuild (): boolean {
    return this.#addsSinceBuild > REBUILD_ADDS_MIN && this.#addsSinceBuild > this.#keysAtBuild && this.#hasAllKeys &&
      this.#nextBits === null
  }

  /** Rebuilds the filter from the store. No apply may be in flight when this begins. */
  async rebuild (store: Store, isStopping: () => boolean): Promise<void> {
    const generation = this.#generation
    const fresh = this.#nextBits = new Int32Array(2 ** (FILTER_BITS - 5))
    let found = 0
    try {
      for await (const chunk of store.keys({ gte: expiryStart, lt: expiryEnd })) {
        if (isStopping()) return
        for (const key of chunk) addTo(fresh, userKeyOf(key))
        found += chunk.length
      }
      // A snapshot transfer may have added keys that this scan missed.
      if (generation !== this.#generation) return
      this.#bits = fresh
      this.#keysAtBuild = found
      this.#addsSinceBuild = 0
    } finally {
      this.#nextBits = null
    }
  }

  /**
   * Returns the changes to expiry records that accompany `operation`, at the log age `age`. `expiries` holds those set
   * earlier in the batch, by key hash. A collision may leave a stale index entry until it is due, but loses no valid
   * one, since this operation replaces its key's expiry.
   */
  track (operation: Operation, origin: number, age: number, expiries: HashTable): Operation[] {
    const { key } = operation
    const hash = hashKey(key)
    const before = expiries.get(hash)
    const replaced: Operation[] = before === 0 ? [] : [{ type: 'del', key: expiryIndexKey(unpackExpiry(before), key) }]
    if (operation.type === 'put' && operation.lasts !== undefined) {
      this.#add(key)
      const going = expiryFor(operation.lasts, origin, age)
      if (going.by === 'time') this.#pendingDeadline = Math.min(this.#pendingDeadline, going.at)
      expiries.set(hash, packExpiry(going))
      return [...replaced, ...expiryOperations(key, going)]
    }
    return this.mayHave(hash) ? [...replaced, { type: 'del', key: expiryKey(key) }] : replaced
  }

  /** Whether the key with this hash may have an expiry record. */
  mayHave (hash: number): boolean { return !this.#hasAllKeys || this.#hasHash(hash) }

  /**
   * Returns deletions for the current expiry index entries of the keys that these groups write. Otherwise each renewal
   * of a key would leave a stale entry.
   */
  async replaced (store: Store, groups: readonly Group[]): Promise<Operation[]> {
    const keys = [...this.#mayExpire(groups)]
    if (keys.length === 0) return []
    const records = await store.getMany(keys.map(expiryKey))
    return keys.flatMap((key, i): Operation[] => {
      const record = records[i]
      const going = record === undefined ? null : tryDecodeExpiry(record)
      return going === null ? [] : [{ type: 'del', key: expiryIndexKey(going, key) }]
    })
  }

  /** Yields the keys in these groups that match the filter. */
  * #mayExpire (groups: readonly Group[]): Generator<Uint8Array> {
    let left = this.#bits === null ? 0 : REPLACED_MAX
    for (const { entries } of groups) {
      for (const entry of entries) {
        if (entry.kind !== 'write') continue
        const operations = new Operations(entry.body)
        while (left > 0 && operations.next()) {
          if (!this.#hasHash(operations.keyHash)) continue
          yield operations.key
          left--
        }
      }
    }
  }

  #add (key: Uint8Array): void {
    this.#addsSinceBuild++
    addTo(this.#bits ??= new Int32Array(2 ** (FILTER_BITS - 5)), key)
    if (this.#nextBits !== null) addTo(this.#nextBits, key)
  }

  #hasHash (hash: number): boolean {
    if (this.#bits === null) return false
    const bit = hash >>> (32 - FILTER_BITS)
    return ((this.#bits[bit >>> 5] as number) & (1 << bit)) !== 0
  }
}

function addTo (bits: Int32Array, key: Uint8Array): void {
  const bit = hashKey(key) >>> (32 - FILTER_BITS)
  bits[bit >>> 5] = (bits[bit >>> 5] as number) | (1 << bit)
}

/** Encodes an expiry as a nonzero number: positive for a deadline, negative for an owner. */
function packExpiry ({ by, at }: Expiry): number {
  return by === 'time' ? at + 1 : -at - 1
}

function unpackExpiry (end: number): Expiry {
  return { by: end > 0 ? 'time' : 'owner', at: Math.abs(end) - 1 }
}

/** Computes the expiry of a key that `origin` wrote at the log age `age`. */
export function expiryFor (lasts: Lifetime, origin: number, age: number): Expiry {
  return lasts === 'owned' ? { by: 'owner', at: origin } : { by: 'time', at: age + lasts }
}

/** Returns the puts of a key's authoritative expiry record, and of its index entry. */
export function expiryOperations (key: Uint8Array, going: Expiry): Operation[] {
  return [
    { type: 'put', key: expiryKey(key), value: encodeExpiry(going) },
    { type: 'put', key: expiryIndexKey(going, key), value: encodeMark() }
  ]
}

/** Returns null for a damaged record, which the caller replaces or deletes anyway. */
export function tryDecodeExpiry (record: Uint8Array): Expiry | null {
  try {
    return decodeExpiry(record)
  } catch (error) {
    if (error instanceof WireError) return null
    throw error
  }
}

/** Returns null if the key never expires. */
export async function readExpiry (store: Store, key: Uint8Array): Promise<Expiry | null> {
  const record = await store.get(expiryKey(key))
  return record === undefined ? null : decodeExpiry(record)
}

/** Returns the remaining lifetimes of the keys in [`from`, `to`) at a log age, by key in hex. */
export async function lifetimesIn (
  store: Store,
  [from, to]: readonly [Uint8Array, Uint8Array],
  age: number
): Promise<Map<string, Lifetime>> {
  const lifetimes = new Map<string, Lifetime>()
  const note = (key: Uint8Array, { by, at }: Expiry): void => {
    lifetimes.set(key.toHex(), by === 'owner' ? 'owned' : Math.max(1, at - age))
  }
  if (isOneKey(from, to)) {
    const going = await readExpiry(store, from)
    if (going !== null) note(from, going)
    return lifetimes
  }
  for await (const records of store.entries({ gte: expiryKey(from), lt: expiryKey(to) })) {
    for (const [record, value] of records) note(userKeyOf(record), decodeExpiry(value))
  }
  return lifetimes
}

/**
 * Finds keys whose expiry lies in [`from`, `to`), up to about `limit` or `FOUND_BYTES_MAX`. Deletes the stale index
 * entries of rewritten keys, if `isOver` says that no key can get that expiry again.
 */
export async function findExpiring (
  store: Store,
  from: Expiry,
  to: Expiry,
  limit: number,
  isOver: (going: Expiry) => boolean
): Promise<Uint8Array[]> {
  const keys: Uint8Array[] = []
  const old: Operation[] = []
  let bytes = 0
  for await (const records of store.keys(
    { gte: expiryIndexKey(from), lt: expiryIndexKey(to) }, { within: expiryIndexRange }
  )) {
    const found = records.map(parseExpiryIndexKey)
    const present = await store.getMany(found.map(({ userKey }) => expiryKey(userKey)))
    for (const [i, { going, userKey }] of found.entries()) {
      const value = present[i]
      const now = value === undefined ? null : decodeExpiry(value)
      if (now?.by === going.by && now.at === going.at) keys.push(new Uint8Array(userKey))
      else if (isOver(going)) old.push({ type: 'del', key: new Uint8Array(records[i] as Uint8Array) })
      // A stale entry that stays must not count towards the limits.
      else continue
      bytes += userKey.length
    }
    if (keys.length + old.length >= limit || bytes > FOUND_BYTES_MAX) break
  }
  if (old.length > 0) await store.batch(old, { sync: false })
  return keys
}

/** Returns the first indexed deadline or owner id in [`from`, `to`), or Infinity. */
export async function nextExpiry (store: Store, from: Expiry, to: Expiry): Promise<number> {
  for await (const [record] of store.keys(
    { gte: expiryIndexKey(from), lt: expiryIndexKey(to) }, { limit: 1, within: expiryIndexRange }
  )) {
    if (record !== undefined) return parseExpiryIndexKey(record).going.at
  }
  return Infinity
}
