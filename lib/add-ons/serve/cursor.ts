import type { AbstractIterator } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { tooLarge } from '../../database/too-large.ts'
import type { EntriesPiece } from '../../wire/client-messages.ts'
import { CALL_KEYS_MAX } from '../../wire/client-messages.ts'
import type { HeldResource } from './handles.ts'
import { lostError } from './handles.ts'
import type { Rights } from './rights.ts'
import type { SizeEstimator } from './value-sizes.ts'
import { SMALL_BYTES } from './value-sizes.ts'

/** A piece ends with the entry that takes it beyond this. */
export const PIECE_BYTES = 256 * 1024

/** What an entry takes as objects, beside its bytes. */
export const ENTRY_BYTES = 512

/** The first read of a piece has so many entries; a piece of up to twice as many small ones takes a single read. */
const FIRST_ENTRIES = 16

const EMPTY = new Uint8Array(0)

/**
 * How many of a piece's `count` entries to read next, when it has so many with so many bytes. Not every store limits
 * the bytes of a read, so the reads grow only while the entries turn out to be small.
 */
export function stepOf (count: number, entries: number, bytes: number, sizes: SizeEstimator): number {
  if (entries > 0) return Math.min(count - entries, Math.ceil((PIECE_BYTES - bytes) / (1 + bytes / entries)))
  return count <= 2 * FIRST_ENTRIES && sizes.ofAny <= SMALL_BYTES ? count : Math.min(count, FIRST_ENTRIES)
}

/** Reads `count` entries, or all that are left, and closes the iterator. Throws if they do not fit into a piece. */
export async function readTextPiece (
  iterator: AbstractIterator<AnyLevel, string, string>, count: number, sizes: SizeEstimator
): Promise<Array<[string, string]>> {
  const entries: Array<[string, string]> = []
  try {
    for (let length = 0; entries.length < count;) {
      const step = await iterator.nextv(stepOf(count, entries.length, length, sizes))
      if (step.length === 0) break
      sizes.onRead(step.map(([key]) => key), step.map(([, value]) => value))
      for (const [key, value] of step) length += key.length + value.length
      if (length >= PIECE_BYTES) throw tooLarge('These entries are too large for one call: use an iterator')
      entries.push(...step)
    }
    return entries
  } finally {
    await iterator.close()
  }
}

/** The node's side of a client's iterator. */
export class Cursor implements HeldResource {
  readonly #iterator: AbstractIterator<AnyLevel, Uint8Array, Uint8Array | undefined>
  readonly #rights: Rights
  readonly #sizes: SizeEstimator
  readonly #hasValues: boolean
  #readBytes = 0
  #isClosed = false
  /** What was read and has not fitted into a piece, the next entry last. */
  #ahead: Array<[Uint8Array, Uint8Array | undefined]> = []

  constructor (
    iterator: AbstractIterator<AnyLevel, Uint8Array, any>, rights: Rights, sizes: SizeEstimator, hasValues: boolean
  ) {
    this.#sizes = sizes
    this.#iterator = iterator
    this.#rights = rights
    this.#hasValues = hasValues
  }

  /** The estimated bytes of the last read, which the store may keep, and of what is left of it here. */
  get heldBytes (): number { return this.#readBytes + ENTRY_BYTES * this.#ahead.length }

  async next (size: number, target?: Uint8Array): Promise<EntriesPiece> {
    if (this.#isClosed) throw lostError()
    if (target !== undefined) {
      this.#iterator.seek(this.#rights.bound(target))
      this.#ahead = []
    }
    const entries: Array<{ key: Uint8Array, value: Uint8Array }> = []
    const count = Math.min(size, CALL_KEYS_MAX)
    for (let bytes = 0; entries.length < count && bytes < PIECE_BYTES;) {
      if (this.#ahead.length === 0) await this.#read(stepOf(count, entries.length, bytes, this.#sizes))
      const entry = this.#ahead.pop()
      if (entry === undefined) return { entries, isEnd: true }
      const value = this.#hasValues ? entry[1] ?? EMPTY : EMPTY
      entries.push({ key: this.#rights.toClient(entry[0]), value })
      bytes += entry[0].length + value.length
    }
    return { entries, isEnd: false }
  }

  close (): Promise<void> {
    this.#isClosed = true
    return this.#iterator.close()
  }

  async #read (count: number): Promise<void> {
    const entries = await this.#iterator.nextv(count)
    if (this.#isClosed) throw lostError()
    const [lastKey] = entries.at(-1) ?? []
    if (lastKey === undefined) return
    if (this.#hasValues) this.#sizes.onRead(entries.map(([key]) => key), entries.map(([, value]) => value))
    // Without values, the store still holds the block of the last key.
    this.#readBytes = entries.reduce((sum, [key, value]) => sum + key.length + (value?.length ?? 0), 0) +
      (this.#hasValues ? 0 : this.#sizes.known(lastKey))
    this.#ahead = entries.reverse()
  }
}
