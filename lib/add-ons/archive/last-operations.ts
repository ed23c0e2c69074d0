import { tmpdir } from 'node:os'
import type { AnyLevel } from '../../base/any-level.ts'
import type { Operation } from '../../wire/operations.ts'
import type { Write } from './content.ts'
import { directoryOfStore } from './durability.ts'
import { SpillingMap } from './spilling-map.ts'

export interface RestoredWrite extends Write {
  /** The operations that no later one on the same key supersedes. */
  readonly last: readonly Operation[]
}

/**
 * Finds the last operation on each key in the files of a restore. The restore writes only these, because any other
 * value may have been erased, and would stay in the files of the new database.
 */
export class LastOperations {
  /** Whether any operation, last or not, has a TTL. */
  hasTtls = false
  readonly #directory: string
  /** For each key, the number of its last operation so far. */
  #numbers: SpillingMap
  /** For each file, the number of its first operation. The last element is the number of all operations. */
  #starts = [0]
  /** One bit per operation: whether it is the last on its key. */
  #isLast = new Uint8Array(0)

  /** `into`: the database or the directory that is restored into. */
  constructor (into: AnyLevel | string) {
    // The system's temporary directory may be read-only, or in memory.
    this.#directory = typeof into === 'string' ? into : directoryOfStore(into) ?? tmpdir()
    this.#numbers = new SpillingMap(this.#directory)
  }

  /** Records one file's writes; call in file order. Index 0 resets everything, for another restore plan. */
  async add (index: number, writes: readonly Write[]): Promise<void> {
    if (index === 0) {
      await this.close()
      this.#numbers = new SpillingMap(this.#directory)
      this.#starts = [0]
    }
    let number = this.#starts[index] as number
    for (const { operations } of writes) {
      for (const operation of operations) {
        this.hasTtls ||= operation.type === 'put' && typeof operation.lasts === 'number'
        const spilled = this.#numbers.set(base64(operation.key), String(number++))
        if (spilled !== undefined) await spilled
      }
    }
    this.#starts.push(number)
  }

  /** Call it after the last `add()`, and before `select()`. */
  async finish (): Promise<void> {
    const bits = new Uint8Array(Math.ceil((this.#starts.at(-1) as number) / 8))
    await this.#numbers.drain((key, value) => {
      const number = Number(value)
      const at = Math.floor(number / 8)
      bits[at] = (bits[at] as number) | (1 << (number % 8))
    })
    this.#isLast = bits
  }

  /** Marks the final operations among the writes given to `add()` for this index. Decodes lazily, on each iteration. */
  select (index: number, writes: readonly Write[]): Iterable<RestoredWrite> {
    return { [Symbol.iterator]: () => this.#select(this.#starts[index] as number, writes) }
  }

  /** Frees the temporary files. Always call this; `select()` still works afterwards. */
  close (): Promise<void> { return this.#numbers.close() }

  * #select (first: number, writes: readonly Write[]): Generator<RestoredWrite> {
    let next = first
    for (const { number, time, key, operations } of writes) {
      const last: Operation[] = []
      for (const operation of operations) {
        if (((this.#isLast[Math.floor(next / 8)] as number) & (1 << (next % 8))) !== 0) last.push(operation)
        next++
      }
      yield { number, time, key, operations, last }
    }
  }
}

export function base64 (bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64')
}
