/**
 * When merged calls fail, each is repeated alone, and the merge's error is dropped. That would hide a bug in the merge,
 * so such fallbacks report to a watcher, which only this package's tests install.
 */
export interface MergeWatcher {
  /** A merge has dropped `error`. `calls` are any objects that identify the calls which it repeats. */
  onDropped (error: unknown, calls: readonly object[]): void
  /** A call has failed with an error that its caller gets. */
  onFailed (error: unknown, call: object): void
}

export const MERGE_WATCHER = Symbol.for('quorum-level.merge-watcher')

export function mergeWatcher (): MergeWatcher | undefined {
  return (globalThis as { [MERGE_WATCHER]?: MergeWatcher })[MERGE_WATCHER]
}
