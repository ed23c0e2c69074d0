import type { Progress } from '../core/catch-up/catch-up.ts'
import type { AutopilotEffect } from '../core/model/autopilot.ts'
import type { View } from '../core/model/view.ts'
import type { CloseReason, ReplicatorError } from '../base/errors.ts'
import type { LinkEvents } from '../net/links/owner.ts'
import type { DamageRecord } from '../store/damage.ts'

/** What a node tells its replicator. */
export interface NodeEvents extends Omit<
  LinkEvents,
  'onInput' | 'onOutput' | 'onRefused' | 'onSighting' | 'onAddresses'
> {
  onReady(): void
  onNotReady(): void
  /** Something is applied. */
  onApplied(): void
  /** The program listens for that. */
  hasChangeListeners(): boolean
  /** The set-asides of damaged data that this node still reports. */
  setAsides?(): readonly DamageRecord[]
  /** This node has learned of a newer view. */
  onView(view: View): void
  onSync(progress: Progress): void
  /** A snapshot transfer keeps starting again. */
  onTransferRestart(warning: string): void
  onAutopilot(effect: AutopilotEffect): void
  /** This node has stopped taking part. */
  onFailed(error: ReplicatorError): void
}

/** What a node needs to know of its life cycle. */
export interface NodeLifecycle {
  /** It takes nothing new, and will not run again. */
  readonly stopping: boolean
  /** Why it takes no writes; null if it does. */
  readonly refusal: CloseReason | null
  /** The node has failed. If another will take its place, returns the error for the callers of this one. */
  restart? (error: ReplicatorError): ReplicatorError | null
}
