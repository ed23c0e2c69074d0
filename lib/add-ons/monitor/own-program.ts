import type { Told } from './event-log.ts'

/** A supervisor's knowledge of the program on its own machine. It needs no cluster, so it also holds in an outage. */
export interface OwnProgram {
  /** The number of times that the program has ended without being asked to. */
  exits: number
  /** Whether the program runs here, and passes its checks. */
  isRunning: boolean
  /** Whether the program is to have callers although it is unhealthy, because it still answers. */
  keepsCallers?: boolean
  /** The end of this machine's latest term that was lost, and so could not record that through the fence. */
  lostTerm: Told | null
  /** Only with `--forward`: whether this machine's latest callers could not connect to the running program. */
  readonly forwarding?: { readonly isUnreachable: boolean } | undefined
}

/** By the database of each node of `quorum-level run`. */
export const ownPrograms = new WeakMap<object, OwnProgram>()
