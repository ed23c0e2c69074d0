import { EPOCHS_AHEAD_MAX } from '../model/constants.ts'
import type { MemberId } from '../model/entry.ts'
import type { View, EpochPromise } from '../model/view.ts'
import { isQuorum } from '../model/view.ts'

/** The minimum interval at which a member that was absent raises its bound on plausible epochs. */
const STEP_MS = 1000

interface EpochState {
  readonly self: MemberId
  /** See `Host.awake`. */
  readonly awake: number
  readonly vow: EpochPromise
  /** The newest view known to be chosen. */
  readonly knownView: View | null
}

/** Judges whether others can have reached the epochs that they report. */
export class EpochBound {
  #steps = 1
  #steppedAt = -Infinity

  /** Whether a rejected epoch may be real, because this node may have missed views. */
  get isInDoubt (): boolean {
    return this.#steps > 1
  }

  /** The highest epoch to promise. It exceeds any that `allows()` lets a member believe. */
  proposalMax (vow: EpochPromise): number {
    return vow.epoch + (this.#steps + 1) * EPOCHS_AHEAD_MAX
  }

  /**
   * Whether a reported epoch is plausible. `others`: the peers with plausible epochs. `isFounder`: whether the
   * reporting peer is a founder.
   */
  allows (
    epoch: number,
    { self, awake, vow, knownView }: EpochState,
    others: readonly MemberId[],
    isFounder: boolean
  ): boolean {
    // A non-member may have missed any number of epochs, and no view depends on it.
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
