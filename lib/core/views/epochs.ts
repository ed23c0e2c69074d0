import { EPOCHS_AHEAD_MAX } from '../model/constants.ts'
import type { MemberId } from '../model/entry.ts'
import type { View, EpochPromise } from '../model/view.ts'
import { isQuorum } from '../model/view.ts'

/**
 * A member that was away raises its bound by one step each time that it hears of a higher epoch, but not more often
 * than this.
 */
const STEP_MS = 1000

/** What a node knows of where it is. */
interface EpochState {
  readonly self: MemberId
  /** How long this process has run, in milliseconds: see `Pace`. */
  readonly awake: number
  readonly vow: EpochPromise
  /** The newest view known to be chosen. */
  readonly knownView: View | null
}

/** Judges whether others can have reached the epochs that they report. */
export class EpochBound {
  #steps = 1
  #steppedAt = -Infinity

  /** A peer that was not believed may be right. */
  get isInDoubt (): boolean {
    return this.#steps > 1
  }

  /** The highest epoch to promise: beyond any that was believed of another node. */
  proposalMax (vow: EpochPromise): number {
    return vow.epoch + (this.#steps + 1) * EPOCHS_AHEAD_MAX
  }

  /** `others`: connected nodes that have reported no such epoch. `isFounder`: the reporting peer is a founder. */
  allows (
    epoch: number,
    { self, awake, vow, knownView }: EpochState,
    others: readonly MemberId[],
    isFounder: boolean
  ): boolean {
    // A node that is no member, as far as it knows, was not there; and no view needs it.
    if (knownView === null ? !isFounder : !knownView.members.includes(self)) return true
    const isUpToDate = knownView?.epoch === vow.epoch && isQuorum([self, ...others], knownView, true)
    if (isUpToDate) this.#steps = 1
    if (epoch <= vow.epoch + this.#steps * EPOCHS_AHEAD_MAX) return true
    if (!isUpToDate && awake - this.#steppedAt >= STEP_MS) {
      this.#steps++
      this.#steppedAt = awake
    }
    return false
  }
}
