import { countWhile } from '../../base/binary-search.ts'
import type { ItemTable } from './item.ts'
import { heapBytesOf, isLossless, Item, VALUE_LENGTH_MAX } from './item.ts'
import { idOf, isTooLong } from './keys.ts'
import type { CachedValue } from './values.ts'

/** The heap of a span besides its entries and the characters of its bounds. Its array may have unused slots. */
const SPAN_OVERHEAD_BYTES = 384
/** The heap of an entry besides its characters. That includes its `row`, which it keeps even if that is dropped. */
export const ENTRY_OVERHEAD_BYTES = 272

/** One key of a span. A write replaces the entry, so its value never changes once it is known. */
export class Entry {
  readonly id: string
  readonly key: string
  /** Undefined if the value was not read, is too long, or is not UTF-8. */
  value: string | undefined = undefined
  /** The characters of the key and the value; -1 while the value is unknown. It spares a read of both strings. */
  textLength = -1
  bytes: number
  /** The item that the value last pointed to, and the number of the prefix under which it did. See `Joins`. */
  row: CachedValue | null = null
  rowPrefix = 0
  /** The name of the test that the entry last passed, and the store's version at that time. */
  passedTest: string | null = null
  passedAt = 0

  /** The key must satisfy `isCacheableKey()`. */
  constructor (key: string) {
    this.id = idOf(key)
    this.key = key
    this.bytes = ENTRY_OVERHEAD_BYTES + this.id.length + (this.id === key ? 0 : 2 * key.length)
  }

  /** Keeps the value if it is missing, and can be kept. */
  fill (value: string | undefined): void {
    if (this.value !== undefined || value === undefined) return
    if (value.length > VALUE_LENGTH_MAX || !isLossless(value)) return
    this.value = value
    this.textLength = this.key.length + value.length
    this.bytes += heapBytesOf(value)
  }
}

/** Invariant: while a span is valid, its entries are all keys of the store from `gte` to before `lt`, in order. */
export class Span extends Item {
  /** The bounds are ids. */
  readonly gte: string
  lt: string
  entries: Entry[]
  /** Whether a read has wanted values here. If not, a write keeps none. */
  wantsValues: boolean
  /** The number of writes since the last read. */
  unreadWrites = 0

  constructor (table: ItemTable, since: number, { gte, lt, entries, wantsValues }: Extent) {
    super(table, since)
    this.awaits = null
    this.gte = gte
    this.lt = lt
    this.entries = entries
    this.wantsValues = wantsValues
  }
}

/** The contents of a span. */
export type Extent = Pick<Span, 'gte' | 'lt' | 'entries' | 'wantsValues'>

/** A span cannot leave a key out, so there is no span around a key that fails this test. */
export function isCacheableKey (key: string): boolean {
  return !isTooLong(key) && isLossless(key)
}

/** The index of the first entry at or after this id. */
export function indexIn (entries: readonly Entry[], id: string): number {
  return countWhile(entries, entry => entry.id < id)
}

export function sizeOf ({ gte, lt, entries }: Extent): number {
  let bytes = SPAN_OVERHEAD_BYTES + gte.length + lt.length
  for (const entry of entries) bytes += entry.bytes
  return bytes
}
