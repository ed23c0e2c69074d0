import type { MemberId } from './entry.ts'

/** The first session version with the AUTOPILOT message, regardless of the cluster's level. */
export const AUTOPILOT_VERSION = 4

/** How many of the latest operator removals are remembered. */
export const EXPULSIONS_MAX = 64

/** A member that a person has removed. Autopilot does not bring it back. */
export interface Expulsion {
  readonly id: MemberId
  /** The first known epoch without the member. */
  readonly epoch: number
}

export interface AutopilotConfig {
  /** The target number of members, excluding witnesses. */
  readonly members: number
  readonly deadAfterMs: number
  /** The expulsions known at startup. */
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
