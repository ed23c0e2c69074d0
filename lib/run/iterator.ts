/** Reads the pages of the program's iterators. Their positions are kept by the preload. */
import { isUtf8 } from 'node:buffer'
import { getHeapStatistics } from 'node:v8'
import type { AbstractIterator, AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../base/any-level.ts'
import type { RangeItems } from './protocol.ts'
import { ENTRY_MAX, forms } from './protocol.ts'

/** A reply has at most this size and one more entry, whatever the program asks for. Empty entries have no bytes. */
const REPLY = { bytes: 2 ** 20, entries: 10_000 }
/** The limits of one call of the addon. */
const READ = { bytes: 64 * 2 ** 10, entries: 1000 }
/** A term keeps this many idle cursors, and none whose last read has exceeded this size. */
const IDLE_MAX = { cursors: 64, bytes: 128 * 2 ** 10 }
/** Unlike a buffer, text is on the heap, where the largest value can take four times its size. Others read buffers. */
const TEXT_READS_MAX = getHeapStatistics().heap_size_limit / 4 / (4 * ENTRY_MAX.valueBytes)

type Stored = Buffer | string
type Entry = [key: Stored, value: Stored | undefined]
/** The reply to `calls.page`. */
type Page = [last: Buffer | undefined, sizes: Buffer, data: Stored]

/** A range of the program, as the options of a read on the whole database. */
export interface Bounds {
  readonly options: { gt?: Buffer, gte?: Buffer, lt?: Buffer, lte?: Buffer, reverse: boolean }
  readonly limit: number
  /** Whether the range is empty because it would begin with this key. */
  readonly isBarred: ((first: Buffer) => boolean) | undefined
}

export function boundsOf (whole: { gte: Buffer, lt: Buffer }, range: RangeItems<Buffer, number>): Bounds {
  const [lower, includesLower, upper, includesUpper, reverse, limit, guard] = range
  const stored = (key: Buffer): Buffer => Buffer.concat([whole.gte, key])
  const options: Bounds['options'] = { reverse: reverse === 1 }
  if (lower !== undefined && includesLower !== 1) options.gt = stored(lower)
  else options.gte = lower === undefined ? whole.gte : stored(lower)
  if (upper !== undefined && includesUpper === 1) options.lte = stored(upper)
  else options.lt = upper === undefined ? whole.lt : stored(upper)
  return {
    options,
    limit: limit < 0 ? Infinity : limit,
    isBarred: guard && (first => (reverse === 1 ? -1 : 1) * first.compare(stored(guard)) <= 0)
  }
}

export interface PageRequest {
  /** Identifies the program's snapshot within the term. All its iterators have the same range and forms. */
  readonly id: string
  readonly prefix: Buffer
  /** Its limit is the number of entries to read. */
  readonly bounds: Bounds
  /** Two of `forms`. */
  readonly keys: number
  readonly values: number
  readonly bytes: number
}

/** An iterator of the node, which stands behind the last page. */
interface Cursor {
  readonly iterator: AbstractIterator<any, Stored, Stored | undefined>
  /** `Snapshots` may replace this by an equal one, and the iterator then fails. */
  readonly snapshot: AbstractSnapshot
  /** The bound at which its range begins. */
  readonly start: Buffer
  readonly hasText: boolean
  /** The most bytes of one read, which the addon takes only at the start. */
  readonly readBytes: number
  /** The entries that were read but not handed out, last first. */
  ahead: Entry[]
  lastReadBytes: number
  /** The stored key of the last entry that was handed out; undefined at the end. */
  last: Buffer | undefined
}

/** Any page can be read with a new cursor. Keeping those of the latest pages only saves opening one. */
export class Cursors {
  readonly #db: AnyLevel
  /** The least recently used is first. */
  readonly #idle = new Map<string, Cursor>()
  #reading = 0

  constructor (db: AnyLevel) { this.#db = db }

  /** If the iterator was closed meanwhile, call `close()` again. */
  async page (request: PageRequest, snapshot: AbstractSnapshot): Promise<Page> {
    const mayBeText = ++this.#reading <= TEXT_READS_MAX
    try {
      return await this.#page(request, snapshot, mayBeText) ?? await this.#page(request, snapshot, false) as Page
    } finally {
      this.#reading--
    }
  }

  async close (id: string): Promise<void> { await this.#take(id)?.iterator.close() }

  async #page (request: PageRequest, snapshot: AbstractSnapshot, mayBeText: boolean): Promise<Page | null> {
    const [{ id, bounds }, idle] = [request, this.#idle.get(request.id)]
    const isReused = idle?.snapshot === snapshot && (mayBeText || !idle.hasText) &&
      (request.bytes < READ.bytes || idle.readBytes === READ.bytes) && moveTo(idle, bounds)
    const cursor = isReused ? this.#take(id) as Cursor : this.#open(request, snapshot, mayBeText)
    let items: Page | null = null
    try {
      items = await readPage(cursor, request)
    } finally {
      const isKept = items?.[0] !== undefined && cursor.lastReadBytes <= IDLE_MAX.bytes
      const closed = isKept ? this.#take(id) : cursor
      if (isKept) this.#idle.set(id, cursor)
      await closed?.iterator.close()
    }
    if (this.#idle.size > IDLE_MAX.cursors) await this.close(this.#idle.keys().next().value as string)
    return items
  }

  #open ({ bounds, keys, values, bytes }: PageRequest, snapshot: AbstractSnapshot, mayBeText: boolean): Cursor {
    const { gt, gte, lt, lte, reverse } = bounds.options
    const [lower, upper] = [gt ?? gte, lt ?? lte] as [Buffer, Buffer]
    // Text keys make the bounds text too.
    const hasTextKeys = mayBeText && keys !== forms.bytes && bounds.isBarred === undefined &&
      isUtf8(lower) && isUtf8(upper)
    const hasTextValues = mayBeText && values === forms.text
    const readBytes = Math.min(bytes, READ.bytes)
    const iterator = this.#db.iterator<Stored, Stored>({
      ...bounds.options,
      snapshot,
      values: values !== forms.none,
      keyEncoding: hasTextKeys ? 'utf8' : 'buffer',
      valueEncoding: hasTextValues ? 'utf8' : 'buffer',
      highWaterMarkBytes: readBytes
    } as object)
    const [start, hasText] = [reverse ? upper : lower, hasTextKeys || hasTextValues]
    return { iterator, snapshot, start, hasText, readBytes, ahead: [], lastReadBytes: 0, last: undefined }
  }

  #take (id: string): Cursor | undefined {
    const cursor = this.#idle.get(id)
    this.#idle.delete(id)
    return cursor
  }
}

/** Returns false if the cursor cannot be moved to the start of these bounds. Their end is that of the cursor. */
function moveTo (cursor: Cursor, { options: { gt, gte, lt, lte, reverse }, isBarred }: Bounds): boolean {
  const [behind, target] = reverse ? [lt, lte] : [gt, gte]
  if (isBarred !== undefined) return false
  if (target === undefined) return cursor.last?.equals(behind as Buffer) === true
  if ((reverse ? -1 : 1) * target.compare(cursor.start) <= 0 || (cursor.hasText && !isUtf8(target))) return false
  cursor.iterator.seek(target)
  cursor.ahead = []
  return true
}

/** Resolves with null if text has a replacement character, whose bytes are unknown. */
async function readPage (cursor: Cursor, { prefix, bounds, keys, bytes }: PageRequest): Promise<Page | null> {
  const parts: Stored[] = []
  let last: Stored | undefined
  for (let left = Math.min(bounds.limit, REPLY.entries), room = Math.min(bytes, REPLY.bytes); left > 0 && room >= 0;) {
    if (cursor.ahead.length === 0) {
      cursor.ahead = (await cursor.iterator.nextv(Math.min(left, READ.entries))).reverse()
      cursor.lastReadBytes = cursor.ahead.reduce((sum, entry) => sum + entry[0].length + (entry[1]?.length ?? 0), 0)
    }
    const entry = cursor.ahead.pop()
    last = parts.length === 0 && entry && bounds.isBarred?.(entry[0] as Buffer) === true ? undefined : entry?.[0]
    if (last === undefined) break
    // The prefix is ASCII.
    const [key, value] = [keys === forms.none ? '' : last.slice(prefix.length), entry?.[1] ?? '']
    parts.push(key, value)
    room -= key.length + value.length
    left--
  }
  if (isLossy(last)) return null
  cursor.last = last === undefined ? undefined : Buffer.from(last)
  const packed = pack(parts)
  return packed && [cursor.last?.subarray(prefix.length), packed.sizes, packed.data]
}

function pack (parts: readonly Stored[]): { sizes: Buffer, data: Stored } | null {
  const text = parts.every(part => typeof part === 'string') ? parts.join('') : undefined
  if (text === undefined ? parts.some(isLossy) : isLossy(text)) return null
  const isAscii = text !== undefined && Buffer.byteLength(text) === text.length
  const sizes = Buffer.allocUnsafe(4 * parts.length)
  let bytes = 0
  for (let i = 0; i < parts.length; i++) {
    const part = parts[i] as Stored
    const size = isAscii ? part.length : Buffer.byteLength(part)
    sizes.writeUInt32LE(size, 4 * i)
    bytes += size
  }
  if (text !== undefined) return { sizes, data: text }
  const data = Buffer.allocUnsafe(bytes)
  for (let i = 0, at = 0; i < parts.length; at += sizes.readUInt32LE(4 * i++)) {
    const part = parts[i] as Stored
    if (typeof part !== 'string') data.set(part, at)
    else if (part !== '') data.write(part, at)
  }
  return { sizes, data }
}

function isLossy (part: Stored | undefined): boolean { return typeof part === 'string' && part.includes('\ufffd') }
