import type { AbstractIterator, AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../base/any-level.ts'
import type { Item, RangeItems } from './protocol.ts'

/** One reply has at most this many bytes and one more entry, whatever the program's high-water mark. */
const REPLY_BYTES = 2 ** 20
/** Empty entries have no bytes, so a reply also needs this limit. */
const REPLY_ENTRIES = 2 ** 18
const READ_ENTRIES = 1000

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

export interface IteratorRequest {
  readonly prefix: Buffer
  readonly bounds: Bounds
  readonly snapshot: AbstractSnapshot | undefined
  readonly keys: boolean
  readonly values: boolean
  readonly highWaterMark: number
}

/**
 * An iterator of the program. It hands out entries in the portions of the real addon, because those decide how much of
 * a `limit` is left after a seek. Its calls run one after the other.
 */
export class ProgramIterator {
  readonly #settings: IteratorRequest
  /** A node may open an iterator later than it was asked to, so a snapshot keeps later writes out. */
  readonly #ownSnapshot: AbstractSnapshot | undefined
  readonly #iterator: AbstractIterator<any, Buffer, Buffer | undefined>
  /** The entries that were read but not handed out, last first. */
  #ahead: Entry[] = []
  #left: number
  #isBarred: Bounds['isBarred']
  #hasEnded = false
  #lastCall: Promise<unknown> = Promise.resolve()

  constructor (db: AnyLevel, settings: IteratorRequest) {
    const { bounds, snapshot, values } = settings
    this.#settings = settings
    this.#ownSnapshot = snapshot === undefined ? db.snapshot() : undefined
    this.#iterator = db.iterator({ ...bounds.options, values, snapshot: snapshot ?? this.#ownSnapshot })
    this.#left = bounds.limit
    this.#isBarred = bounds.isBarred
  }

  /** Resolves with whether the iterator has ended, and then with the keys and values. */
  next (wanted: number): Promise<Item[]> {
    const count = Math.min(wanted, REPLY_ENTRIES)
    return this.#afterLastCall(async () => {
      const { prefix, keys, highWaterMark } = this.#settings
      const items: Item[] = []
      for (let bytes = 0; items.length < 2 * count && bytes <= Math.min(highWaterMark, REPLY_BYTES);) {
        if (this.#ahead.length === 0) await this.#read(count - items.length / 2)
        const [stored, value] = this.#ahead.pop() ?? []
        if (stored === undefined) return [true, ...items]
        const key = keys ? stored.subarray(prefix.length) : undefined
        items.push(key, value)
        this.#left--
        bytes += (key?.length ?? 0) + (value?.length ?? 0)
      }
      return [false, ...items]
    })
  }

  seek (target: Buffer | undefined): Promise<void> {
    return this.#afterLastCall(async () => {
      this.#ahead = []
      this.#isBarred = undefined
      this.#hasEnded = target === undefined
      if (target !== undefined) this.#iterator.seek(Buffer.concat([this.#settings.prefix, target]))
    })
  }

  close (): Promise<void> {
    return this.#afterLastCall(async () => {
      await this.#iterator.close()
      await this.#ownSnapshot?.close()
    })
  }

  async #read (count: number): Promise<void> {
    if (this.#hasEnded || this.#left === 0) return
    const entries = await this.#iterator.nextv(Math.min(count, this.#left, READ_ENTRIES))
    const [first] = entries[0] ?? []
    this.#hasEnded = first === undefined || this.#isBarred?.(first) === true
    this.#isBarred = undefined
    if (!this.#hasEnded) this.#ahead = entries.reverse()
  }

  #afterLastCall<Result> (call: () => Promise<Result>): Promise<Result> {
    const result = this.#lastCall.then(call)
    this.#lastCall = result
    return result
  }
}
