/**
 * Returns the first index in [`low`, `high`) where `holds` is false, or `high`. `holds` must stay false from there on.
 */
export function skipWhile (low: number, high: number, holds: (index: number) => boolean): number {
  while (low < high) {
    const middle = (low + high) >>> 1
    if (holds(middle)) low = middle + 1
    else high = middle
  }
  return low
}

/** Counts the leading items that satisfy `holds`. No later item may satisfy it. */
export function countWhile<Item> (items: ArrayLike<Item>, holds: (item: Item) => boolean): number {
  return skipWhile(0, items.length, index => holds(items[index] as Item))
}
