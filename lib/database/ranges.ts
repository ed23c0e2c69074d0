import { compareBytes, concat } from '../base/bytes.ts'
import { toBytes } from '../base/text.ts'
import type { ByteRange } from '../store/keys.ts'
import type { Data, PrivateLevel, PrivateRangeOptions } from './private-api.ts'
import { assertEncoded } from './formats.ts'
import { RESERVED } from '../store/keys.ts'

/**
 * The wrapped database or one of its sublevels. `prefix` is its key prefix within the wrapped database, and
 * `rootPrefix` is the wrapped database's within the root. Either may be empty.
 */
export interface KeyScope {
  readonly db: PrivateLevel
  readonly prefix: Uint8Array
  readonly rootPrefix: Uint8Array
}

/** Whether `key`, ignoring its first `offset` bytes, is in the reserved space. */
export function isReservedAt (key: Uint8Array, offset: number): boolean {
  assertEncoded(key, 'key')
  // The fast path for almost all keys.
  if (key[offset] !== 0xff) return false
  if (key.length < offset + 8) return false
  for (let i = offset + 1; i < offset + 8; i++) if (key[i] !== 0xff) return false
  return true
}

/**
 * Lowers the upper bound to exclude the reserved space, and returns whether it changed. The bound is bytes even with
 * 'utf8': no string sorts above all strings, and stores check each bound's type.
 */
export function clamp (options: PrivateRangeOptions): boolean {
  const upper = options.lte ?? options.lt

  if (upper !== undefined) {
    // UTF-8 has no byte 0xff.
    if (typeof upper === 'string') return false
    const order = compareBytes(upper, RESERVED)
    if (order < 0 || (order === 0 && options.lte === undefined)) return false
    delete options.lte
  }

  options.lt = RESERVED
  return true
}

/**
 * Replaces bounds of `clear()` that were encoded as `undefined` by the empty key, as classic-level does. So such an
 * upper bound deletes nothing. `gte` stays unset, since it would override `gt` and widen the range.
 */
export function fillUnsetBounds (options: Record<string, any>): void {
  if ('gt' in options) options['gt'] ??= ''
  const upper = 'lte' in options ? 'lte' : 'lt'
  if (upper in options && options[upper] == null) Object.assign(options, { lt: '', lte: undefined })
}

/** The range in the key space of the wrapped database. The reserved space is never part of it. */
export function canonicalRange (view: KeyScope, options: PrivateRangeOptions): ByteRange {
  const { prefix } = view
  const range: ByteRange = {}

  if (options.gte !== undefined) range.gte = concat(prefix, toBytes(options.gte))
  else if (options.gt !== undefined) range.gt = concat(prefix, toBytes(options.gt))
  else if (prefix.length > 0) range.gte = prefix

  if (options.lte !== undefined) range.lte = concat(prefix, toBytes(options.lte))
  else if (options.lt !== undefined) range.lt = concat(prefix, toBytes(options.lt))
  else if (prefix.length > 0) range.lt = upperBound(prefix)

  clamp(range as PrivateRangeOptions)
  return range
}

/** Translates a range into the root database's key space. */
export function rootRange (rootPrefix: Uint8Array, range: ByteRange): ByteRange {
  const result: ByteRange = {}
  const whole = rootPrefix.length === 0

  if (range.gte !== undefined) result.gte = concat(rootPrefix, range.gte)
  else if (range.gt !== undefined) result.gt = concat(rootPrefix, range.gt)
  else if (!whole) result.gte = rootPrefix
  // An IndexedDB may refuse the empty key, and browser-level then finds the range empty.
  if (result.gte?.length === 0) delete result.gte

  if (range.lte !== undefined) result.lte = concat(rootPrefix, range.lte)
  else if (range.lt !== undefined) result.lt = concat(rootPrefix, range.lt)
  else if (!whole) result.lt = upperBound(rootPrefix)

  return result
}

/** Returns the exclusive upper bound of a sublevel's prefix, which ends in an ASCII separator. */
function upperBound (prefix: Uint8Array): Uint8Array {
  const bound = new Uint8Array(prefix)
  bound[bound.length - 1] = (bound[bound.length - 1] as number) + 1
  return bound
}

/** `options` with the bounds of `range` in place of its own. */
export function withRange (options: PrivateRangeOptions, range: ByteRange): PrivateRangeOptions {
  const { gte, gt, lte, lt, ...rest } = options
  return Object.assign(rest, range)
}

/** A key without its first `length` bytes. Prefixes of sublevels are ASCII, so characters are bytes. */
export function stripPrefix (key: Data, length: number): Data {
  if (length === 0) return key
  return typeof key === 'string' ? key.slice(length) : key.subarray(length)
}
