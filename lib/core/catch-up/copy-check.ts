import type { MemberId } from '../model/entry.ts'
import type { Agreeing, Unconfirmed } from '../model/unconfirmed.ts'
import { confirms, hasIndependent } from '../model/unconfirmed.ts'

/** The maximum number of times that a snapshot is fetched again because it differs from several members' data. */
const RECOPIES_MAX = 2

export type CopyDecision =
  | { readonly is: 'accept' | 'wait' }
  | { readonly is: 'verify' | 'recopy', readonly peer: MemberId }
  | { readonly is: 'diverged', readonly peer: MemberId, readonly position: number }

/**
 * Chooses the members that verify a received snapshot. Where possible, two members must agree on each key, or one
 * damaged source could spread its damage to a majority. See `spec/protocol.md`, "By copy".
 */
export class CopyCheck {
  /** The members that sent chunks; null if the transfer began before a restart. */
  #sources: Set<MemberId> | null = null
  readonly #agreeing = new Set<MemberId>()
  /** The members counted as agreeing only because a digest was unavailable. */
  readonly #unverified = new Set<MemberId>()
  /** The members that reported their own data as unconfirmed. */
  readonly #unconfirmed = new Set<MemberId>()
  /** The members whose digests differed, with the position compared. */
  readonly #differing = new Map<MemberId, number>()
  readonly #late = new Set<MemberId>()
  #waitingSince: number | null = null
  #recopies = 0

  /** Forgets which peers are unconfirmed. Peers that still are will report it again. */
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

  /** `isEqual` is null if a digest was unavailable. The snapshot is then usable, but not confirmed. */
  onCompared (peer: MemberId, position: number, isEqual: boolean | null): void {
    if (isEqual === false) this.#differing.set(peer, position)
    else this.#agreeing.add(peer)
    if (isEqual === null) this.#unverified.add(peer)
  }

  onDigestTimeout (peer: MemberId): void { this.#late.add(peer) }

  /** Whether the snapshot matches two confirmed members, or one that sent no chunk. */
  get isAccepted (): boolean { return hasIndependent(this.#mark, this.#split(this.#agreeing).confirmed) }

  /** The unconfirmed mark to store if the snapshot is accepted now; null if it is confirmed. */
  markAmong (otherHolders: readonly MemberId[]): Unconfirmed | null {
    const verified = [...this.#agreeing].filter(peer => !this.#unverified.has(peer))
    return confirms(this.#mark, this.#split(verified), otherHolders) ? null : this.#mark
  }

  /**
   * `available` lists the members that can be asked now, preferred first. `expected` members are awaited for up to
   * `timeoutMs`.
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
    // If only one member differs, nobody can tell which side is right. Retry only if two confirmed members differ from
    // the snapshot, since they may agree with each other.
    const refuting = this.#split(this.#differing.keys()).confirmed
    if (refuting.length < 2 || this.#recopies >= RECOPIES_MAX) {
      return { is: 'diverged', peer: differing[0], position: differing[1] }
    }
    const peer = available.find(peer => refuting.includes(peer))
    return peer === undefined ? { is: 'wait' } : { is: 'recopy', peer }
  }

  #isIndependent (peer: MemberId): boolean { return this.#sources?.has(peer) === false }

  /** The snapshot's sources count as unknown if one is itself unconfirmed: its data came from an unknown member. */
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
