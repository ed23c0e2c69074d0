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

/** As many sessions as a cluster can have other members. Beyond, only members get one. */
const SESSIONS_MAX = fixedLimits.sessions.value

/** Decides which peers this node lets in, how much they may send, and what it means if others refuse this node. */
export class Admission {
  /** `cluster` is the one that this node is to join; empty: any. Autopilot learns it after the node is made. */
  readonly #settings: Pick<Settings, 'cluster'>
  readonly #hasSecret: boolean
  readonly #observersMax: number
  readonly #owner: LinkOwner
  readonly #links: ReadonlyMap<MemberId, Link>
  readonly #events: Pick<LinkEvents, 'onSighting'>
  #incarnations: PeerIncarnations
  /** Of observers: there may be many, so they are not kept, and do not make those of members go. */
  readonly #observerIncarnations = new PeerIncarnations(new Map(), () => {})
  readonly #env: Environment
  readonly #livenessChecks: LivenessChecks
  /** The nodes that have accepted this start of this node, each with its own start at the last time. No observers. */
  readonly #acceptedBy = new Map<MemberId, number>()

  /** `links`: those that there are. */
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

  /** The peers seen in earlier runs. */
  remember (sightings: ReadonlyMap<MemberId, Sighting>): void {
    this.#incarnations = this.#loadIncarnations(sightings)
  }

  /** A later start is no proof that the connected one is gone: it waits until that one has answered, or has not. */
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
    // Not before: a clone that refuses this node in turn must leave no trace.
    sightings.note(peer)
    // A handshake does not prove that an earlier start still runs: it may have been sent before a crash.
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

  /** Why a peer is not let in; null if it is. */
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
    // Once this node belongs to a cluster, the one that it was to join does not count: recover() may have changed the
    // id.
    const { cluster, knownView } = this.#owner
    if (isOther(cluster) || (knownView === null && isOther(this.#settings.cluster))) return codes.clusterMismatch
    // A node that is no member may still need the cluster, but shall not take a member's place.
    const others = [...this.#links.values()].filter(
      ({ session }) => session.peer.observer === peer.observer && session.peer.id !== peer.id
    ).length
    const most = peer.observer ? this.#observersMax : SESSIONS_MAX
    if (others >= most && knownView?.members.includes(peer.id) !== true) {
      return codes.queueFull
    }
    return null
  }

  /** Only members send anything large. One that was just removed may have something under way. */
  frameBytesMaxOf ({ id, observer }: Identity): number {
    const { knownView } = this.#owner
    const isStranger =
      observer || (knownView !== null && !knownView.members.includes(id) && !knownView.before.includes(id))
    return (isStranger ? fixedLimits.strangerFrameBytes : fixedLimits.frameBytes).value
  }

  /**
   * Whether a peer is believed that refuses this node. A stranger may say anything: members have seen this node before.
   * A node on an old disk may know none of those that are members by now. `isConfigured`: the user expects a node where
   * it is.
   */
  trustsRefusal (peer: Identity, isConfigured: boolean): boolean {
    const members = this.#owner.knownView?.members ?? []
    // The peer may itself be a clone.
    const connected = this.#links.get(peer.id)?.session.peer
    if (this.#incarnationsOf(peer).isStale(peer) || (connected ?? peer).start !== peer.start) return false
    // A node that accepted this start has met a clone since. That counts only if the clone has taken this node's place.
    const accepted = this.#acceptedBy.get(peer.id)
    if (accepted !== undefined && (accepted !== peer.start || this.#hasQuorum)) return false
    if (members.includes(peer.id)) return true
    // A node that is no member of any cluster may have met a clone first.
    if (peer.cluster === '' && members.some(id => this.#acceptedBy.has(id))) return false
    return isConfigured || this.#hasSecret
  }

  /** Adds to an error what to do about it, where two clusters have met. */
  explain (error: Error): Error {
    const isMismatch = error instanceof ReplicatorError && error.code === codes.clusterMismatch
    return isMismatch ? mismatchError(error, this.#hasQuorum) : error
  }

  /** This node is a member beside others, and with a majority of them. */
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

/** One of the two is in the wrong place: hardly the one that is with others. */
function mismatchError (cause: ReplicatorError, hasQuorum: boolean): ReplicatorError {
  return new ReplicatorError(
    codes.clusterMismatch,
    `${cause.message}. ` +
      (hasQuorum
        ? 'This node is with the members of its cluster: look at the other one'
        : "This node has belonged to another cluster, or the option 'cluster' of one of the two names another. " +
          'If the data of this node are to be kept, look at the other one. If not, have this one join that cluster: ' +
          'release({ purge: true }) it, and begin with an empty database'),
    { cause }
  )
}
