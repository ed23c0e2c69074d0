import type { MemberId } from '../model/entry.ts'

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
  /** With the position of their digest. */
  readonly #differing = new Map<MemberId, number>()
  readonly #late = new Set<MemberId>()
  #waitingSince: number | null = null
  #recopies = 0

  onChunk (from: MemberId, isFirst: boolean): void {
    if (isFirst) {
      this.#recopies = this.#differing.size > 0 && !this.isAccepted ? this.#recopies + 1 : 0
      this.#sources = new Set()
      this.#waitingSince = null
      for (const results of [this.#agreeing, this.#differing, this.#late]) results.clear()
    }
    this.#sources?.add(from)
  }

  onCompared (peer: MemberId, position: number, isEqual: boolean): void {
    if (isEqual) this.#agreeing.add(peer)
    else this.#differing.set(peer, position)
  }

  /** A member's digest has not come in time. */
  onLate (peer: MemberId): void { this.#late.add(peer) }

  /** Two members agree with the copy, or one that gave no part of it. */
  get isAccepted (): boolean {
    return this.#agreeing.size > 1 || [...this.#agreeing].some(peer => this.#isIndependent(peer))
  }

  /**
   * `available`: the members that can be asked now, the preferred one first. `expected`: those that are about to be,
   * and are waited for until `patienceMs` have passed.
   */
  decide (
    available: readonly MemberId[], expected: readonly MemberId[], now: number, patienceMs: number
  ): CopyDecision {
    if (this.isAccepted) return { is: 'accept' }
    const isUnasked = (peer: MemberId): boolean =>
      !this.#agreeing.has(peer) && !this.#differing.has(peer) && !this.#late.has(peer)
    const unasked = available.filter(isUnasked)
    const independent = unasked.find(peer => this.#isIndependent(peer))
    if (independent !== undefined) return { is: 'verify', peer: independent }
    const isAnyExpected = expected.some(peer => isUnasked(peer) && !available.includes(peer))
    if (isAnyExpected && now - (this.#waitingSince ??= now) < patienceMs) return { is: 'wait' }
    if (unasked[0] !== undefined) return { is: 'verify', peer: unasked[0] }

    const [differing] = this.#differing
    if (differing === undefined) {
      if (this.#agreeing.size > 0) return { is: 'accept' }
      this.#late.clear()
      return { is: 'wait' }
    }
    // One against one, nobody knows which is right. Two that differ from the copy may agree with each other.
    if (this.#differing.size < 2 || this.#recopies >= RECOPIES_MAX) {
      return { is: 'diverged', peer: differing[0], position: differing[1] }
    }
    const peer = available.find(peer => this.#differing.has(peer))
    return peer === undefined ? { is: 'wait' } : { is: 'recopy', peer }
  }

  #isIndependent (peer: MemberId): boolean { return this.#sources?.has(peer) === false }
}
