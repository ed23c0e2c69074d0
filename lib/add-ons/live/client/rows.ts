import { countWhile } from '../../../base/binary-search.ts'
import type { Range } from './range.ts'
import { toBinary } from './store.ts'

/** How a snapshot differs from the one before. Each array is in key order. */
export interface CollectionChanges<K = string, V = string> {
  readonly inserted: Array<[key: K, value: V]>
  readonly updated: Array<[key: K, value: V]>
  /** With the values that they had. */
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

/** The decoded rows of a range, in key order. A row is decoded again only when its bytes change. */
export class Rows<K, V> {
  /** These two are replaced when they change, and never modified. */
  keys: readonly K[] = []
  values: readonly V[] = []
  readonly #range: Range<K, V>
  #rows: Array<Row<K, V>> = []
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
    const [before, merged]: [Array<Row<K, V>>, Array<Row<K, V>>] = [this.#rows, []]
    /** The rows before this index have been merged. Updates are made in place, and need no merge. */
    let next = 0
    for (const id of [...byId.keys()].sort()) {
      const index = this.#indexOf(id)
      const old = before[index]?.id === id ? before[index] : undefined
      const row = this.#rowOf(id, byId.get(id), old)
      if (row === old) continue
      if (row && old) {
        before[index] = row
        changes.updated.push([row.key, row.value])
        continue
      }
      while (next < index) merged.push(before[next++] as Row<K, V>)
      if (row) {
        merged.push(row)
        changes.inserted.push([row.key, row.value])
      } else if (old) {
        next++
        changes.deleted.push([old.key, old.value])
      }
    }
    const haveKeysChanged = changes.inserted.length + changes.deleted.length > 0
    if (haveKeysChanged) {
      this.#rows = merged.concat(before.slice(next))
      this.keys = this.#rows.map(row => row.key)
    }
    if (haveKeysChanged || changes.updated.length > 0) this.values = this.#rows.map(row => row.value)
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
