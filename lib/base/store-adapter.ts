/** The key under which a database of `compatLevel()` keeps its `StoreAdapter`, for all copies of this package. */
export const ADAPTER = Symbol.for('quorum-level/compat')

/** What a replicator needs to know about a database of `compatLevel()`. */
export interface StoreAdapter {
  /** The directory for the node's own files. It does not imply that the store is a LevelDB. */
  readonly location: string | undefined
  /** Throws if the options of a call, or an operation, ask for something that would be dropped. */
  readonly checkOptions: (options: unknown) => void
}

export function adapterOf (root: object): StoreAdapter | undefined {
  return (root as { readonly [ADAPTER]?: StoreAdapter })[ADAPTER]
}
