import type { Core } from '../core/core.ts'
import type { Group } from '../core/model/entry.ts'
import type { ReplicatorError } from '../base/errors.ts'

/** Is told of the log as it gets into the data. */
export interface LogWatcher {
  /** The position up to which it needs the log applied without delay. Asked after each step of the core. */
  neededThrough (core: Core): number
  onApplied (groups: readonly Group[]): void
  /** A copy begins: what is applied next does not follow on what was applied last. */
  onReset (): void
  onStopped (error: ReplicatorError): void
}
