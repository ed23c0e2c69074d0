import type { AbstractIterator } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import type { EntriesPiece } from '../../wire/client-messages.ts'
import { CALL_KEYS_MAX } from '../../wire/client-messages.ts'
import type { Handle } from './handles.ts'
import type { Rights } from './rights.ts'

/** A piece ends with the entry that takes it beyond this. */
export const PIECE_BYTES = 256 * 1024

const EMPTY = new Uint8Array(0)

/** The node's side of a client's iterator. */
export class Cursor implements Handle {
  readonly #iterator: AbstractIterator<AnyLevel, Uint8Array, Uint8Array | undefined>
  readonly #rights: Rights
  readonly #hasValues: boolean
  /** What was read and has not fitted into a piece, the next entry last. */
  #ahead: Array<[Uint8Array, Uint8Array | undefined]> = []

  constructor (iterator: AbstractIterator<AnyLevel, Uint8Array, any>, rights: Rights, hasValues: boolean) {
    this.#iterator = iterator
    this.#rights = rights
    this.#hasValues = hasValues
  }

  async next (size: number, target?: Uint8Array): Promise<EntriesPiece> {
    if (target !== undefined) {
      this.#iterator.seek(this.#rights.bound(target))
      this.#ahead = []
    }
    const entries: Array<{ key: Uint8Array, value: Uint8Array }> = []
    const count = Math.min(size, CALL_KEYS_MAX)
    for (let bytes = 0; entries.length < count && bytes < PIECE_BYTES;) {
      if (this.#ahead.length === 0) {
        // Not every store limits the bytes of a read, so the reads grow only while the entries turn out to be small.
        const step = entries.length === 0 ? 16 : Math.ceil((PIECE_BYTES - bytes) / (1 + bytes / entries.length))
        this.#ahead = (await this.#iterator.nextv(Math.min(step, count - entries.length))).reverse()
      }
      const entry = this.#ahead.pop()
      if (entry === undefined) return { entries, isEnd: true }
      const value = this.#hasValues ? entry[1] ?? EMPTY : EMPTY
      entries.push({ key: this.#rights.toClient(entry[0]), value })
      bytes += entry[0].length + value.length
    }
    return { entries, isEnd: false }
  }

  close (): Promise<void> { return this.#iterator.close() }
}
