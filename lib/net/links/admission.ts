import type { MemberId } from '../../core/model/entry.ts'
import { isHeir } from '../../core/members/heirs.ts'
import { isQuorum } from '../../core/model/view.ts'
import type { ErrorCode } from '../../base/errors.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { fixedLimits } from '../../config/limits.ts'
import type { Identity } from '../network.ts'
import type { Settings } from '../../config/options.ts'
import type { Sighting } from '../../store/layout.ts'
import type { Link } from './link.ts'
import type { LinkEvents, LinkOwner } from './owner.ts'
import { isMember } from './owner.ts'
import { Sightings } from './sightings.ts'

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
  #sightings: Sightings
  /** Of observers: there may be many, so they are not kept, and do not make those of members go. */
  readonly #observerSightings = new Sightings(new Map(), () => {})

  /** `links`: those that there are. */
  constructor (
    settings: Pick<Settings, 'cluster' | 'secrets' | 'observersMax'>,
    owner: LinkOwner,
    links: ReadonlyMap<MemberId, Link>,
    events: Pick<LinkEvents, 'onSighting'>
  ) {
    this.#settings = settings
    this.#hasSecret = settings.secrets.length > 0
    this.#observersMax = settings.observersMax
    this.#owner = owner
    this.#links = links
    this.#events = events
    this.#sightings = this.#recall(new Map())
  }

  /** The peers seen in earlier runs. */
  remember (sightings: ReadonlyMap<MemberId, Sighting>): void {
    this.#sightings = this.#recall(sightings)
  }

  /** Why a peer is not let in; null if it is. */
  judge (peer: Identity): ErrorCode | null {
    const sightings = peer.observer ? this.#observerSightings : this.#sightings
    if (sightings.isStale(peer)) return codes.staleIdentity
    const isOther = (cluster: string): boolean =>
      cluster !== '' &&
      peer.cluster !== '' &&
      peer.cluster !== cluster &&
      (isMember(this.#owner) || !isHeir(peer.cluster, cluster))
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
    sightings.note(peer)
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
  believes (peer: Identity, isConfigured: boolean): boolean {
    return this.#owner.knownView?.members.includes(peer.id) === true || isConfigured || this.#hasSecret
  }

  /** Adds to an error what to do about it, where two clusters have met. */
  explain (error: Error): Error {
    const isMismatch = error instanceof ReplicatorError && error.code === codes.clusterMismatch
    return isMismatch ? mismatchError(error, this.#isAtHome) : error
  }

  /** This node is a member beside others, and with a majority of them. */
  get #isAtHome (): boolean {
    const { id: self, knownView } = this.#owner
    return (
      knownView !== null &&
      knownView.members.includes(self) &&
      knownView.members.length > 1 &&
      isQuorum([self, ...this.#links.keys()], knownView, true)
    )
  }

  #recall (sightings: ReadonlyMap<MemberId, Sighting>): Sightings {
    return new Sightings(sightings, (peer, sighting) => {
      this.#events.onSighting(peer, sighting)
    })
  }
}

/** One of the two is in the wrong place: hardly the one that is with others. */
function mismatchError (cause: ReplicatorError, isAtHome: boolean): ReplicatorError {
  return new ReplicatorError(
    codes.clusterMismatch,
    `${cause.message}. ` +
      (isAtHome
        ? 'This node is with the members of its cluster: look at the other one'
        : "This node has belonged to another cluster, or the option 'cluster' of one of the two names another. " +
          'If the data of this node are to be kept, look at the other one. If not, have this one join that cluster: ' +
          'release({ purge: true }) it, and begin with an empty database, or with overwrite: true'),
    { cause }
  )
}
