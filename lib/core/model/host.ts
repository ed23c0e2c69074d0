import type { Effect, Persist } from './effects.ts'
import type { MemberId } from './entry.ts'
import type { Message } from './messages.ts'

/** The services that the core provides to its components. */
export interface Host {
  /** Whether a scrub has found unrepaired damage on this node. */
  readonly isDamaged?: boolean
  readonly self: MemberId
  /** This node's incarnation number. */
  readonly start: number
  /** The monotonic clock, in milliseconds. `wall` is the wall clock. */
  readonly now: number
  readonly wall: number
  /** The uptime in milliseconds, excluding long pauses: see `StallDetector`. */
  readonly awake: number
  /** Sends a message, or drops it if the peer is disconnected. Messages to self are handled within this step. */
  send (to: MemberId, message: Message): void
  /** `then` runs once the step is durable, unless the node stops before. */
  persist (step: Partial<Persist>, then?: () => void): void
  emit (effect: Effect): void
}
