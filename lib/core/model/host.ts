import type { Effect, Persist } from './effects.ts'
import type { MemberId } from './entry.ts'
import type { Message } from './messages.ts'

/** What the core offers to all of its parts; else they know one another. */
export interface Host {
  /** A scrub has outvoted this node, and has not yet repaired it. */
  readonly isDamaged?: boolean
  readonly self: MemberId
  readonly start: number
  /** This node's clock, and the one on the wall, in milliseconds. */
  readonly now: number
  readonly wall: number
  /** How long this process has run, in milliseconds: see `Pace`. */
  readonly awake: number
  /** To a peer with a session, or to this very node: then it is handled within the same step. Else it is dropped. */
  send (to: MemberId, message: Message): void
  /** `then` runs once the step is durable, unless the node stops before. */
  persist (step: Partial<Persist>, then?: () => void): void
  emit (effect: Effect): void
}
