import type { Bounds } from '../../database/decoder.ts'

/** The range is given as for an iterator. Without bounds, it is the whole database or sublevel. */
export interface EraseOptions<K = unknown> extends Bounds<K> {
  /** The sublevel that contains the range. `db` is an alias. */
  sublevel?: object | undefined
  db?: object | undefined
  /** The encoding of the bounds, as for an iterator. */
  keyEncoding?: unknown
  /**
   * How long a node waits when something, such as an open snapshot or an archive, blocks the erasure. Anything that
   * still blocks the erasure after this time is listed in the report.
   * @defaultValue 30000
   */
  waitMs?: number | undefined
  /** Cancels the erasure, which rejects with `LEVEL_ABORTED`. The other nodes stop within 30 s. */
  signal?: AbortSignal | undefined
}

export interface ErasedNode {
  id: string
  name: string
  role: 'member' | 'witness' | 'observer'
  /** Whether the node has verified that its log and tables no longer hold the values. */
  done: boolean
  /** Why the node is not done; empty if it is. */
  why: string
}

export const remainingKinds = ['archive', 'exchange', 'set-aside', 'scrub-record', 'observer'] as const

/** A place that may still have the values, and that an erasure does not change. */
export interface RemainingCopy {
  kind: typeof remainingKinds[number]
  /** The reporting node's name, or else its id. */
  node: string
  /** The archive's folder, the exchange's name, or the directory; empty for the other kinds. */
  where: string
}

export interface EraseReport {
  /** Whether all `nodes` are done. See also `remaining`. */
  complete: boolean
  /** All members, and the connected observers. */
  nodes: ErasedNode[]
  remaining: RemainingCopy[]
}
