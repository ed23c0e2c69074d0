import { compareBytes, concat } from '../base/bytes.ts'
import { toBytes } from '../base/text.ts'
import type { KeyRange } from '../core/model/read-set.ts'
import type { Candidates } from './key-index.ts'
import type { ChunkIterator, Data } from './private-api.ts'

export interface IndexedOptions {
  readonly candidates: Candidates
  readonly range: KeyRange
  readonly reverse: boolean
  /** Negative means unlimited. */
  readonly limit: number
  readonly nextvMax: number
  /** The wrapped database's key prefix in the root database. */
  readonly prefix: Uint8Array
  readonly getMany: (keys: readonly Uint8Array[]) => Promise<Array<Uint8Array | undefined>>
}

/** Emulates a store iterator with point reads of the keys in a `KeyIndex`. */
export class IndexedIterator implements ChunkIterator {
  readonly #options: IndexedOptions
  #keys: Iterator<Uint8Array, void, void>
  #left: number

  constructor (options: IndexedOptions) {
    this.#options = options
    this.#keys = options.candidates(options.range, options.reverse)
    this.#left = options.limit < 0 ? Infinity : options.limit
  }

  async nextv (size: number): Promise<unknown[]> {
    const { prefix, nextvMax, getMany } = this.#options
    const wanted = Math.min(size, nextvMax, this.#left)
    const entries: Array<[Uint8Array, Uint8Array]> = []
    while (entries.length < wanted) {
      const keys = this.#take(wanted - entries.length)
      if (keys.length === 0) break
      for (const [i, value] of (await getMany(keys)).entries()) {
        if (value !== undefined) entries.push([concat(prefix, keys[i] as Uint8Array), value])
      }
    }
    this.#left -= entries.length
    return entries
  }

  seek (target: Data): void {
    const { candidates, range: [from, to], reverse, prefix } = this.#options
    const key = new Uint8Array(toBytes(target).subarray(prefix.length))
    const isInside = compareBytes(key, from) >= 0 && compareBytes(key, to) < 0
    const rest: KeyRange = reverse ? [from, concat(key, new Uint8Array(1))] : [key, to]
    this.#keys = candidates(isInside ? rest : [to, to], reverse)
  }

  async close (): Promise<void> {
    this.#left = 0
  }

  #take (count: number): Uint8Array[] {
    const keys: Uint8Array[] = []
    for (let next; keys.length < count && (next = this.#keys.next()).done !== true;) keys.push(next.value)
    return keys
  }
}
