import type { Group } from '../core/model/entry.ts'
import type { HashTable } from '../core/model/hash-table.ts'
import { hashKey, Operations } from '../core/model/operations.ts'
import { WireError } from '../wire/bytes.ts'
import { toHex } from '../wire/hex.ts'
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
/** The filter is made anew when so many keys were added since, and more than there were then. */
const REBUILD_ADDS_MIN = 2 ** 17
/** A search ends when it has found this many bytes of keys: a coordinator deletes no more of them at a time. */
const FOUND_BYTES_MAX = 2 ** 23
/** One apply looks up the former ends of so many keys. Those of others stay until their time has come. */
const REPLACED_MAX = 1000

/**
 * A filter of the keys that expire, or end with their owner. A write to such a key deletes its record; others need not.
 * With a million such keys, the filter takes one other key in nine for one of them.
 */
export class ExpiryTracker {
  /** A bit for each hash; null while there are none. */
  #bits: Int32Array | null = null
  /** Those of the keys that there still are, while these are read. */
  #nextBits: Int32Array | null = null
  /** How many keys it had when it was made, and got since. */
  #keysAtBuild = 0
  #addsSinceBuild = 0
  /** False while the store may hold such keys that the filter lacks. */
  #hasAllKeys = true
  /** How often `forget()` was called. */
  #generation = 0
  /**
   * The age of the log at which the first key expires, of those stored since this was set. The search for them begins
   * then, or before.
   */
  nextSweepAge = Infinity
  /** The same of those that are being stored: a search does not find them yet. */
  #pendingDeadline = Infinity
  /** The owner of some may have ended. */
  needsOwnerSweep = false
  /** How often that was so. */
  ownerSweepRequests = 0
  #hasPendingOwnerEnd = false
  /** All that was written before the log had this age is in the store. */
  appliedAge = 0
  /** How often something was stored. */
  applyCount = 0
  /**
   * No record has an end before this one: a store takes long to go through many that are deleted. Another object
   * whenever others may have come.
   */
  swept = { to: 0 }

  /** False if no write has to know them. */
  get mayHaveKeys (): boolean {
    return this.#bits !== null || !this.#hasAllKeys
  }

  /** The keys of an owner have to go, once this is in the store. */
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

  /** From here on, the store may hold expiring or owned keys that the filter lacks, until `learn()` has read them. */
  invalidate (): void {
    this.#hasAllKeys = false
    // What is being learnt may not be all.
    this.#generation++
    this.swept = { to: 0 }
    this.appliedAge = 0
  }

  /** Takes in the keys whose records a repair is about to write. Returns whether there are any. */
  addRepaired (operations: readonly Operation[]): boolean {
    const records = operations.filter(({ type, key }) => type === 'put' && isExpiryKey(key))
    for (const { key } of records) this.#add(userKeyOf(key))
    return records.length > 0
  }

  /** The index has got entries past the log, which may be due already: the search begins anew. */
  onIndexed (): void {
    this.swept = { to: 0 }
    this.ownerSweepRequests++
    this.needsOwnerSweep = true
    this.nextSweepAge = 0
  }

  /** Takes in those that are stored, unless it `isStopping`. Writes may go on meanwhile. */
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

  /** Most keys of the filter may be gone. */
  get needsRebuild (): boolean {
    return this.#addsSinceBuild > REBUILD_ADDS_MIN && this.#addsSinceBuild > this.#keysAtBuild && this.#hasAllKeys &&
      this.#nextBits === null
  }

  /** Makes the filter anew, from what is stored, unless it `isStopping`. When it begins, no apply may be under way. */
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
      // Others may have come with a copy.
      if (generation !== this.#generation) return
      this.#bits = fresh
      this.#keysAtBuild = found
      this.#addsSinceBuild = 0
    } finally {
      this.#nextBits = null
    }
  }

  /**
   * The operations to write with this one, which is of a log of this age. `ends` has the ends given in the same batch.
   * If two keys share a hash, an index entry may stay until it is due. None that counts is lost, since this operation
   * replaces whatever end its key had.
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
    return this.#hasAllKeys && !this.#hasHash(hash) ? replaced : [...replaced, { type: 'del', key: expiryKey(key) }]
  }

  /**
   * What is to be deleted before these groups are applied: the records that find their keys at the ends that those have
   * now. Otherwise, a key that is renewed again and again would leave one each time.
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

  /** Keys that these groups change, and that may have an end. */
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

/** An end as a number other than 0: positive for a time, and negative for an owner. */
function packExpiry ({ by, at }: Expiry): number {
  return by === 'time' ? at + 1 : -at - 1
}

function unpackExpiry (end: number): Expiry {
  return { by: end > 0 ? 'time' : 'owner', at: Math.abs(end) - 1 }
}

/** When a key expires that this origin has put at this age of the log. */
export function expiryFor (lasts: Lifetime, origin: number, age: number): Expiry {
  return lasts === 'owned' ? { by: 'owner', at: origin } : { by: 'time', at: age + lasts }
}

/** The records of an expiring key: one by key, which counts, and one by time, to find it. */
export function expiryOperations (key: Uint8Array, going: Expiry): Operation[] {
  return [
    { type: 'put', key: expiryKey(key), value: encodeExpiry(going) },
    { type: 'put', key: expiryIndexKey(going, key), value: encodeMark() }
  ]
}

/** Null if the record is damaged: for those who replace or delete it. */
export function tryDecodeExpiry (record: Uint8Array): Expiry | null {
  try {
    return decodeExpiry(record)
  } catch (error) {
    if (error instanceof WireError) return null
    throw error
  }
}

/** When this key expires; null if never. */
export async function readExpiry (store: Store, key: Uint8Array): Promise<Expiry | null> {
  const record = await store.get(expiryKey(key))
  return record === undefined ? null : decodeExpiry(record)
}

/** How long the keys from one to before another last, as of an age of the log; by their hex digits. */
export async function lifetimesIn (
  store: Store,
  [from, to]: readonly [Uint8Array, Uint8Array],
  age: number
): Promise<Map<string, Lifetime>> {
  const lifetimes = new Map<string, Lifetime>()
  const note = (key: Uint8Array, { by, at }: Expiry): void => {
    lifetimes.set(toHex(key), by === 'owner' ? 'owned' : Math.max(1, at - age))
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
 * The keys that expire at some time, or with some owner: from one to before another, about `limit`, or some MiB.
 * Records that do not count any more, since their key was written again, are deleted, if no key can get that end any
 * more (`isOver`).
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
      // It stays, and must not hide those behind it.
      else continue
      bytes += userKey.length
    }
    if (keys.length + old.length >= limit || bytes > FOUND_BYTES_MAX) break
  }
  if (old.length > 0) await store.batch(old, { sync: false })
  return keys
}

/** When the first key goes, or its owner, from one to before another; Infinity if none does. */
export async function nextExpiry (store: Store, from: Expiry, to: Expiry): Promise<number> {
  for await (const [record] of store.keys(
    { gte: expiryIndexKey(from), lt: expiryIndexKey(to) }, { limit: 1, within: expiryIndexRange }
  )) {
    if (record !== undefined) return parseExpiryIndexKey(record).going.at
  }
  return Infinity
}
