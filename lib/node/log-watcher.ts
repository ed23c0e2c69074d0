import type { Core } from '../core/core.ts'
import type { Group } from '../core/model/entry.ts'
import type { ReplicatorError } from '../base/errors.ts'

/** Receives the log's groups as they are applied. */
export interface LogWatcher {
  /** Returns the position up to which applies must not be deferred. Called after each core step. */
  neededThrough (core: Core): number
  onApplied (groups: readonly Group[]): void
  /** Called when a snapshot transfer begins, which leaves a gap in the applied groups. */
  onReset (): void
  onStopped (error: ReplicatorError): void
}
