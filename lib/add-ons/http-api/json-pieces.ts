/**
 * The JSON of replies, in which a `Uint8Array` stands for `Bytes`. Escaped text can take twelve times the memory of its
 * bytes, so a large value is never encoded as a whole.
 */
import { isUtf8 } from 'node:buffer'
import { isBytes } from '../../base/bytes.ts'
import { stringifyDeep } from '../../base/deep-json.ts'

/** The bytes or characters encoded at a time. A multiple of three, so base64 pieces can be concatenated. */
export const PIECE_SIZE = 3 * 2 ** 14
/** The estimated memory of a value, beside its content. */
const VALUE_BYTES = 64
/** Deeper values are user JSON, which contains no `Uint8Array`, and could overflow the stack. */
const DEPTH_MAX = 8

/** A user's JSON that stays encoded, so that its memory is known whatever its shape. */
export class JsonText {
  readonly text: string

  static of (value: unknown): JsonText {
    return new JsonText(stringifyDeep(value))
  }

  /** Replaces line breaks, which would split an NDJSON line. This is safe, because JSON strings have no raw ones. */
  constructor (text: string) {
    this.text = text.replace(/[\r\n]/g, ' ')
  }
}

/** A copy with the same JSON. Short text becomes a string, which takes less memory than a `Buffer`. */
export function compactCopy (bytes: Uint8Array): Buffer | string {
  const copy = Buffer.from(bytes)
  return copy.length <= VALUE_BYTES && isUtf8(copy) ? copy.toString() : copy
}

/** The estimated memory that a value holds until it is encoded. With an `overhead` of 0, that of its content. */
export function sizeOf (value: unknown, overhead = VALUE_BYTES, depth = 0): number {
  if (isBytes(value)) return overhead + value.length
  if (typeof value === 'string') return 2 * value.length
  if (!isContainer(value, depth)) return 2 * (JSON.stringify(value)?.length ?? 0)
  let bytes = overhead
  for (const item of Array.isArray(value) ? value : Object.values(value)) bytes += sizeOf(item, overhead, depth + 1)
  return bytes
}

/** The JSON of each value, followed by `after`, in pieces of a bounded length. No piece ends within a character. */
export function * jsonPieces (values: readonly unknown[], after: string): Generator<string, void, void> {
  let piece = ''
  for (const value of values) {
    for (const part of partsOf(value, 0)) {
      if (piece.length >= PIECE_SIZE) {
        yield piece
        piece = ''
      }
      piece += part
    }
    piece += after
  }
  if (piece !== '') yield piece
}

function isContainer (value: unknown, depth: number): value is object {
  return typeof value === 'object' && value !== null && depth < DEPTH_MAX &&
    typeof (value as { toJSON?: unknown }).toJSON !== 'function'
}

function partsOf (value: unknown, depth: number): Iterable<string> {
  if (value instanceof JsonText) return slicesOf(value.text)
  if (isBytes(value)) {
    const bytes = Buffer.from(value.buffer, value.byteOffset, value.length)
    if (!isUtf8(bytes)) return base64Parts(bytes)
    return bytes.length > PIECE_SIZE ? textParts(bytes) : [JSON.stringify(bytes.toString())]
  }
  if (typeof value === 'string' && value.length > PIECE_SIZE) return textParts(value)
  if (isContainer(value, depth) && !isSmallRecord(value)) return containerParts(value, depth)
  return [JSON.stringify(value) ?? 'null']
}

/** Whether it is an object with a few short primitives, which `JSON.stringify()` encodes much faster. */
function isSmallRecord (container: object): boolean {
  if (Array.isArray(container)) return false
  let size = 0
  for (const item of Object.values(container)) {
    if (typeof item === 'object' && item !== null) return false
    size += VALUE_BYTES + (typeof item === 'string' ? item.length : 0)
  }
  return size <= PIECE_SIZE
}

function * containerParts (container: object, depth: number): Iterable<string> {
  const isArray = Array.isArray(container)
  let separator = ''
  yield isArray ? '[' : '{'
  for (const [name, item] of isArray ? container.entries() : Object.entries(container)) {
    if (!isArray && item === undefined) continue
    yield isArray ? separator : `${separator}${JSON.stringify(name)}:`
    yield * partsOf(item, depth + 1)
    separator = ','
  }
  yield isArray ? ']' : '}'
}

function * base64Parts (bytes: Buffer): Iterable<string> {
  yield '{"base64":"'
  for (let at = 0; at < bytes.length; at += PIECE_SIZE) yield bytes.toString('base64', at, at + PIECE_SIZE)
  yield '"}'
}

function * textParts (text: Buffer | string): Iterable<string> {
  yield '"'
  for (const slice of slicesOf(text)) yield JSON.stringify(slice).slice(1, -1)
  yield '"'
}

function * slicesOf (text: Buffer | string): Iterable<string> {
  const isString = typeof text === 'string'
  for (let at = 0; at < text.length;) {
    let end = at + PIECE_SIZE
    // Never split a character: include its low surrogate or continuation bytes.
    while (isString ? (text.codePointAt(end - 1) ?? 0) > 0xffff : (text[end] ?? 0) >> 6 === 0b10) end++
    yield isString ? text.slice(at, end) : text.toString('utf8', at, end)
    at = end
  }
}
