/** Names the key of a `LEVEL_CONFLICT`. See `spec/protocol.md`, "The key of a conflict". */
import { compareBytes } from '../../base/bytes.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { toBytes, toText } from '../../base/text.ts'
import type { ReadTracker } from '../../database/read-tracker.ts'
import { isReserved } from '../../store/keys.ts'

export type KeyDetails = Pick<ReplicatorError, 'table' | 'rowKey' | 'index'>

/** For each database that has tables: finds the table that a key belongs to. */
export const keyDescribers = new WeakMap<object, { describe (key: string): KeyDetails | undefined }>()

/** The errors that have left a transaction. An outer function may rethrow one, and must not rename it. */
const named = new WeakSet<ReplicatorError>()

/** What one call knows about the key that it contends for. */
export class ConflictKey {
  /** The reads of the last attempt that was refused or held back. */
  reads: ReadTracker | null = null
  /** On a node, the log position of those reads. */
  position = 0
  /** A key that an attempt has read, and that another has written: in a commit, or ahead of it in a lane. */
  key: Uint8Array | undefined
  readonly #onFound: ((keys: readonly Uint8Array[]) => void) | undefined

  constructor (onFound?: (keys: readonly Uint8Array[]) => void) {
    this.#onFound = onFound
  }

  /** Picks a key from those that others have written. Calls that commit together must not name each other's keys. */
  offer (written: readonly Uint8Array[], reads = this.reads): void {
    const own = written.filter(key => !isReserved(key) && reads?.includes(key) === true)
    if (own.length === 0) return
    this.key = own[0]
    this.#onFound?.(own)
  }
}

/** Whether a transaction's own conflicts have caused this error, so that `nameConflict()` applies to it. */
export function isUnnamedConflict (error: unknown): error is ReplicatorError {
  return error instanceof ReplicatorError && error.code === codes.conflict && !named.has(error)
}

/** Adds a key of `db` to the error of a conflict, with its table. Leaves other errors as they are. */
export function nameConflict (error: unknown, db: object, key: Uint8Array | undefined): unknown {
  if (!isUnnamedConflict(error)) return error
  named.add(error)
  if (key === undefined) return error
  const text = toText(key)
  const isText = compareBytes(toBytes(text), key) === 0
  if (!isText) return Object.assign(error, { key: new Uint8Array(key) })
  return Object.assign(error, { key: text }, keyDescribers.get(db)?.describe(text))
}

/** For a transaction that several callers share: its key may lie in the reads of only one of them. */
export function withoutConflictKey (error: unknown): unknown {
  if (!(error instanceof ReplicatorError) || error.code !== codes.conflict || error.key === undefined) return error
  const copy = new ReplicatorError(codes.conflict, error.message, { outcome: 'aborted' })
  named.add(copy)
  return copy
}
