/**
 * An immutable sorted set; null is the empty one. A change takes logarithmic time, and shares the unchanged subtrees.
 */
export type Tree<Item> = {
  readonly item: Item
  readonly left: Tree<Item>
  readonly right: Tree<Item>
  readonly priority: number
  /** The greatest item of this subtree according to the treap's `greater`. */
  readonly top: Item
} | null

type Branch<Item> = NonNullable<Tree<Item>>

/** The operations on trees that share a sort order. */
export class Treap<Item> {
  readonly #compare: (a: Item, b: Item) => number
  readonly #greater: (a: Item, b: Item) => Item
  #random = 0x2545f491

  /** `greater` picks one of two items by a second order, such as the ends of intervals. */
  constructor (compare: (a: Item, b: Item) => number, greater: (a: Item, b: Item) => Item = a => a) {
    this.#compare = compare
    this.#greater = greater
  }

  /** Returns the same tree if it has an equal item. */
  add (tree: Tree<Item>, item: Item): Branch<Item> {
    if (tree === null) return { item, left: null, right: null, priority: this.#priority(), top: item }
    const order = this.#compare(item, tree.item)
    if (order === 0) return tree
    const before = order < 0 ? tree.left : tree.right
    const child = this.add(before, item)
    if (child === before) return tree
    if (child.priority <= tree.priority) {
      return order < 0 ? this.#with(tree, child, tree.right) : this.#with(tree, tree.left, child)
    }
    return order < 0
      ? this.#with(child, child.left, this.#with(tree, child.right, tree.right))
      : this.#with(child, this.#with(tree, tree.left, child.left), child.right)
  }

  /** Returns the same tree if it has no equal item. */
  remove (tree: Tree<Item>, item: Item): Tree<Item> {
    if (tree === null) return null
    const order = this.#compare(item, tree.item)
    if (order === 0) return this.#join(tree.left, tree.right)
    const left = order < 0 ? this.remove(tree.left, item) : tree.left
    const right = order > 0 ? this.remove(tree.right, item) : tree.right
    return left === tree.left && right === tree.right ? tree : this.#with(tree, left, right)
  }

  /** The items from `from` on and before `to`, in order or in reverse. */
  * between (tree: Tree<Item>, from: Item, to: Item, reverse: boolean): Generator<Item, void, void> {
    const path: Array<Branch<Item>> = []
    for (;;) {
      while (tree !== null) {
        if (this.#compare(tree.item, from) < 0) tree = tree.right
        else if (this.#compare(tree.item, to) >= 0) tree = tree.left
        else {
          path.push(tree)
          tree = reverse ? tree.right : tree.left
        }
      }
      const next = path.pop()
      if (next === undefined) return
      yield next.item
      tree = reverse ? next.left : next.right
    }
  }

  #join (left: Tree<Item>, right: Tree<Item>): Tree<Item> {
    if (left === null || right === null) return left ?? right
    return left.priority > right.priority
      ? this.#with(left, left.left, this.#join(left.right, right))
      : this.#with(right, this.#join(left, right.left), right.right)
  }

  #with ({ item, priority }: Branch<Item>, left: Tree<Item>, right: Tree<Item>): Branch<Item> {
    let top = left === null ? item : this.#greater(item, left.top)
    if (right !== null) top = this.#greater(top, right.top)
    return { item, left, right, priority, top }
  }

  /** Xorshift, so that a simulation repeats exactly. */
  #priority (): number {
    this.#random ^= this.#random << 13
    this.#random ^= this.#random >>> 17
    this.#random ^= this.#random << 5
    return this.#random >>> 2
  }
}
