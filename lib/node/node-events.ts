import type { Progress } from '../core/catch-up/catch-up.ts'
import type { AutopilotEffect } from '../core/model/autopilot.ts'
import type { View } from '../core/model/view.ts'
import type { CloseReason, ReplicatorError } from '../base/errors.ts'
import type { LinkEvents } from '../net/links/owner.ts'
import type { DamageRecord } from '../store/damage.ts'

export interface NodeEvents extends Omit<
  LinkEvents,
  'onInput' | 'onOutput' | 'onRefused' | 'onSighting' | 'onAddresses'
> {
  onReady(): void
  onNotReady(): void
  onApplied(): void
  hasChangeListeners(): boolean
  /** Lists when this node moved damaged data aside, except for expired or acknowledged records. */
  setAsides?(): readonly DamageRecord[]
  /** Called when this node learns of a newer view. */
  onView(view: View): void
  onSync(progress: Progress): void
  /** Warns that a snapshot transfer keeps restarting. */
  onTransferRestart(warning: string): void
  /** Called every few seconds during a long snapshot transfer or digest, with a human-readable text. */
  onProgress(text: string): void
  /** Called repeatedly while a founder digests more than a few MB, which holds up the opening of the database. */
  onSlowStart(): void
  onAutopilot(effect: AutopilotEffect): void
  /** Called when an error has stopped this node, and no restart will follow. */
  onFailed(error: ReplicatorError): void
}

export interface NodeLifecycle {
  /** Whether the node is shutting down irrevocably. */
  readonly stopping: boolean
  /** Why the node refuses writes; null if it accepts them. */
  readonly refusal: CloseReason | null
  /** Called when the node fails. Returns the error for its callers if a new node will replace it, otherwise null. */
  restart? (error: ReplicatorError): ReplicatorError | null
}
