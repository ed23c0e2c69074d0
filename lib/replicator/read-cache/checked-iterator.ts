/** The private API of an iterator of the store. */
interface StoreIterator {
  readonly limit: number
  _nextv (size: number, options: object): Promise<unknown[]>
}

/**
 * Makes an iterator fail if LevelDB has skipped a table or block, as it does when descriptors run out. classic-level
 * reports that only if a read passes the iterator's limit, so the last read asks for one more entry.
 */
export function checked<Given extends object> (iterator: Given): Given {
  const inner = iterator as unknown as StoreIterator
  const { _nextv } = inner
  let left = inner.limit
  inner._nextv = async (size, options) => {
    const entries = await _nextv.call(inner, size === left ? size + 1 : size, options)
    // An iterator that filters split keys leaves the limit to its caller.
    if (entries.length > size) entries.pop()
    left -= entries.length
    return entries
  }
  return iterator
}
