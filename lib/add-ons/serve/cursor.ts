import type { AbstractIterator } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import type { TextEntry } from '../../base/bounded-reads.ts'
import { lengthOfEntry, readPiece } from '../../base/bounded-reads.ts'
import { tooLarge } from '../../database/too-large.ts'
import type { TtlReader } from '../../replicator/kernel/ttl-at.ts'
import type { EntriesPiece } from '../../wire/client-messages.ts'
import { CALL_KEYS_MAX, valueWithTtl } from '../../wire/client-messages.ts'
import { encode } from '../../wire/codec.ts'
import type { HeldResource } from './handles.ts'
import { lostError } from './handles.ts'
import type { Rights } from './rights.ts'
import type { SizeEstimator } from './value-sizes.ts'
import { SMALL_BYTES } from './value-sizes.ts'

/** A piece (one answer's entries) ends once it reaches this size. */
export const PIECE_BYTES = 256 * 1024

/** The heap overhead per entry. */
export const ENTRY_BYTES = 512

/** The size of a piece's first read. A piece of up to twice as many small entries takes a single read. */
const FIRST_ENTRIES = 16

const EMPTY = new Uint8Array(0)

function firstStepOf (count: number, sizes: SizeEstimator): number {
  return count <= 2 * FIRST_ENTRIES && sizes.ofAny <= SMALL_BYTES ? count : FIRST_ENTRIES
}

/** Reads `count` entries, or all that are left, and closes the iterator. Throws if they do not fit into a piece. */
export async function readTextPiece (
  iterator: AbstractIterator<AnyLevel, string, string>, count: number, sizes: SizeEstimator
): Promise<TextEntry[]> {
  const { items, bytes } = await readPiece({
    firstStep: firstStepOf(count, sizes),
    async next (size) {
      const step = await iterator.nextv(size)
      if (step.length > 0) sizes.onRead(step.map(([key]) => key), step.map(([, value]) => value))
      return step
    },
    sizeOf: lengthOfEntry
  }, count, PIECE_BYTES).finally(() => iterator.close())
  if (bytes >= PIECE_BYTES) throw tooLarge('These entries are too large for one call: use an iterator')
  return items
}

type StoreEntry = [key: Uint8Array, value: Uint8Array | undefined]
type StoreIterator = AbstractIterator<AnyLevel, Uint8Array, Uint8Array | undefined>

/** The range that a cursor reads. */
export interface CursorSource {
  readonly hasValues: boolean
  /** If present, each value is sent with its TTL. */
  readonly readTtls: TtlReader | null
  /** Whether all iterators from `open()` read the same snapshot. */
  readonly isRepeatable: boolean
  /** An iterator over the range, or over the part of it that follows the key `after`. */
  open (after: Uint8Array | undefined): StoreIterator
  close (): Promise<void> | undefined
}

/**
 * The node's side of a client's iterator. Between two calls it can be suspended: it closes the store's iterator, which
 * holds the data of the last read, and keeps only its position. The next read opens another iterator there.
 */
export class Cursor implements HeldResource {
  readonly #source: CursorSource
  readonly #rights: Rights
  readonly #sizes: SizeEstimator
  /** Null while the cursor is suspended. */
  #iterator: StoreIterator | null
  /** Whether the store's iterator covers only the rest of the range, and so cannot seek. */
  #isPartial = false
  /** The last key that was sent, or else the target of the last seek. */
  #position: { after?: Uint8Array, target?: Uint8Array } = {}
  #readBytes = 0
  #isReading = false
  #isAtEnd = false
  #isClosed = false
  /** Entries that were read but not yet sent. */
  #ahead: StoreEntry[] = []

  constructor (source: CursorSource, rights: Rights, sizes: SizeEstimator) {
    this.#source = source
    this.#rights = rights
    this.#sizes = sizes
    this.#iterator = source.open(undefined)
  }

  /** Estimates the memory of the position, the unsent entries, and the last read, which the store may retain. */
  get heldBytes (): number {
    // A running read is charged to the read budget instead.
    if (this.#isReading) return 0
    const { after, target } = this.#position
    return this.#readBytes + ENTRY_BYTES * this.#ahead.length + ((after ?? target)?.length ?? 0)
  }

  get isFinished (): boolean { return this.#isAtEnd && !this.#isReading }

  async next (size: number, target?: Uint8Array): Promise<EntriesPiece> {
    if (this.#isClosed) throw lostError()
    // A keep-alive call leaves the cursor as it is.
    if (size === 0 && target === undefined) return { entries: [], isEnd: false }
    if (this.#isReading) throw Object.assign(new Error('The iterator is being read'), { code: 'LEVEL_ITERATOR_BUSY' })
    this.#isReading = true
    this.#isAtEnd = false
    try {
      if (target !== undefined) await this.#seek(new Uint8Array(this.#rights.bound(target)))
      return await this.#piece(Math.min(size, CALL_KEYS_MAX))
    } finally {
      this.#isReading = false
    }
  }

  async suspend (): Promise<void> {
    if (this.#source.isRepeatable && !this.#isReading) await this.#closeIterator()
  }

  close (): Promise<void> {
    this.#isClosed = true
    return this.#closeIterator().finally(() => this.#source.close())
  }

  async #seek (target: Uint8Array): Promise<void> {
    if (this.#isPartial) await this.#closeIterator()
    this.#iterator?.seek(target)
    this.#position = { target }
    this.#ahead = []
  }

  async #piece (count: number): Promise<EntriesPiece> {
    const valueOf = ([, value]: StoreEntry): Uint8Array => this.#source.hasValues ? value ?? EMPTY : EMPTY
    const { items, bytes, surplus } = await readPiece<StoreEntry>({
      firstStep: firstStepOf(count, this.#sizes),
      next: size => this.#ahead.length > 0 ? Promise.resolve(this.#ahead.splice(0)) : this.#read(size),
      sizeOf: entry => entry[0].length + valueOf(entry).length
    }, count, PIECE_BYTES)
    this.#ahead.push(...surplus)
    const keys = items.map(([key]) => key)
    const entries = items.map(entry => ({ key: this.#rights.toClient(entry[0]), value: valueOf(entry) }))
    if (this.#source.readTtls !== null && keys.length > 0) {
      const ttls = await this.#source.readTtls(keys)
      for (const [i, entry] of entries.entries()) entry.value = encode(valueWithTtl, { ttlMs: ttls[i] ?? 0, ...entry })
    }
    const lastKey = keys.at(-1)
    if (lastKey !== undefined) this.#position = { after: new Uint8Array(lastKey) }
    this.#isAtEnd = entries.length < count && bytes < PIECE_BYTES
    return { entries, isEnd: this.#isAtEnd }
  }

  async #read (count: number): Promise<StoreEntry[]> {
    const entries = await (this.#iterator ?? this.#resume()).nextv(count)
    if (this.#isClosed) throw lostError()
    const [lastKey] = entries.at(-1) ?? []
    if (lastKey === undefined) return entries
    const { hasValues } = this.#source
    if (hasValues) this.#sizes.onRead(entries.map(([key]) => key), entries.map(([, value]) => value))
    // Without values, the store still holds the block of the last key.
    this.#readBytes = entries.reduce((sum, [key, value]) => sum + key.length + (value?.length ?? 0), 0) +
      (hasValues ? 0 : this.#sizes.known(lastKey))
    return entries
  }

  #resume (): StoreIterator {
    if (this.#isClosed) throw lostError()
    const { after, target } = this.#position
    this.#iterator = this.#source.open(after)
    this.#isPartial = after !== undefined
    if (target !== undefined) this.#iterator.seek(target)
    return this.#iterator
  }

  async #closeIterator (): Promise<void> {
    const iterator = this.#iterator
    this.#iterator = null
    this.#ahead = []
    this.#readBytes = 0
    await iterator?.close()
  }
}
