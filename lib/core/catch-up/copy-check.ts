import type { MemberId } from '../model/entry.ts'
import type { Agreeing, Unconfirmed } from '../model/unconfirmed.ts'
import { confirms, hasIndependent } from '../model/unconfirmed.ts'

/** A copy that several members refute is taken again from one of them, this many times at most. */
const RECOPIES_MAX = 2

export type CopyDecision =
  | { readonly is: 'accept' | 'wait' }
  | { readonly is: 'verify' | 'recopy', readonly peer: MemberId }
  | { readonly is: 'diverged', readonly peer: MemberId, readonly position: number }

/**
 * Decides with whom a finished copy is compared. Each of its keys needs two members that hold the same, where there are
 * two: otherwise one damaged source could make its damage the majority. See `spec/protocol.md`, "By copy".
 */
export class CopyCheck {
  /** The members that gave chunks; null if the copy began before this process. */
  #sources: Set<MemberId> | null = null
  readonly #agreeing = new Set<MemberId>()
  /** Those of `#agreeing` with whom nothing was compared, since one of the two stores gives no digest. */
  readonly #unverified = new Set<MemberId>()
  /** The members that have said that they are unconfirmed copies themselves. */
  readonly #unconfirmed = new Set<MemberId>()
  /** With the position of their digest. */
  readonly #differing = new Map<MemberId, number>()
  readonly #late = new Set<MemberId>()
  #waitingSince: number | null = null
  #recopies = 0

  /** A copy begins, or catching up ends. Members that are still unconfirmed will say so again. */
  forgetNotices (): void { this.#unconfirmed.clear() }

  onUnconfirmed (peer: MemberId): void { this.#unconfirmed.add(peer) }

  isUnconfirmed (peer: MemberId): boolean { return this.#unconfirmed.has(peer) }

  onChunk (from: MemberId, isFirst: boolean): void {
    if (isFirst) {
      this.#recopies = this.#differing.size > 0 && !this.isAccepted ? this.#recopies + 1 : 0
      this.#sources = new Set()
      this.#waitingSince = null
      for (const results of [this.#agreeing, this.#unverified, this.#differing, this.#late]) results.clear()
    }
    this.#sources?.add(from)
  }

  /** `isEqual` is null if there was no digest to compare. That lets the copy be used, but does not confirm it. */
  onCompared (peer: MemberId, position: number, isEqual: boolean | null): void {
    if (isEqual === false) this.#differing.set(peer, position)
    else this.#agreeing.add(peer)
    if (isEqual === null) this.#unverified.add(peer)
  }

  /** A member's digest has not come in time. */
  onDigestTimeout (peer: MemberId): void { this.#late.add(peer) }

  /** Two confirmed members agree with the copy, or one from which no part of it stems. */
  get isAccepted (): boolean { return hasIndependent(this.#mark, this.#split(this.#agreeing).confirmed) }

  /** The mark that the copy gets if it is accepted now; null if the comparisons have confirmed it. */
  markAmong (otherHolders: readonly MemberId[]): Unconfirmed | null {
    const verified = [...this.#agreeing].filter(peer => !this.#unverified.has(peer))
    return confirms(this.#mark, this.#split(verified), otherHolders) ? null : this.#mark
  }

  /**
   * `available`: the members that can be asked now, the preferred one first. `expected`: those that are about to be,
   * and are waited for until `patienceMs` have passed.
   */
  decide (
    available: readonly MemberId[], expected: readonly MemberId[], now: number, timeoutMs: number
  ): CopyDecision {
    if (this.isAccepted) return { is: 'accept' }
    const isUnasked = (peer: MemberId): boolean =>
      !this.#agreeing.has(peer) && !this.#differing.has(peer) && !this.#late.has(peer)
    const unasked = available.filter(isUnasked)
    const independent = unasked.find(peer => this.#isIndependent(peer))
    if (independent !== undefined) return { is: 'verify', peer: independent }
    const isAnyExpected = expected.some(peer => isUnasked(peer) && !available.includes(peer))
    if (isAnyExpected && now - (this.#waitingSince ??= now) < timeoutMs) return { is: 'wait' }
    if (unasked[0] !== undefined) return { is: 'verify', peer: unasked[0] }

    const [differing] = this.#differing
    if (differing === undefined) {
      if (this.#agreeing.size > 0) return { is: 'accept' }
      this.#late.clear()
      return { is: 'wait' }
    }
    // One against one, nobody knows which is right. Two that differ from the copy may agree with each other, which
    // means something only if neither is an unconfirmed copy.
    const refuting = this.#split(this.#differing.keys()).confirmed
    if (refuting.length < 2 || this.#recopies >= RECOPIES_MAX) {
      return { is: 'diverged', peer: differing[0], position: differing[1] }
    }
    const peer = available.find(peer => refuting.includes(peer))
    return peer === undefined ? { is: 'wait' } : { is: 'recopy', peer }
  }

  #isIndependent (peer: MemberId): boolean { return this.#sources?.has(peer) === false }

  /** An unconfirmed source passes on the data of a member that this node does not know. */
  get #mark (): Unconfirmed {
    const { confirmed, unconfirmed } = this.#split(this.#sources ?? [])
    return { sources: this.#sources === null || unconfirmed.length > 0 ? null : confirmed }
  }

  #split (peers: Iterable<MemberId>): Agreeing {
    const all = [...peers]
    return {
      confirmed: all.filter(peer => !this.isUnconfirmed(peer)),
      unconfirmed: all.filter(peer => this.isUnconfirmed(peer))
    }
  }
}
