/**
 * A list that makes an item each time it is asked for one, and keeps none. As objects, the operations of one write can
 * take thirty times its bytes, which is more than a small heap has.
 */
export class LazyList<Item> implements Iterable<Item> {
  readonly #source: { readonly length: number }
  /** Takes an index from 0 to below `length`. */
  readonly at: (index: number) => Item

  /** The list's length is always that of `source`, even if `source` grows. */
  constructor (source: { readonly length: number }, at: (index: number) => Item) {
    this.#source = source
    this.at = at
  }

  get length (): number { return this.#source.length }

  mapLazily<Result> (convert: (item: Item) => Result): LazyList<Result> {
    return new LazyList(this, index => convert(this.at(index)))
  }

  map<Result> (convert: (item: Item) => Result): Result[] {
    return this.mapLazily(convert).slice()
  }

  slice (start = 0, end = this.length): Item[] {
    const items: Item[] = []
    for (let index = start; index < end; index++) items.push(this.at(index))
    return items
  }

  * [Symbol.iterator] (): Iterator<Item> {
    for (let index = 0; index < this.length; index++) yield this.at(index)
  }
}
