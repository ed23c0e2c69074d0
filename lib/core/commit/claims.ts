import { Footprint, rangesOf } from '../model/footprint.ts'
import { Operations, touches } from '../model/operations.ts'
import type { ReadSet } from '../model/read-set.ts'
import { PLAIN_LINK, PROBE_POSITION } from '../model/read-set.ts'

/** No claim lasts longer, whatever its origin asks for. */
export const CLAIM_MS_MAX = 60_000
/** Beyond this many claims, transactions compete without queueing. */
const CLAIMS_MAX = 1024

interface Claim {
  readonly origin: number
  readonly footprint: Footprint
  /** The queue position; lower is older. */
  readonly rank: number
  readonly until: number
  /** Whether this claim was at the head of the queue for its keys. If so, it loses its rank after the next attempt. */
  readonly isFirst: boolean
}

/** A submitted transaction. */
export interface Claimant {
  readonly origin: number
  readonly body: Uint8Array
  readonly reads: ReadSet
}

/**
 * Queues contending transactions across nodes: none may write keys that an older claim covers. Claims only add
 * conflicts, so they affect progress, not safety. See `spec/protocol.md`, "Contention".
 */
export class KeyClaims {
  #claims: Claim[] = []
  #ranks = 0

  /** The transaction's queue position: the rank of its origin's overlapping claim, or Infinity. */
  rankOf (claimant: Claimant, now: number): number {
    if (claimant.reads.favourMs === 0 || this.#claims.length === 0) return Infinity
    const [own] = this.#own(claimant.origin, footprintOf(claimant), now)
    return own === undefined || (own.isFirst && isProbe(claimant)) ? Infinity : own.rank
  }

  /** Whether an older claim blocks the transaction. */
  forbids (claimant: Claimant, rank: number, now: number): boolean {
    if (this.#claims.length === 0 || claimant.reads.link?.number === PLAIN_LINK) return false
    const asked = isProbe(claimant) ? footprintOf(claimant) : null
    return this.#claims.some(({ origin, footprint, ...claim }) => {
      if (claim.rank >= rank || claim.until <= now) return false
      if (asked !== null) return origin !== claimant.origin && footprint.overlaps(asked)
      return touches(claimant.body, key => footprint.covers(key))
    })
  }

  /** Updates the claims once a transaction is sequenced. Probes and conflicting transactions get a claim. */
  onDecided (claimant: Claimant, isConflict: boolean, now: number): void {
    const { origin, reads: { favourMs } } = claimant
    const claims = isConflict || isProbe(claimant)
    if (favourMs === 0 || (!claims && this.#claims.length === 0)) return
    const footprint = footprintOf(claimant)
    const own = this.#own(origin, footprint, now)
    const others = this.#claims = this.#claims.filter(claim => claim.until > now && !own.includes(claim))
    if (!claims || others.length >= CLAIMS_MAX) return
    const rank = own[0] === undefined || own[0].isFirst ? this.#ranks++ : own[0].rank
    const isFirst = !others.some(claim => claim.rank < rank && claim.footprint.overlaps(footprint))
    others.push({ origin, footprint, rank, isFirst, until: now + Math.min(favourMs, CLAIM_MS_MAX) })
    others.sort((a, b) => a.rank - b.rank)
  }

  /** The origin's unexpired claims that overlap `footprint`, oldest first. */
  #own (origin: number, footprint: Footprint, now: number): Claim[] {
    return this.#claims.filter(own => own.origin === origin && own.until > now && own.footprint.overlaps(footprint))
  }
}

function isProbe ({ reads }: Claimant): boolean {
  return reads.position === PROBE_POSITION
}

function footprintOf ({ body, reads: { keys, ranges, writes } }: Claimant): Footprint {
  const written: Uint8Array[] = []
  for (const operations = new Operations(body); operations.next();) written.push(operations.key)
  return new Footprint(keys, ranges, writes ?? rangesOf(written))
}
