/** Longer values are not cached. */
export const VALUE_LENGTH_MAX = 16 * 1024

/** The state of an item whose first read is in flight. */
export const LOADING = Symbol('loading')

/** The items that a write in flight has changed. */
export type Changes = Item[]

/** Holds items of one kind. It must not refer to the database, which a shared pool would then keep alive. */
export interface ItemTable {
  /** The heap that its items take. */
  bytes: number
  /** Removes an item from the table, and from the pool. */
  drop (item: Item): void
}

/**
 * A cached value or span. A value begins as `LOADING`, and a span as valid. Then it alternates between valid and
 * changed by a write. In any state it may be dropped, which is final.
 */
export class Item {
  readonly table: ItemTable
  /** The read or write that the item waits for; null while it is valid. */
  awaits: typeof LOADING | Changes | null = LOADING
  /** The version of the store from which the item is valid. An older snapshot must not use it. */
  since: number
  /** The estimated heap that the item takes. */
  bytes = 0
  /** The number of items that the pool counts it as. */
  count = 0
  /** Its index in the pool; -1 once it is dropped. */
  slot = -1
  /** Whether it was read since the pool last considered it for eviction. */
  isUsed = false

  constructor (table: ItemTable, since: number) {
    this.table = table
    this.since = since
  }

  get isDropped (): boolean { return this.slot < 0 }

  /** Whether the item answers a read of this version of the store. */
  isValidAt (version: number): boolean {
    return this.awaits === null && this.since <= version
  }

  /**
   * Hides the item until a write ends. Returns false if another write in flight has changed it: the order in which
   * the store applies the two is unknown, so the item must be dropped.
   */
  claim (changes: Changes): boolean {
    if (this.awaits === changes) return true
    if (this.awaits !== null && this.awaits !== LOADING) return false
    this.awaits = changes
    changes.push(this)
    return true
  }
}

/** Whether text that the store has decoded gives its bytes back. Invalid UTF-8 decodes to U+FFFD. */
export function isLossless (text: string): boolean {
  return !text.includes('\ufffd')
}

/** The heap that a text's characters take at most. V8 needs two bytes for each, unless all are ASCII. */
export function heapBytesOf (text: string): number {
  return Buffer.byteLength(text) === text.length ? text.length : 2 * text.length
}
