import type { MemberId } from './entry.ts'

/** Nodes tell one another of autopilot in sessions of this version or later, whatever the level of the cluster. */
export const AUTOPILOT_VERSION = 4

/** So many removals by a person are remembered: the newest. */
export const EXPULSIONS_MAX = 64

/** A member that a person has removed. Autopilot does not bring it back. */
export interface Expulsion {
  readonly id: MemberId
  /** Of the first view without it, as far as is known. */
  readonly epoch: number
}

export interface AutopilotConfig {
  /** How many members that hold the data the cluster should have. */
  readonly members: number
  readonly deadAfterMs: number
  /** What this node knew when it started. */
  readonly expulsions: readonly Expulsion[]
}

/** What autopilot in the core has done, or waits for. */
export interface AutopilotEffect {
  readonly type: 'autopilot'
  /** `'expel'`: the list of expulsions has changed. */
  readonly action: 'join' | 'replace' | 'remove' | 'leave' | 'wait' | 'expel'
  /** The member that was replaced or removed; else this node. */
  readonly member: { readonly id: MemberId, readonly name: string }
}
