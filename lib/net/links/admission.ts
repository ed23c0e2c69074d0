import type { MemberId } from '../../core/model/entry.ts'
import { isSuccessorCluster } from '../../core/members/successor-cluster.ts'
import { isQuorum } from '../../core/model/view.ts'
import type { Environment } from '../../base/env.ts'
import type { ErrorCode } from '../../base/errors.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { fixedLimits } from '../../config/limits.ts'
import type { Identity } from '../network.ts'
import type { Settings } from '../../config/options.ts'
import type { Sighting } from '../../store/layout.ts'
import { LivenessChecks } from './liveness-checks.ts'
import type { Link } from './link.ts'
import type { LinkEvents, LinkOwner } from './owner.ts'
import { isMember } from './owner.ts'
import { PeerIncarnations, INCARNATIONS_MAX } from './peer-incarnations.ts'

/** The maximum number of other members. Beyond this many sessions, only members are admitted. */
const SESSIONS_MAX = fixedLimits.sessions.value

/** Decides which peers to admit, how much they may send, and whose refusals to trust. */
export class Admission {
  /** `cluster` is the id of the cluster to join, or empty for any. Autopilot sets it after construction. */
  readonly #settings: Pick<Settings, 'cluster'>
  readonly #hasSecret: boolean
  readonly #observersMax: number
  readonly #owner: LinkOwner
  readonly #links: ReadonlyMap<MemberId, Link>
  readonly #events: Pick<LinkEvents, 'onSighting'>
  #incarnations: PeerIncarnations
  /** Observers may be numerous, so their incarnations are not stored, and never evict those of members. */
  readonly #observerIncarnations = new PeerIncarnations(new Map(), () => {})
  readonly #env: Environment
  readonly #livenessChecks: LivenessChecks
  /**
   * The non-observers that have accepted this node's current incarnation, each with its own start number at the time.
   */
  readonly #acceptedBy = new Map<MemberId, number>()

  constructor (
    settings: Pick<Settings, 'cluster' | 'secrets' | 'observersMax'>,
    env: Environment,
    owner: LinkOwner,
    links: ReadonlyMap<MemberId, Link>,
    events: Pick<LinkEvents, 'onSighting'>
  ) {
    this.#settings = settings
    this.#hasSecret = settings.secrets.length > 0
    this.#observersMax = settings.observersMax
    this.#env = env
    this.#livenessChecks = new LivenessChecks(env)
    this.#owner = owner
    this.#links = links
    this.#events = events
    this.#incarnations = this.#loadIncarnations(new Map())
  }

  /** Loads the peer incarnations stored by earlier runs. */
  remember (sightings: ReadonlyMap<MemberId, Sighting>): void {
    this.#incarnations = this.#loadIncarnations(sightings)
  }

  /**
   * Delays a newer incarnation's handshake until the connected one answers a ping or times out, since both may be
   * running.
   */
  defers (peer: Identity, resume: () => void): boolean {
    const link = this.#links.get(peer.id)
    const sightings = this.#incarnationsOf(peer)
    if (link === undefined || peer.start <= link.session.peer.start || sightings.isStale(peer)) return false
    this.#livenessChecks.begin(link, hasAnswered => {
      if (hasAnswered) sightings.noteClone(peer)
      resume()
    })
    return true
  }

  onSession ({ session }: Link): void {
    const { peer } = session
    const sightings = this.#incarnationsOf(peer)
    // Recorded only now: a clone that itself refuses this node must leave no trace.
    sightings.note(peer)
    // A handshake may predate a crash, so only a ping proves that the earlier incarnation still runs.
    if (sightings.mayReinstate(peer)) session.ping?.(() => { sightings.reinstate(peer) })
    if (peer.observer) return
    this.#acceptedBy.delete(peer.id)
    this.#acceptedBy.set(peer.id, peer.start)
    const [oldest] = this.#acceptedBy.keys()
    if (this.#acceptedBy.size > INCARNATIONS_MAX) this.#acceptedBy.delete(oldest as MemberId)
  }

  onClose (link: Link): void {
    const { peer } = link.session
    this.#livenessChecks.onClose(link)
    this.#incarnationsOf(peer).noteSession(peer, this.#env.now() - link.openedAt)
  }

  /** Returns the refusal code, or null to admit the peer. */
  judge (peer: Identity): ErrorCode | null {
    const sightings = this.#incarnationsOf(peer)
    const connected = this.#links.get(peer.id)?.session.peer ?? peer
    const mayBeOriginal = connected.start === peer.start && sightings.mayReinstate(peer)
    if (!mayBeOriginal && sightings.isStale(peer)) return codes.staleIdentity
    const isOther = (cluster: string): boolean =>
      cluster !== '' &&
      peer.cluster !== '' &&
      peer.cluster !== cluster &&
      (isMember(this.#owner) || !isSuccessorCluster(peer.cluster, cluster))
    // Once this node belongs to a cluster, the option `cluster` is ignored, because `recover()` may have changed the
    // id.
    const { cluster, knownView } = this.#owner
    if (isOther(cluster) || (knownView === null && isOther(this.#settings.cluster))) return codes.clusterMismatch
    // Non-members may need a session too, but must not crowd out members.
    const others = [...this.#links.values()].filter(
      ({ session }) => session.peer.observer === peer.observer && session.peer.id !== peer.id
    ).length
    const most = peer.observer ? this.#observersMax : SESSIONS_MAX
    if (others >= most && knownView?.members.includes(peer.id) !== true) {
      return codes.queueFull
    }
    return null
  }

  /** Once a view is known, only members may send large frames. A just-removed member may have one in flight. */
  frameBytesMaxOf ({ id, observer }: Identity): number {
    const { knownView } = this.#owner
    const isStranger =
      observer || (knownView !== null && !knownView.members.includes(id) && !knownView.before.includes(id))
    return (isStranger ? fixedLimits.strangerFrameBytes : fixedLimits.frameBytes).value
  }

  /**
   * Whether to trust a peer's refusal of this node. Members have seen this node before, while unknown peers may claim
   * anything. But a node on an old disk may know no current member, so it also trusts a peer that is at a configured
   * address, or has proved the secret.
   */
  trustsRefusal (peer: Identity, isConfigured: boolean): boolean {
    const members = this.#owner.knownView?.members ?? []
    // The peer may itself be a clone.
    const connected = this.#links.get(peer.id)?.session.peer
    if (this.#incarnationsOf(peer).isStale(peer) || (connected ?? peer).start !== peer.start) return false
    // If a peer refuses an incarnation that it once accepted, it has since met a clone. That matters only if the clone
    // has replaced this node.
    const accepted = this.#acceptedBy.get(peer.id)
    if (accepted !== undefined && (accepted !== peer.start || this.#hasQuorum)) return false
    if (members.includes(peer.id)) return true
    // A peer without a cluster may have met a clone first.
    if (peer.cluster === '' && members.some(id => this.#acceptedBy.has(id))) return false
    return isConfigured || this.#hasSecret
  }

  /** Adds advice to a cluster mismatch error. */
  explain (error: Error): Error {
    const isMismatch = error instanceof ReplicatorError && error.code === codes.clusterMismatch
    return isMismatch ? mismatchError(error, this.#hasQuorum) : error
  }

  /** Whether this node is one of several members, and connected to a quorum. */
  get #hasQuorum (): boolean {
    const { id: self, knownView } = this.#owner
    return (
      knownView !== null &&
      knownView.members.includes(self) &&
      knownView.members.length > 1 &&
      isQuorum([self, ...this.#links.keys()], knownView, true)
    )
  }

  #incarnationsOf ({ observer }: Identity): PeerIncarnations {
    return observer ? this.#observerIncarnations : this.#incarnations
  }

  #loadIncarnations (sightings: ReadonlyMap<MemberId, Sighting>): PeerIncarnations {
    return new PeerIncarnations(sightings, (peer, sighting) => {
      this.#events.onSighting(peer, sighting)
    })
  }
}

/** A node that has a quorum is unlikely to be the misconfigured one. */
function mismatchError (cause: ReplicatorError, hasQuorum: boolean): ReplicatorError {
  return new ReplicatorError(
    codes.clusterMismatch,
    `${cause.message}. ` +
      (hasQuorum
        ? 'This node is connected to the members of its cluster: check the other node'
        : "This node has belonged to another cluster, or the option 'cluster' of one of the two names another. " +
          'If the data of this node are to be kept, look at the other one. If not, have this one join that cluster: ' +
          'release({ purge: true }) it, and begin with an empty database'),
    { cause }
  )
}
