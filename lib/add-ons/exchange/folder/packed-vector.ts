/**
 * A folder can hold thousands of headers, each with three vectors of thousands of writers. As a `Map`, a vector takes
 * about 60 bytes of the heap for each writer. A packed one takes 8 bytes, outside of the heap.
 */
import type { Header } from '../model/delta.ts'
import type { Vector } from '../model/vector.ts'

/** Assigns stable array indexes to the writers of similar vectors. */
interface WriterTable {
  readonly writers: string[]
  readonly numbers: Map<string, number>
}

type Entries = ReturnType<Vector['entries']>

export class HeaderPacker {
  /**
   * Keyed by a header's lowest writer id, which seldom changes. Push-only sites share no writers, so each gets its own
   * table.
   */
  readonly #tables = new Map<string, WriterTable>()

  /** Returns an equal header, whose vectors may list their writers in another order. */
  pack (header: Header): Header {
    let least = ''
    for (const writer of header.vector.keys()) if (least === '' || writer < least) least = writer
    const table: WriterTable = this.#tables.get(least) ?? { writers: [], numbers: new Map() }
    this.#tables.set(least, table)
    const pack = (vector: Vector): Vector => vector.size === 0 ? vector : new PackedVector(vector, table)
    return { ...header, vector: pack(header.vector), since: pack(header.since), horizon: pack(header.horizon) }
  }
}

class PackedVector implements Vector {
  readonly size: number
  readonly #table: WriterTable
  /** Indexed by writer number; 0 for an absent writer. */
  readonly #counters: Float64Array

  constructor (vector: Vector, table: WriterTable) {
    const { writers, numbers } = this.#table = table
    for (const writer of vector.keys()) if (!numbers.has(writer)) numbers.set(writer, writers.push(writer) - 1)
    this.size = vector.size
    this.#counters = new Float64Array(writers.length)
    for (const [writer, counter] of vector) this.#counters[numbers.get(writer) as number] = counter
  }

  get (writer: string): number | undefined {
    const number = this.#table.numbers.get(writer)
    return number === undefined ? undefined : this.#counters[number] || undefined
  }

  has (writer: string): boolean { return this.get(writer) !== undefined }

  /** Hand-written, because every vector comparison iterates, and a generator is slower. */
  [Symbol.iterator] (): Entries {
    const [{ writers }, counters] = [this.#table, this.#counters]
    let number = -1
    const next = (): unknown => {
      do number++; while (number < counters.length && counters[number] === 0)
      const done = number >= counters.length
      return { done, value: done ? undefined : [writers[number], counters[number]] }
    }
    return { next } as unknown as Entries
  }

  entries (): Entries { return this.#unpack().entries() }

  keys (): ReturnType<Vector['keys']> { return this.#unpack().keys() }

  values (): ReturnType<Vector['values']> { return this.#unpack().values() }

  forEach (...args: Parameters<Vector['forEach']>): void { this.#unpack().forEach(...args) }

  #unpack (): Vector { return new Map<string, number>(this) }
}
