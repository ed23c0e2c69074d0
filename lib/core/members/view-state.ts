import { ALL_OTHERS } from '../model/constants.ts'
import type { CoreConfig, Recovered } from '../model/config.ts'
import type { Persist } from '../model/effects.ts'
import type { MemberId } from '../model/entry.ts'
import { isSuccessorCluster } from './successor-cluster.ts'
import type { Host } from '../model/host.ts'
import type { Founding, Joining, PromiseMessage, Removal } from '../model/messages.ts'
import type { View, EpochPromise } from '../model/view.ts'
import { holders, isLive, nameOf, sameMembers } from '../model/view.ts'

/**
 * This node's promise, views and membership: founding or joining, then member, then removed.
 *
 * The rest of this folder tracks the other nodes: `Peers` holds their sessions, `Heartbeats` exchanges leases and
 * clocks, and `FailureDetector` judges them.
 */
export class ViewState {
  /** This node's latest Paxos promise. */
  vow: EpochPromise
  /** Whether this node's data were complete at its latest promise. */
  promisedComplete = true
  acceptedView: View | null
  installedView: View | null
  /** The newest view known to be chosen. */
  knownView: View | null
  /** The member removals requested on this node. */
  removing: readonly Removal[] = []
  /** The survivors that the operator passed to `recover()`. */
  recovering: readonly MemberId[] = []
  /** The id for the recovered cluster. */
  recoveryCluster = ''
  /** Whether this joining node must replace its data with a snapshot. */
  mustCopy = false
  /** Whether this node was permanently removed. */
  removed = false
  /** The view of a recovered cluster that this non-member must `follow()`. */
  successor: View | null = null
  #hasEmittedRemoved = false
  readonly #host: Host
  readonly #config: CoreConfig
  readonly #isEmpty: () => boolean
  /** A digest of this node's data from before it joined a cluster. */
  readonly #data: string
  #required: readonly MemberId[] = []
  #unresolved: number

  /** `isEmpty` returns whether the node holds no replicated data. */
  constructor (
    host: Host, config: CoreConfig, recovered: Recovered, unresolved: number, isEmpty: () => boolean
  ) {
    this.#host = host
    this.#config = config
    this.#isEmpty = isEmpty
    this.vow = recovered.vow
    this.acceptedView = recovered.accepted
    this.installedView = this.knownView = recovered.view
    this.#data = recovered.data
    this.#unresolved = unresolved
  }

  /** The cluster that this node belongs to; empty if to none, or if it is just leaving one for another. */
  get cluster (): string {
    const { knownView, vow } = this
    if (knownView === null) return vow.cluster
    return vow.cluster === '' || vow.cluster === knownView.cluster ? knownView.cluster : ''
  }

  /** Whether this node has promised an epoch beyond the newest known view. */
  get isPromised (): boolean {
    return this.vow.epoch > (this.knownView?.epoch ?? 0)
  }

  /** Whether a view still being decided may rely on this node's log. */
  get isCountedOn (): boolean { return this.isPromised && this.promisedComplete }

  /** Whether this node is not live, and should catch up. */
  get isBehind (): boolean {
    return this.knownView !== null && !isLive(this.knownView, this.#host.self) && !this.#config.witness && !this.removed
  }

  /** How many peers must hold a write that is called here. */
  get minConsensus (): number {
    return (
      this.#config.minConsensus ??
      (this.knownView === null ? this.#required.length + this.#unresolved : holders(this.knownView).length - 1)
    )
  }

  /** `minConsensus` as reported to peers. */
  get statedMinConsensus (): number {
    if (this.knownView === null) return this.minConsensus
    return this.#config.witness ? ALL_OTHERS : this.#config.minConsensus ?? ALL_OTHERS
  }

  /** Autopilot replaces members that do not answer, which is safe only if their reads end with their leases. */
  get keepsLeases (): boolean { return this.#config.autopilot != null }

  get newestAccepted (): View | null {
    const views = [this.acceptedView, this.installedView, this.knownView]
    return views.reduce((a, b) => (b?.epoch ?? 0) > (a?.epoch ?? 0) ? b : a)
  }

  get promiseFields (): Pick<PromiseMessage, 'accepted' | 'known' | 'installed' | 'minConsensus'> {
    return {
      accepted: this.newestAccepted,
      known: this.knownView?.epoch ?? 0,
      installed: this.installedView?.epoch ?? 0,
      minConsensus: this.statedMinConsensus
    }
  }

  get founding (): Founding | null {
    const vowed = this.vow.members
    if (this.knownView !== null || this.vow.cluster !== '' || !(this.#config.mayFound || vowed.length > 0)) return null
    const { name, witness, founders } = this.#config
    return { name, witness, founders, required: this.#required, unresolved: this.#unresolved, data: this.#data, vowed }
  }

  get joining (): Joining | null {
    const { knownView, installedView } = this
    if (knownView === null || knownView.members.includes(this.#host.self) || this.removed || this.#config.observer) {
      return null
    }
    const { name, witness, replaces, autopilot } = this.#config
    if (autopilot != null) {
      // In a lease-free view, `replaces` declares a member dead. Only an operator can know that.
      if (knownView.leaseFree) return { name, witness, replaces: '' }
      return { name, witness, replaces: holders(knownView).find(id => nameOf(knownView, id) === name) ?? '' }
    }
    // Drop `replaces` if that member is gone, as after a recovery. Check both views: a former observer's installed view
    // may predate that member.
    const isIn = ({ members, names }: View): boolean => members.includes(replaces) || names.includes(replaces)
    const isGone = installedView !== null && !isIn(installedView) && !isIn(knownView)
    return { name, witness, replaces: isGone ? '' : replaces }
  }

  onPeers (required: readonly MemberId[], unresolved: number): void {
    this.#required = required
    this.#unresolved = unresolved
  }

  /** Adds or cancels a removal request. Returns whether one existed. */
  onRemove (id: MemberId, force: boolean, wanted: boolean): boolean {
    const wasAsked = this.removing.some(removal => removal.id === id)
    // A second call without `force` does not take back the first one's.
    const isForced = force || this.removing.some(removal => removal.id === id && removal.force)
    this.removing = [...this.removing.filter(removal => removal.id !== id), ...wanted ? [{ id, force: isForced }] : []]
    return wasAsked
  }

  onRecover (members: readonly MemberId[], cluster: string): void {
    this.recovering = [...members].sort()
    this.recoveryCluster = cluster
  }

  /** Drops completed removal requests. Returns whether there were any. */
  pruneRemovals (): boolean {
    const { knownView, removing } = this
    if (knownView === null) return false
    this.removing = removing.filter(({ id }) => knownView.members.includes(id))
    return this.removing.length < removing.length
  }

  /** Call only once a majority has installed the removal: until then, they may need this node. */
  emitRemoved (): void {
    if (this.#hasEmittedRemoved) return
    this.#hasEmittedRemoved = true
    this.#host.emit({ type: 'removed' })
  }

  /** Adopts a chosen view, if it is new and applies to this node. Returns whether it did. */
  learn (view: View): boolean {
    const before = this.knownView
    const isNext = this.#isOutsider && isSuccessorCluster(view.cluster, this.cluster)
    if (!isNext && (before === null ? !this.#mayBelong(view) : !this.#follows(before, view))) return false
    const { newest, oldest } = this.#config.schema
    if (view.schema > newest || view.schema < oldest) {
      this.#host.emit({ type: 'refused', why: 'schema' })
      return false
    }
    if (isNext) {
      this.successor = view
      return false
    }
    this.knownView = view
    if (before?.cluster !== view.cluster) this.recovering = []
    this.#checkMembership(before, view)
    return true
  }

  /**
   * Switches to the recovered cluster, discarding old promises and views. Returns the state to persist atomically with
   * the start of a snapshot transfer.
   */
  follow (view: View): Partial<Persist> {
    this.successor = null
    this.knownView = this.installedView = this.acceptedView = view
    this.vow = { epoch: view.epoch, to: '', members: view.members, cluster: view.cluster }
    return { vow: this.vow, accepted: view, view }
  }

  /** Whether this node has never been a member. */
  get #isOutsider (): boolean {
    const views = [this.knownView, this.installedView]
    return !this.removed && !views.some(view => view?.members.includes(this.#host.self) === true)
  }

  /** Whether this node, which knows no view yet, may join the cluster of `view`. */
  #mayBelong (view: View): boolean {
    const { cluster, members } = this.vow
    if (cluster !== '') return view.cluster === cluster
    const wanted = this.#config.cluster
    if (wanted !== '' && view.cluster !== wanted && !isSuccessorCluster(view.cluster, wanted)) return false
    if (view.members.includes(this.#host.self)) return true
    // A promise to other founders binds this node, until one of them turns up in this cluster.
    if (members.length > 0 && !members.some(id => view.members.includes(id))) return false
    // Never overwrite with `beginsWithout`: the others may have bootstrapped without this node, and its data may be the
    // ones to keep.
    const { witness, overwrite, beginsWithout } = this.#config
    const brings = this.#data !== '' && (witness || !overwrite || beginsWithout)
    if (brings) this.#host.emit({ type: 'refused', why: 'hasData' })
    return !brings
  }

  #follows (before: View, view: View): boolean {
    if (before.epoch >= view.epoch) return false
    // After two abandoned recoveries, the next view may continue the first.
    const clusters = [before.cluster, this.vow.cluster, this.acceptedView?.cluster]
    return clusters.includes(view.cluster) ||
      (this.recovering.length > 0 && sameMembers(this.recovering, view.members))
  }

  #checkMembership (before: View | null, view: View): void {
    const { self } = this.#host
    const { witness, observer } = this.#config
    if (view.members.includes(self)) {
      if (view.witnesses.includes(self) !== witness || observer) this.#host.emit({ type: 'refused', why: 'role' })
    } else if (this.installedView?.members.includes(self) === true || before?.members.includes(self) === true) {
      this.removed = true
    } else if (
      !witness &&
      this.#isEmpty() &&
      !(this.vow.to !== '' && this.vow.cluster === view.cluster)
    ) {
      // An empty node needs a snapshot, unless it has promised to join: then it has one, even if that is empty.
      this.mustCopy = true
    }
  }
}
