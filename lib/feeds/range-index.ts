import type { KeyRange } from '../core/model/read-set.ts'
import { compareBytes } from '../wire/bytes.ts'

interface Item<T> {
  readonly range: KeyRange
  readonly value: T
  /** The highest end of this range and all before it. */
  reach: Uint8Array
}

/** Finds the ranges that hold a key without looking at all of them. */
export class RangeIndex<T> {
  /** By their beginnings. */
  readonly #items: Array<Item<T>> = []

  get size (): number {
    return this.#items.length
  }

  add (range: KeyRange, value: T): void {
    const at = this.#after(range[0])
    this.#items.splice(at, 0, { range, value, reach: range[1] })
    this.#extend(at)
  }

  remove (range: KeyRange, value: T): void {
    for (let i = this.#after(range[0]) - 1; i >= 0; i--) {
      if ((this.#items[i] as Item<T>).value !== value) continue
      this.#items.splice(i, 1)
      return this.#extend(i)
    }
  }

  visit (key: Uint8Array, fn: (value: T) => void): void {
    for (let i = this.#after(key) - 1; i >= 0; i--) {
      const { range, value, reach } = this.#items[i] as Item<T>
      if (compareBytes(reach, key) <= 0) return
      if (compareBytes(range[1], key) > 0) fn(value)
    }
  }

  /** Of the first item that begins after this key. */
  #after (key: Uint8Array): number {
    let low = 0
    let high = this.#items.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (compareBytes((this.#items[middle] as Item<T>).range[0], key) <= 0) low = middle + 1
      else high = middle
    }
    return low
  }

  /** What is at or after this place has changed. */
  #extend (from: number): void {
    let before = this.#items[from - 1]?.reach ?? new Uint8Array(0)
    for (let i = from; i < this.#items.length; i++) {
      const item = this.#items[i] as Item<T>
      const reach = compareBytes(before, item.range[1]) > 0 ? before : item.range[1]
      // From here on, everything is as it was.
      if (i > from && item.reach === reach) return
      item.reach = before = reach
    }
  }
}
