import { codes, ReplicatorError } from '../../base/errors.ts'
import { fixedLimits } from '../../config/limits.ts'
import type { Identity } from '../network.ts'
import type { Sighting } from '../../store/layout.ts'
import { damageRemedy, snapshotRemedy } from '../../store/store-error.ts'

/** More peers than a node has; those that were first seen longest ago leave. */
export const INCARNATIONS_MAX = fixedLimits.sightings.value

/** A clone is stopped sooner than this by the members that are connected to its original. */
const PROBATION_MS = 5000

/**
 * The newest start that a node has seen of each peer, and its nonce. By these it recognises a node that runs on a copy
 * of another's disk, or on an old state of its own: what that one had promised since is forgotten, so it may take no
 * part.
 */
export class PeerIncarnations {
  readonly #seen: Map<string, Sighting>
  readonly #onChange: (id: string, sighting: Sighting | null) => void
  /** By id: the newest start, until it has had a session of `PROBATION_MS`. Not stored. */
  readonly #unconfirmed = new Map<string, Identity>()
  /** The starts that ran beside an earlier one, by `keyOf()`. Not stored. */
  readonly #clones = new Set<string>()
  #order: number

  /** `onChange` is told what to keep of a peer: null if nothing more. */
  constructor (known: ReadonlyMap<string, Sighting>, onChange: (id: string, sighting: Sighting | null) => void) {
    this.#seen = new Map([...known].sort(([, a], [, b]) => a.order - b.order))
    this.#onChange = onChange
    this.#order = Math.max(0, ...[...known.values()].map(({ order }) => order))
  }

  /** Whether this cannot be the node that was seen, in the same start or a later one. */
  isStale (peer: Identity): boolean {
    if (this.#clones.size > 0 && peer.history.some(nonce => this.#clones.has(keyOf(peer.id, nonce)))) return true
    const seen = this.#seen.get(peer.id)
    if (seen === undefined) return false
    if (peer.start < seen.start) return true
    // What the history does not reach back to may be as it says.
    const nonce = peer.history[peer.start - seen.start]
    return nonce !== undefined && nonce !== seen.nonce
  }

  note (peer: Identity): void {
    const seen = this.#seen.get(peer.id)
    if (seen !== undefined && seen.start >= peer.start) return
    this.#unconfirmed.set(peer.id, peer)
    this.#set(peer)
  }

  /** An earlier start has answered after this one appeared. This one is stale from now on, with its later starts. */
  noteClone ({ id, history }: Identity): void {
    this.#clones.add(keyOf(id, history[0] as string))
    const [oldest] = this.#clones
    if (this.#clones.size > INCARNATIONS_MAX) this.#clones.delete(oldest as string)
  }

  /** A session with this start has ended after `ms`. */
  noteSession ({ id, start }: Identity, ms: number): void {
    if (ms >= PROBATION_MS && this.#unconfirmed.get(id)?.start === start) this.#unconfirmed.delete(id)
  }

  /**
   * Whether the newest start is unconfirmed and descends from `peer`. It may then be a clone, which arrived while the
   * original had no session with this node. A restored disk never qualifies, because its start has a new nonce.
   */
  mayReinstate ({ id, start, history }: Identity): boolean {
    const later = this.#unconfirmed.get(id)
    return later !== undefined && later.start > start && later.history[later.start - start] === history[0]
  }

  /** `peer` has answered a ping: goes back to it, if it qualifies. */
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

/** How a node fails whose disk is not the newest of its id. */
export function staleIdentityError (): ReplicatorError {
  return new ReplicatorError(
    codes.staleIdentity,
    'This database is a copy of that of another node, is open twice, or was restored from an old image, ' +
      'and lacks what the node ' +
      `has promised since. So it has stopped. ${snapshotRemedy}. Otherwise: ${damageRemedy}`
  )
}
