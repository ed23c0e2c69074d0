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
 * Where a node belongs: its promise, the views that it knows, whether it founds, joins, is a member, or is none any
 * more.
 */
export class ViewState {
  vow: EpochPromise
  /** When it gave that promise, its data were complete. */
  promisedComplete = true
  /** The newest view accepted. */
  acceptedView: View | null
  /** The newest view installed. */
  installedView: View | null
  /** The newest view known to be chosen. */
  knownView: View | null
  /** Whose removal was asked for here. */
  removing: readonly Removal[] = []
  /** On the word of a person, this node would go on with these alone. */
  recovering: readonly MemberId[] = []
  /** The id of that cluster. */
  recoveryCluster = ''
  /** This node has joined a cluster, and its own data, if any, do not count there: it begins with a copy. */
  mustCopy = false
  /** The cluster goes on without this node for good. */
  removed = false
  /** Where the survivors of its cluster go on: a node that is no member is to `follow()` them. */
  successor: View | null = null
  #hasEmittedRemoved = false
  readonly #host: Host
  readonly #config: CoreConfig
  readonly #isEmpty: () => boolean
  /** A digest of what it holds as long as it belongs to no cluster. */
  readonly #data: string
  #required: readonly MemberId[] = []
  #unresolved: number

  /** `isEmpty`: it holds nothing of any log. */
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

  get isPromised (): boolean {
    return this.vow.epoch > (this.knownView?.epoch ?? 0)
  }

  /** Others may count on its log, in a view beyond the newest known. */
  get isCountedOn (): boolean { return this.isPromised && this.promisedComplete }

  /** The newest view goes on without this node, which shall be live again. */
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

  /** The same, as the others are told. */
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

  /** What its promises say of that. */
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
    // A node that has followed survivors has a view without itself, and they may have left the member that it replaces.
    // So has a former observer; but then that member may have come later.
    const isIn = ({ members, names }: View): boolean => members.includes(replaces) || names.includes(replaces)
    const isGone = installedView !== null && !isIn(installedView) && !isIn(knownView)
    return { name, witness, replaces: isGone ? '' : replaces }
  }

  onPeers (required: readonly MemberId[], unresolved: number): void {
    this.#required = required
    this.#unresolved = unresolved
  }

  /** Returns whether it was asked for before. */
  onRemove (id: MemberId, force: boolean, wanted: boolean): boolean {
    const wasAsked = this.removing.some(removal => removal.id === id)
    // A second call without `force` does not take back the first one's.
    const isForced = force || this.removing.some(removal => removal.id === id && removal.force)
    this.removing = [...this.removing.filter(removal => removal.id !== id), ...wanted ? [{ id, force: isForced }] : []]
    return wasAsked
  }

  /** `cluster`: the id of the new cluster of these members. */
  onRecover (members: readonly MemberId[], cluster: string): void {
    this.recovering = [...members].sort()
    this.recoveryCluster = cluster
  }

  /** Returns whether something that was asked for is done. */
  pruneRemovals (): boolean {
    const { knownView, removing } = this
    if (knownView === null) return false
    this.removing = removing.filter(({ id }) => knownView.members.includes(id))
    return this.removing.length < removing.length
  }

  /**
   * Called when enough of the others go on without it. Before, they might need this node to learn that it is removed.
   */
  emitRemoved (): void {
    if (this.#hasEmittedRemoved) return
    this.#hasEmittedRemoved = true
    this.#host.emit({ type: 'removed' })
  }

  /** A view was chosen. Returns false if it is none for this node. */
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
   * It belongs to the survivors' cluster from now on. What it holds, has promised and accepted belongs to the one
   * before, and does not count there. Returns what has to be durable, in one step with the beginning of a copy.
   */
  follow (view: View): Partial<Persist> {
    this.successor = null
    this.knownView = this.installedView = this.acceptedView = view
    this.vow = { epoch: view.epoch, to: '', members: view.members, cluster: view.cluster }
    return { vow: this.vow, accepted: view, view }
  }

  /** No member relies on it: it is none, and never was. */
  get #isOutsider (): boolean {
    const views = [this.knownView, this.installedView]
    return !this.removed && !views.some(view => view?.members.includes(this.#host.self) === true)
  }

  /** Whether a node that knows no view yet may belong to the cluster of this one. */
  #mayBelong (view: View): boolean {
    const { cluster, members } = this.vow
    if (cluster !== '') return view.cluster === cluster
    const wanted = this.#config.cluster
    if (wanted !== '' && view.cluster !== wanted && !isSuccessorCluster(view.cluster, wanted)) return false
    if (view.members.includes(this.#host.self)) return true
    // Bound to others by a vow; until one of them belongs to this cluster: then that vow can come to nothing any more.
    if (members.length > 0 && !members.some(id => view.members.includes(id))) return false
    // Where some may have founded without the others, it may be this node that has the data that count.
    const { witness, overwrite, beginsWithout } = this.#config
    const brings = this.#data !== '' && (witness || !overwrite || beginsWithout)
    if (brings) this.#host.emit({ type: 'refused', why: 'hasData' })
    return !brings
  }

  #follows (before: View, view: View): boolean {
    if (before.epoch >= view.epoch) return false
    // Of two recoveries that were given up, the next view may go on from the first.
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
      // A node that has promised to join has its copy already, even an empty one.
      this.mustCopy = true
    }
  }
}
