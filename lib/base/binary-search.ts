/** The first index from `low` to before `high` of which `holds` is false, or `high`. It holds of no later one. */
export function skipWhile (low: number, high: number, holds: (index: number) => boolean): number {
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(middle)) low = middle + 1
    else high = middle
  }
  return low
}

/** How many items at the beginning `holds` is true of. It is true of no later one. */
export function countWhile<Item> (items: ArrayLike<Item>, holds: (item: Item) => boolean): number {
  return skipWhile(0, items.length, index => holds(items[index] as Item))
}
