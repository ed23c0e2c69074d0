import type { AnyLevel } from '../base/any-level.ts'
import { compareBytes, concat } from '../base/bytes.ts'
import { toBytes } from '../base/text.ts'
import type { KeyRange } from '../core/model/read-set.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { assertEncoded, dataOf } from './formats.ts'
import type { PrivateLevel, PrivateRangeOptions } from './private-api.ts'
import { privateApi, rootOf } from './private-api.ts'
import { canonicalRange } from './ranges.ts'
import { halfOpen } from './read-tracker.ts'

const bounds = ['gt', 'gte', 'lt', 'lte'] as const

/** A range as the user gives it. */
export type Bounds<K> = { [Bound in typeof bounds[number]]?: K }

/** Turns the bytes of a range into the keys and values of a database, as its iterators do. */
export interface Decoder<K, V> {
  readonly range: KeyRange
  key (bytes: Uint8Array): K
  /** If the value cannot be decoded, the error has this `key`. */
  value (bytes: Uint8Array, key?: K): V
  /** Returns decoded bounds from `from` up to, but excluding, `next` (null: the range's end). */
  between (from: Uint8Array, next: Uint8Array | null): Bounds<K>
}

/** Creates a decoder for `db`, which is the replicated database `whole` or its sublevel. */
export function decoderOf<K, V> (
  db: AnyLevel,
  whole: AnyLevel,
  options: Bounds<K> & { keyEncoding?: any, valueEncoding?: any }
): Decoder<K, V> {
  assertWithin(db, whole)
  const level = privateApi(db)
  const root = rootOf(level)
  const toData = dataOf(root)
  const keys = level.keyEncoding(options.keyEncoding)
  const values = level.valueEncoding(options.valueEncoding)
  const rootPrefix = prefixOf(privateApi(whole), root)
  const prefix = prefixOf(level, root).subarray(rootPrefix.length)
  const given = bounds.filter(bound => options[bound] != null)
  const encoded = Object.fromEntries(given.map(bound => [bound, toBytes(keys.encode(options[bound]))]))
  const range = halfOpen(canonicalRange({ db: level, prefix, rootPrefix }, encoded as unknown as PrivateRangeOptions))
  const key = (bytes: Uint8Array): K =>
    decoded(() => keys.decode(toData(bytes.subarray(prefix.length), keys.format)) as K, 'key')
  const pick = (...names: Array<keyof Bounds<K>>): Bounds<K> =>
    Object.fromEntries(names.filter(name => given.includes(name)).map(name => [name, options[name]]))
  return {
    range,
    key,
    value: (bytes, key) => decoded(() => values.decode(toData(bytes, values.format)) as V, 'value', key),
    between: (from, next) => ({
      ...compareBytes(from, range[0]) === 0 ? pick('gt', 'gte') : { gte: key(from) },
      ...next === null ? pick('lt', 'lte') : { lt: key(next) }
    })
  }
}

/** Runs `decode`, and wraps its error as abstract-level does. */
function decoded<T> (decode: () => T, what: string, key?: unknown): T {
  try {
    return decode()
  } catch (cause) {
    const error = Object.assign(new Error(`Could not decode ${what}`, { cause }), { code: 'LEVEL_DECODE_ERROR' })
    throw key === undefined ? error : Object.assign(error, { key })
  }
}

/** Decodes a feed's item, and adds `position` to any error. */
export function decodedAt<Item> (position: string, decode: () => Item): Item {
  try {
    return decode()
  } catch (error) {
    throw Object.assign(error as Error, { position })
  }
}

/** The bytes of a key of `db`, as `whole` stores them. */
export function keyBytesOf (db: AnyLevel, whole: AnyLevel, key: unknown, keyEncoding: any): Uint8Array {
  assertWithin(db, whole)
  const level = privateApi(db)
  const root = rootOf(level)
  level._assertValidKey(key)
  const encoded = level.keyEncoding(keyEncoding).encode(key)
  assertEncoded(encoded, 'key')
  return concat(prefixOf(level, root).subarray(prefixOf(privateApi(whole), root).length), toBytes(encoded))
}

/** Returns the option `db` or its alias `sublevel`. */
export function databaseOptionOf ({ db, sublevel }: { readonly db?: unknown, readonly sublevel?: unknown }): any {
  if (db != null && sublevel != null && db !== sublevel) {
    throw new TypeError("The options 'db' and 'sublevel' mean the same, and name different databases")
  }
  return db ?? sublevel ?? undefined
}

/** Whether `db` is `whole`, or a sublevel of it. */
export function isWithin (db: object, whole: object): boolean {
  for (let at = db as PrivateLevel | null; at != null; at = at.parent) if (at === whole) return true
  return false
}

export function assertWithin (db: object, whole: object): void {
  if (isWithin(db, whole)) return
  throw new ReplicatorError(
    codes.notSupported,
    "The option 'db' or 'sublevel' must be the database that is replicated, or a sublevel of it",
    { outcome: 'aborted' }
  )
}

function prefixOf (level: PrivateLevel, root: PrivateLevel): Uint8Array {
  return level === root ? new Uint8Array(0) : toBytes(level.prefixKey('', 'utf8', false))
}
