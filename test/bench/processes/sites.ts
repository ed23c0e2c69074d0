import type { Entry } from './entries.ts'

/** Two databases on disk in this process, of which the target replicates the source when it is told to. Neither syncs. */
export interface Sites {
  /** One batch, at the source. */
  write (entries: readonly Entry[]): Promise<void>
  /** One batch, at the source. */
  remove (keys: readonly string[]): Promise<void>
  put (entry: Entry): Promise<void>
  /** Resolves when the source has done its own work for all writes so far. */
  settle (): Promise<void>
  /** Drops as much of the deleted keys as the system can. */
  collect (): Promise<void>
  /** Connects, and resolves when the target has everything. */
  copy (): Promise<void>
  disconnect (): Promise<void>
  /** Replicates continuously, and calls this with each key that the change feed of the target gives. */
  follow (onKey: (key: string) => void): Promise<void>
  /** Keys and values, in key order. */
  read (site: 'source' | 'target'): AsyncIterable<[string, string]>
  close (): Promise<void>
}

export const batchSize = 1000
