/** The private API of an iterator of the store. */
interface StoreIterator {
  readonly limit: number
  _nextv (size: number, options: object): Promise<unknown[]>
}

/** What an iterator has returned so far. */
export interface Progress {
  count: number
  /** Whether LevelDB has reached the limit or the end without an error. Until then, the entries may have a gap. */
  isComplete: boolean
}

/**
 * Makes an iterator fail if LevelDB has skipped a table or block, as it does when descriptors run out. classic-level
 * reports that only if a read passes the iterator's limit or its end, so the last read asks for one more entry.
 */
export function check (iterator: object): Readonly<Progress> {
  const inner = iterator as StoreIterator
  const { _nextv, limit } = inner
  const progress: Progress = { count: 0, isComplete: false }
  inner._nextv = async (size, options) => {
    const entries = await _nextv.call(inner, progress.count + size === limit ? size + 1 : size, options)
    // An iterator that filters split keys leaves the limit to its caller.
    const hasSurplus = entries.length > size
    if (hasSurplus) entries.pop()
    progress.count += entries.length
    if (entries.length === 0) {
      progress.isComplete = true
    } else if (progress.count === limit && !hasSurplus) {
      // The read may have stopped at its byte limit instead. If not, this one needs no I/O.
      progress.isComplete = (await _nextv.call(inner, 1, options)).length === 0
    }
    return entries
  }
  return progress
}
