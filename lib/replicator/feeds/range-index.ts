import { compareBytes } from '../../base/bytes.ts'
import type { Tree } from '../../base/treap.ts'
import { Treap } from '../../base/treap.ts'
import type { KeyRange } from '../../core/model/read-set.ts'

interface Item<T> {
  readonly from: Uint8Array
  readonly to: Uint8Array
  /** Tells apart ranges that begin with the same key. */
  readonly order: number
  readonly value: T
}

/** An interval tree: finds the ranges that hold a key without looking at the others. */
export class RangeIndex<T> {
  readonly #treap = new Treap<Item<T>>(
    (a, b) => compareBytes(a.from, b.from) || a.order - b.order,
    (a, b) => compareBytes(a.to, b.to) < 0 ? b : a
  )

  readonly #items = new Map<T, Item<T>>()
  #tree: Tree<Item<T>> = null
  #added = 0

  get size (): number {
    return this.#items.size
  }

  add ([from, to]: KeyRange, value: T): void {
    const item = { from, to, order: this.#added++, value }
    this.#items.set(value, item)
    this.#tree = this.#treap.add(this.#tree, item)
  }

  remove (value: T): void {
    const item = this.#items.get(value)
    if (item === undefined) return
    this.#items.delete(value)
    this.#tree = this.#treap.remove(this.#tree, item)
  }

  /** Whether any range holds this key. */
  covers (key: Uint8Array): boolean {
    let tree = this.#tree
    while (tree !== null) {
      if (compareBytes(tree.item.from, key) > 0) {
        tree = tree.left
        continue
      }
      // All ranges on the left begin before the key, too.
      const { item, left } = tree
      if (compareBytes(item.to, key) > 0 || (left !== null && compareBytes(left.top.to, key) > 0)) return true
      tree = tree.right
    }
    return false
  }

  visit (key: Uint8Array, fn: (value: T) => void): void {
    visit(this.#tree, key, fn)
  }
}

function visit<T> (tree: Tree<Item<T>>, key: Uint8Array, fn: (value: T) => void): void {
  while (tree !== null) {
    if (compareBytes(tree.item.from, key) > 0) {
      tree = tree.left
      continue
    }
    if (compareBytes(tree.top.to, key) <= 0) return
    visit(tree.left, key, fn)
    if (compareBytes(tree.item.to, key) > 0) fn(tree.item.value)
    tree = tree.right
  }
}
