/** Reads the pages of the program's iterators. Their positions are kept by the preload. */
import type { AbstractIterator, AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../base/any-level.ts'
import type { Item, RangeItems } from './protocol.ts'

/** One reply has at most this many bytes and one more entry, whatever the program's high-water mark. */
const REPLY_BYTES = 2 ** 20
/** Empty entries have no bytes, so a reply also needs this limit. */
const REPLY_ENTRIES = 10_000
const READ_ENTRIES = 1000
/** A term keeps this many idle cursors, and none whose last read has exceeded this size. */
const IDLE_MAX = { cursors: 64, bytes: 128 * 2 ** 10 }

type Entry = [key: Buffer, value: Buffer | undefined]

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
  return {
    options: {
      ...lower === undefined ? { gte: whole.gte } : { [includesLower === 1 ? 'gte' : 'gt']: stored(lower) },
      ...upper === undefined ? { lt: whole.lt } : { [includesUpper === 1 ? 'lte' : 'lt']: stored(upper) },
      reverse: reverse === 1
    },
    limit: limit < 0 ? Infinity : limit,
    isBarred: guard && (first => (reverse === 1 ? -1 : 1) * first.compare(stored(guard)) <= 0)
  }
}

export interface PageRequest {
  /** Identifies the program's iterator within the term. */
  readonly id: string
  /** Whether the page follows that iterator's last one, without a seek. */
  readonly continues: boolean
  readonly prefix: Buffer
  /** Its limit is the number of entries to read. */
  readonly bounds: Bounds
  readonly keys: boolean
  readonly values: boolean
  readonly highWaterMark: number
}

/** An iterator of the node, which stands behind the last page. */
interface Cursor {
  readonly iterator: AbstractIterator<any, Buffer, Buffer | undefined>
  /** The entries that were read but not handed out, last first. */
  ahead: Entry[]
  lastReadBytes: number
}

/** Any page can be read with a new cursor. Keeping those of the latest pages only saves a seek. */
export class Cursors {
  readonly #db: AnyLevel
  /** The least recently used is first. */
  readonly #idle = new Map<string, Cursor>()

  constructor (db: AnyLevel) { this.#db = db }

  /** Resolves with the reply to `calls.page`. If the iterator was closed meanwhile, call `close()` again. */
  async page (request: PageRequest, snapshot: AbstractSnapshot): Promise<Item[]> {
    const { id, continues, bounds, values } = request
    if (!continues) await this.close(id)
    const cursor = this.#idle.get(id) ??
      { iterator: this.#db.iterator({ ...bounds.options, values, snapshot }), ahead: [], lastReadBytes: 0 }
    this.#idle.delete(id)
    let items: Item[] = []
    try {
      items = await readPage(cursor, request)
    } finally {
      if (items[0] === undefined || cursor.lastReadBytes > IDLE_MAX.bytes) await cursor.iterator.close()
      else this.#idle.set(id, cursor)
    }
    if (this.#idle.size > IDLE_MAX.cursors) await this.close(this.#idle.keys().next().value as string)
    return items
  }

  async close (id: string): Promise<void> {
    const cursor = this.#idle.get(id)
    this.#idle.delete(id)
    await cursor?.iterator.close()
  }
}

/** Ends a page where the real addon does, because that decides how much of a `limit` is left after a seek. */
async function readPage (cursor: Cursor, { prefix, bounds, keys, highWaterMark }: PageRequest): Promise<Item[]> {
  const items: Item[] = [undefined]
  let [left, room] = [Math.min(bounds.limit, REPLY_ENTRIES), Math.min(highWaterMark, REPLY_BYTES)]
  for (let isFirst = true; left > 0 && room >= 0; left--, isFirst = false) {
    if (cursor.ahead.length === 0) {
      cursor.ahead = (await cursor.iterator.nextv(Math.min(left, READ_ENTRIES))).reverse()
      cursor.lastReadBytes = cursor.ahead.reduce((sum, [key, value]) => sum + key.length + (value?.length ?? 0), 0)
    }
    const [stored, value] = cursor.ahead.pop() ?? []
    const key = isFirst && stored && bounds.isBarred?.(stored) === true ? undefined : stored?.subarray(prefix.length)
    items[0] = key
    if (key === undefined) break
    items.push(keys ? key : undefined, value)
    room -= (keys ? key.length : 0) + (value?.length ?? 0)
  }
  return items
}
