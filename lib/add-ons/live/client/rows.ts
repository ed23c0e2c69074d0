import { countWhile } from '../../../base/binary-search.ts'
import type { Range } from './range.ts'
import { toBinary } from './store.ts'

/** How a snapshot differs from the one before. Each array is in key order. */
export interface CollectionChanges<K = string, V = string> {
  readonly inserted: Array<[key: K, value: V]>
  readonly updated: Array<[key: K, value: V]>
  /** The deleted rows, with their last values. */
  readonly deleted: Array<[key: K, value: V]>
}

/** A put, or without a value, a del. */
export type Write = readonly [key: Uint8Array, value: Uint8Array | undefined]

interface Row<K, V> {
  readonly id: string
  /** The stored value, which tells whether a write changes it. A string needs less memory than a typed array. */
  readonly stored: string
  readonly key: K
  readonly value: V
}

/** Inserts a row before an index, or without a row, deletes the one there. */
type Edit<K, V> = readonly [index: number, row: Row<K, V> | undefined]

/** Each splice moves the rest of its array, so more edits than this are merged in one pass. */
const SPLICES_MAX = 8

/** May modify `items`. The edits are in order, and have the indexes from before the first. */
function edited<K, V, Item> (items: Item[], edits: Array<Edit<K, V>>, itemOf: (row: Row<K, V>) => Item): Item[] {
  if (edits.length <= SPLICES_MAX) {
    for (const [index, row] of [...edits].reverse()) {
      if (row) items.splice(index, 0, itemOf(row))
      else items.splice(index, 1)
    }
    return items
  }
  const merged: Item[] = []
  let next = 0
  for (const [index, row] of edits) {
    while (next < index) merged.push(items[next++] as Item)
    if (row) merged.push(itemOf(row))
    else next++
  }
  return merged.concat(items.slice(next))
}

/** The decoded rows of a range, in key order. A row is decoded again only when its bytes change. */
export class Rows<K, V> {
  /** `keys` and `values` are replaced on change, never modified. */
  keys: readonly K[] = []
  values: readonly V[] = []
  readonly #range: Range<K, V>
  #rows: Array<Row<K, V>> = []
  /**
   * The working arrays, since copying them is several times faster than mapping `#rows`. Readers get only copies,
   * because they might sort them.
   */
  #keys: K[] = []
  #values: V[] = []
  /** The rows that cannot be decoded, by id. */
  readonly #broken = new Map<string, { stored: string, error: Error }>()

  constructor (range: Range<K, V>) { this.#range = range }

  get error (): Error | undefined { return this.#broken.values().next().value?.error }

  get (key: K): V | undefined {
    const id = this.#range.idOf(key)
    const row = this.#rows[this.#indexOf(id)]
    return row?.id === id ? row.value : undefined
  }

  /** The last write of a key counts. `isReplacement`: all other rows are deleted. */
  apply (writes: readonly Write[], isReplacement: boolean): CollectionChanges<K, V> {
    const byId = new Map<string, Write | undefined>()
    if (isReplacement) {
      for (const { id } of this.#rows) byId.set(id, undefined)
      for (const id of this.#broken.keys()) byId.set(id, undefined)
    }
    for (const write of writes) {
      const id = toBinary(write[0])
      if (this.#range.has(id)) byId.set(id, write)
    }
    const changes: CollectionChanges<K, V> = { inserted: [], updated: [], deleted: [] }
    const edits: Array<Edit<K, V>> = []
    for (const id of [...byId.keys()].sort()) {
      const index = this.#indexOf(id)
      const old = this.#rows[index]?.id === id ? this.#rows[index] : undefined
      const row = this.#rowOf(id, byId.get(id), old)
      if (row === old) continue
      const { key, value } = (row ?? old) as Row<K, V>
      if (row && old) {
        this.#rows[index] = row
        this.#values[index] = value
        changes.updated.push([key, value])
      } else {
        edits.push([index, row])
        changes[row ? 'inserted' : 'deleted'].push([key, value])
      }
    }
    if (edits.length > 0) {
      this.#rows = edited(this.#rows, edits, row => row)
      this.#keys = edited(this.#keys, edits, row => row.key)
      this.#values = edited(this.#values, edits, row => row.value)
      this.keys = this.#keys.slice()
    }
    if (edits.length + changes.updated.length > 0) this.values = this.#values.slice()
    return changes
  }

  #indexOf (id: string): number { return countWhile(this.#rows, row => row.id < id) }

  /** Undefined if the row is deleted, or cannot be decoded. */
  #rowOf (id: string, write: Write | undefined, old: Row<K, V> | undefined): Row<K, V> | undefined {
    if (write?.[1] === undefined) {
      this.#broken.delete(id)
      return undefined
    }
    const stored = toBinary(write[1])
    if (stored === (old ?? this.#broken.get(id))?.stored) return old
    try {
      const [key, value] = this.#range.decode(write[0], write[1])
      this.#broken.delete(id)
      return { id, stored, key: old ? old.key : key, value }
    } catch (error) {
      this.#broken.set(id, { stored, error: error as Error })
      return undefined
    }
  }
}
