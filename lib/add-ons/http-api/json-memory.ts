/** Refuses to parse JSON that would exhaust the heap. The three characters `{},` take 64 bytes once they are parsed. */
import { assertHeapRoom, hasHeapRoom } from '../../replicator/transactions/heap-budget.ts'
import type { IndexShape } from '../table/keys.ts'
import { parseRow } from '../table/keys.ts'
import { indexedTerms } from '../table/row-entries.ts'
import { sizeOf } from './json-pieces.ts'

/** Shorter texts are not measured: they fit into the margin of the heap. */
const MEASURED_LENGTH = 2 ** 16
/** An upper bound of the estimated bytes per character. */
const CHARACTER_BYTES_MAX = 96
/** The sizes in V8, without pointer compression. Each value also has a slot in its parent. */
const [SLOT, ARRAY, OBJECT, EMPTY_OBJECT, STRING, NUMBER] = [8, 48, 24, 56, 24, 16]
/** Each new sequence of property names costs a hidden class, plus a descriptor per preceding name. */
const [SHAPE, DESCRIPTOR] = [160, 24]
/** V8's limits on shared hidden classes, and on properties before an object becomes a hash table. */
const [SHAPES_MAX, NAMES_MAX] = [1024, 127]
const DEPTH_MAX = 64
/**
 * The peak memory per key byte: keys are escaped, prefixed and encoded, and a transaction briefly needs 32 bytes for
 * each.
 */
const KEY_COPIES = 64
/** The bytes per indexed value, and per character of it. The value is copied into an entry's key and several maps. */
const [TERM, TERM_CHARACTER] = [512, 16]
/** Repeated values share one entry, so no more than this many parsed copies of a row are reserved for its terms. */
const TERM_COPIES_MAX = 8
const [QUOTE, BACKSLASH, COLON, COMMA, MINUS, POINT] = [0x22, 0x5c, 0x3a, 0x2c, 0x2d, 0x2e]
const [BRACKET, BRACE, BRACE_END, SPACE, LETTER_E] = [0x5b, 0x7b, 0x7d, 0x20, 0x65]
const WIDE = /[\u0100-\uffff]|\\u/

/** An object being scanned. `shape` identifies its property sequence; null if that may need a new hidden class. */
interface OpenObject {
  shape: number | null
  names: number
}

/** Throws LEVEL_TOO_LARGE unless the heap has room to parse `text` `copies` times. `what` names the text. */
export function assertParsable (text: string | undefined, what: () => string, copies = 1): void {
  if (text !== undefined && text.length >= MEASURED_LENGTH) assertAllParsable([text], what, copies)
}

/**
 * Like `assertParsable()`, for texts held in memory together. `encodings` counts how many times they are serialized
 * again.
 */
export function assertAllParsable (
  texts: ReadonlyArray<string | undefined>, what: () => string, copies = 1, encodings = 0
): void {
  const length = texts.reduce((sum, text = '') => sum + text.length, 0)
  if (length < MEASURED_LENGTH || hasHeapRoom((copies * CHARACTER_BYTES_MAX + 2 * encodings) * length)) return
  const bytes = texts.reduce((sum, text = '') => {
    const width = WIDE.test(text) ? 2 : 1
    return sum + copies * parsedBytesOf(text, width) + encodings * width * text.length
  }, 0)
  assertHeapRoom(bytes, what())
}

/** Checks the heap for request fields that become keys or bounds. Only fields far beyond any valid key fail. */
export function assertKeysFit (fields: unknown): void {
  const bytes = sizeOf(fields, 0)
  if (bytes >= MEASURED_LENGTH) assertHeapRoom(KEY_COPIES * bytes, 'A key of the request')
}

/** Like `assertParsable()`, for a row whose entries in these indexes are built too. */
export function assertIndexable (
  text: string | undefined, what: () => string, copies: number, indexes: readonly IndexShape[]
): void {
  if (text === undefined || text.length < MEASURED_LENGTH) return
  const overArrays = indexes.filter(({ each }) => each !== undefined)
  if (overArrays.length === 0) return assertParsable(text, what, copies)
  if (hasHeapRoom((copies + TERM_COPIES_MAX) * CHARACTER_BYTES_MAX * text.length)) return
  const bytes = parsedBytesOf(text, WIDE.test(text) ? 2 : 1)
  if (hasHeapRoom((copies + TERM_COPIES_MAX) * bytes)) return
  // The terms are measured in the parsed row, so that must fit first.
  assertHeapRoom(copies * bytes, what())
  assertHeapRoom(copies * bytes + termBytesOf(text, overArrays, TERM_COPIES_MAX * bytes), what())
}

function termBytesOf (text: string, indexes: readonly IndexShape[], bytesMax: number): number {
  const row = parseRow(text) ?? {}
  let bytes = 0
  for (const index of indexes) {
    for (const term of indexedTerms(index, row)) {
      bytes += TERM + (typeof term === 'string' ? TERM_CHARACTER * term.length : 0)
      if (bytes >= bytesMax) return bytesMax
    }
  }
  return bytes
}

/** Estimates the maximum heap size of the parsed `json`, which may be invalid. `width` is bytes per character. */
function parsedBytesOf (json: string, width: number): number {
  const shapes = new Map<string, number>()
  const open: OpenObject[] = []
  let [bytes, depth] = [0, 0]

  function bytesOfName (name: string, object: OpenObject = { shape: null, names: 0 }): number {
    const { shape, names } = object
    // An integer-like name, such as "30", can allocate a sparse array.
    const isPosition = /^[\d\\]/.test(name)
    const path = shape === null || isPosition || names >= NAMES_MAX ? undefined : `${shape} ${name}`
    const known = path === undefined ? undefined : shapes.get(path)
    object.names++
    object.shape = known ?? null
    if (known !== undefined) return 0
    if (path !== undefined && shapes.size < SHAPES_MAX) object.shape = shapes.set(path, shapes.size + 1).size
    const once = shape === null ? 0 : isPosition ? SHAPE : DESCRIPTOR * names
    return SHAPE + once + width * name.length
  }

  for (let at = 0; at < json.length; at++) {
    const code = json.charCodeAt(at)
    const start = at
    if (code === QUOTE) {
      for (at++; at < json.length && json.charCodeAt(at) !== QUOTE; at++) if (json.charCodeAt(at) === BACKSLASH) at++
      const isName = codeAfter(json, at) === COLON
      bytes += isName ? bytesOfName(json.slice(start + 1, at), open[depth - 1]) : STRING + width * (at - start)
    } else if (code === MINUS || isDigit(code)) {
      while (isDigit(json.charCodeAt(at + 1))) at++
      // Small integers need no allocation.
      const next = json.charCodeAt(at + 1)
      if (at - start >= 9 || code === MINUS || next === POINT || (next | 0x20) === LETTER_E) bytes += NUMBER
    } else if (code === BRACE) {
      bytes += codeAfter(json, at) === BRACE_END ? EMPTY_OBJECT : OBJECT + SLOT
      if (depth++ < DEPTH_MAX) open.push({ shape: 0, names: 0 })
    } else if (code === BRACE_END && depth > 0) {
      if (--depth < DEPTH_MAX) open.pop()
    } else if (code === BRACKET || code === COMMA) {
      bytes += code === BRACKET ? ARRAY + SLOT : SLOT
    }
  }
  return bytes
}

function isDigit (code: number): boolean {
  return code >= 0x30 && code <= 0x39
}

/** The next character that is not white space. */
function codeAfter (json: string, at: number): number {
  while (json.charCodeAt(++at) <= SPACE);
  return json.charCodeAt(at)
}

/** About how many values JSON has, without parsing it. */
export function countValues (json: Uint8Array): number {
  let values = 0
  for (let i = 0; i < json.length; i++) {
    const byte = json[i]
    if (byte === QUOTE) {
      for (i++; i < json.length && json[i] !== QUOTE; i++) if (json[i] === BACKSLASH) i++
    } else if (byte === COMMA || byte === BRACKET || byte === BRACE) {
      values++
    }
  }
  return values
}
