/** Validates a delta before any of it is stored. */
import { compareBytes } from '../../../base/bytes.ts'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import type { KeyRange } from '../../../core/model/read-set.ts'
import { TTL_MS_MAX } from '../../../wire/operations.ts'
import type { Header, Piece } from './delta.ts'
import { damagedError, isFull, itemBytes, PIECE_BYTES } from './delta.ts'
import { NUMBER_MAX } from './records.ts'
import { hasDot } from './vector.ts'

export interface AdmissionRules {
  readonly name: string
  readonly range: KeyRange
  readonly schema: { readonly current: number, readonly oldest: number }
  readonly keyBytesMax: number
  readonly valueBytesMax: number
}

export function isSameRange (a: KeyRange, b: KeyRange): boolean {
  return compareBytes(a[0], b[0]) === 0 && compareBytes(a[1], b[1]) === 0
}

export function checkHeader (header: Header, { name, range, schema }: AdmissionRules): void {
  const from = `The delta of site ${JSON.stringify(header.site)}`
  if (header.name !== name) {
    const names = `${JSON.stringify(header.name)}, not ${JSON.stringify(name)}`
    throw new ReplicatorError(codes.exchangeMismatch, `${from} belongs to the exchange ${names}`)
  }
  if (!isSameRange(header.range, range)) {
    const remedy = `give the exchange ${JSON.stringify(name)} the same sublevel and bounds at every site`
    throw new ReplicatorError(codes.exchangeMismatch, `${from} has another range of keys: ${remedy}`)
  }
  if (header.schema > schema.current) {
    const wait = `and this site works with schema ${schema.current}: it is imported once this site is upgraded`
    throw new ReplicatorError(codes.upgrade, `${from} has schema ${header.schema}, ${wait}`)
  }
  if (header.schema < schema.oldest) {
    const remedy = `and this program reads none before ${schema.oldest}: upgrade that site`
    throw new ReplicatorError(codes.upgrade, `${from} has schema ${header.schema}, ${remedy}`)
  }
}

/** Throws on an invalid piece. `isExcluded` identifies keys that are never exchanged. */
export function checkPiece (
  header: Header, { id, items }: Piece, rules: AdmissionRules, isExcluded: (key: Uint8Array) => boolean
): void {
  if (id !== header.id) throw damagedError('it has a piece of another delta')
  const isListing = isFull(header)
  const [from, to] = rules.range
  let [bytes, last] = [0, from]
  for (const item of items) {
    const { key, dots, write } = item
    if (compareBytes(key, last) < 0 || compareBytes(key, to) >= 0 || isExcluded(key)) {
      throw damagedError('it has a key out of range or out of order')
    }
    if (isListing) last = key
    if (!dots.every(dot => dot.counter > 0 && dot.counter < NUMBER_MAX && hasDot(header.vector, dot))) {
      throw damagedError('it has a version beyond its vector')
    }
    if (write === null && !isListing) throw damagedError('it lacks a version')
    if ((write?.ttlMs ?? 0) > TTL_MS_MAX) throw damagedError('it has a TTL beyond the limit')
    assertFits(header, 'key', key.length, rules.keyBytesMax)
    assertFits(header, 'value', write?.value?.length ?? 0, rules.valueBytesMax)
    bytes += itemBytes(item)
  }
  if (items.length > 1 && bytes > PIECE_BYTES) throw damagedError('it has a piece that is too large')
}

function assertFits ({ site }: Header, what: 'key' | 'value', bytes: number, bytesMax: number): void {
  if (bytes <= bytesMax) return
  throw new ReplicatorError(
    codes.tooLarge,
    `The delta of site ${JSON.stringify(site)} has a ${what} of ${bytes} bytes, and the limit here is ${bytesMax}: ` +
      `raise ${what === 'key' ? 'keyBytesMax' : 'valueBytesMax and writeBytesMax'}`
  )
}
