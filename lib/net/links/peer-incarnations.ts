import { codes, ReplicatorError } from '../../base/errors.ts'
import { fixedLimits } from '../../config/limits.ts'
import type { Identity } from '../network.ts'
import type { Sighting } from '../../store/layout.ts'
import { damageRemedy, snapshotRemedy } from '../../store/store-error.ts'

/** The maximum number of tracked peers, more than any node has. The oldest records are evicted first. */
export const INCARNATIONS_MAX = fixedLimits.sightings.value

/**
 * A session this long confirms an incarnation: the members connected to the original would have stopped a clone sooner.
 */
const PROBATION_MS = 5000

/**
 * Tracks each peer's newest incarnation: its start number and nonce. This detects a node on a cloned or restored disk,
 * which has forgotten its later promises and so must not participate.
 */
export class PeerIncarnations {
  readonly #seen: Map<string, Sighting>
  readonly #onChange: (id: string, sighting: Sighting | null) => void
  /** Each peer's newest incarnation, until it has had a session of `PROBATION_MS`. Not stored. */
  readonly #unconfirmed = new Map<string, Identity>()
  /** Incarnations that ran concurrently with an earlier one, by `keyOf()`. Not stored. */
  readonly #clones = new Set<string>()
  #order: number

  /** `onChange` stores a peer's record; null deletes it. */
  constructor (known: ReadonlyMap<string, Sighting>, onChange: (id: string, sighting: Sighting | null) => void) {
    this.#seen = new Map([...known].sort(([, a], [, b]) => a.order - b.order))
    this.#onChange = onChange
    this.#order = Math.max(0, ...[...known.values()].map(({ order }) => order))
  }

  /** Whether `peer` is neither the recorded incarnation nor a descendant of it. */
  isStale (peer: Identity): boolean {
    if (this.#clones.size > 0 && peer.history.some(nonce => this.#clones.has(keyOf(peer.id, nonce)))) return true
    const seen = this.#seen.get(peer.id)
    if (seen === undefined) return false
    if (peer.start < seen.start) return true
    // A history too short to check is trusted.
    const nonce = peer.history[peer.start - seen.start]
    return nonce !== undefined && nonce !== seen.nonce
  }

  note (peer: Identity): void {
    const seen = this.#seen.get(peer.id)
    if (seen !== undefined && seen.start >= peer.start) return
    this.#unconfirmed.set(peer.id, peer)
    this.#set(peer)
  }

  /** Marks an incarnation and its descendants as stale, because an earlier one still answered after it appeared. */
  noteClone ({ id, history }: Identity): void {
    this.#clones.add(keyOf(id, history[0] as string))
    const [oldest] = this.#clones
    if (this.#clones.size > INCARNATIONS_MAX) this.#clones.delete(oldest as string)
  }

  /** Confirms the incarnation if its ended session lasted long enough. */
  noteSession ({ id, start }: Identity, ms: number): void {
    if (ms >= PROBATION_MS && this.#unconfirmed.get(id)?.start === start) this.#unconfirmed.delete(id)
  }

  /**
   * Whether the newest incarnation is unconfirmed and descends from `peer`. It may then be a clone that arrived while
   * the original was disconnected. A restored disk never qualifies, because it starts with a new nonce.
   */
  mayReinstate ({ id, start, history }: Identity): boolean {
    const later = this.#unconfirmed.get(id)
    return later !== undefined && later.start > start && later.history[later.start - start] === history[0]
  }

  /** Reverts to `peer`, which has answered a ping, if `mayReinstate()` allows it. */
  reinstate (peer: Identity): void {
    if (!this.mayReinstate(peer)) return
    this.noteClone(this.#unconfirmed.get(peer.id) as Identity)
    this.#unconfirmed.delete(peer.id)
    this.#set(peer)
  }

  #set ({ id, start, history }: Identity): void {
    const sighting = { start, nonce: history[0] as string, order: ++this.#order }
    this.#seen.delete(id)
    this.#seen.set(id, sighting)
    this.#onChange(id, sighting)
    if (this.#seen.size > INCARNATIONS_MAX) this.#forgetOldest()
  }

  #forgetOldest (): void {
    const [oldest] = this.#seen.keys()
    if (oldest === undefined) return
    this.#seen.delete(oldest)
    this.#unconfirmed.delete(oldest)
    this.#onChange(oldest, null)
  }
}

function keyOf (id: string, nonce: string): string {
  return `${id} ${nonce}`
}

/** The error of a node on a cloned or restored disk. */
export function staleIdentityError (): ReplicatorError {
  return new ReplicatorError(
    codes.staleIdentity,
    'This database is a copy of that of another node, is open twice, or was restored from an old image, ' +
      'and lacks what the node ' +
      `has promised since. So it has stopped. ${snapshotRemedy}. Otherwise: ${damageRemedy}`
  )
}
