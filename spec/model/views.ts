/**
 * Views, succession and the log, among fixed members: see "Views" and "A write" in ../protocol.md.
 *
 * A node's state is what its disk holds. Any step may happen at any time that its rules allow, or never. So crashes,
 * pauses, and lost or late messages need no steps of their own.
 */
import type { Log } from './log.ts'
import { commonPosition, emptyLog, holds, prefix } from './log.ts'
import type { Id } from './model.ts'
import { includesAll, isMajority, Model, nameOf, replaced } from './model.ts'

export interface Disk {
  readonly promised: number
  readonly accepted: View | null
  /** The epoch of the newest view that the node has installed. */
  readonly installed: number
  readonly log: Log
}

/** A PROMISE, with the state of its sender at that time. */
export interface Promised extends Pick<Disk, 'accepted' | 'installed'> {
  readonly from: Id
  readonly epoch: number
}

/** What a proposer is free to choose. */
export interface Proposal {
  readonly epoch: number
  /** The nodes whose promises it has. */
  readonly promisers: readonly Id[]
  readonly members: readonly Id[]
  readonly live: readonly Id[]
  readonly coordinator: Id
  /** Whether a promiser knows the predecessor to be chosen: see members.ts. */
  readonly knowsChosen: boolean
  /** See leases.ts. */
  readonly isLeaseFree: boolean
}

export type Quorum = Pick<Proposal, 'promisers' | 'members' | 'knowsChosen'>

export interface View {
  /** Its place in `progress`. */
  readonly index: number
  readonly epoch: number
  readonly predecessor: View | null
  readonly members: readonly Id[]
  /** The old members, while a change may be unchosen: see members.ts. */
  readonly before: readonly Id[]
  /** The members that must all hold an entry before it commits. */
  readonly live: readonly Id[]
  /** For each of `live`, the first epoch of its unbroken liveness. */
  readonly since: readonly number[]
  readonly coordinator: Id
  readonly isLeaseFree: boolean
}

/** How far a proposed view has come. */
export interface Progress {
  readonly view: View
  readonly acceptors: readonly Id[]
  readonly isChosen: boolean
  /** The log with which it was opened; null until then. */
  readonly opened: Log | null
  /** The log in the coordinator's memory, which runs ahead of its disk. */
  readonly log: Log
  /** By node, the position up to which it has voted. */
  readonly votes: readonly number[]
  readonly committed: Log
}

const emptyDisk: Disk = { promised: 0, accepted: null, installed: 0, log: emptyLog }

export class ViewModel extends Model {
  disks: readonly Disk[] = []
  /** The promises that no proposer has used. Each goes to one proposer, so it is used once. */
  promises: readonly Promised[] = []
  progress: readonly Progress[] = []
  /** The longest log that any node has taken for committed, and whether another such log differs from it. */
  committed: Log = emptyLog
  isForked = false

  // Agreement.

  promise (id: Id, epoch: number): void {
    const { promised, accepted, installed } = this.disk(id)
    this.require('promise-once', epoch > promised)
    this.persist(id, { promised: epoch })
    this.promises = [...this.promises, { from: id, epoch, accepted, installed }]
  }

  propose (proposal: Proposal): void {
    const { epoch, promisers, members, live, coordinator, isLeaseFree } = proposal
    const promises = this.promisesFor(proposal)
    const predecessor = this.predecessorOf(promises)
    const survivors = promises.filter(promise => this.isSurvivor(promise, predecessor)).map(({ from }) => from)
    this.require('promise-sent', promises.length === promisers.length)
    this.require('live-members', live.includes(coordinator) && includesAll(members, live) && includesAll(promisers, live))
    if (predecessor !== null) this.requireQuorum(proposal, predecessor)
    if (survivors.length > 0) this.require('survivor-leads', survivors.includes(coordinator))
    else this.require('all-without-survivor', includesAll(promisers, predecessor?.members ?? members))

    const since = live.map(id => this.sinceOf(id, survivors.includes(id) ? predecessor : null) ?? epoch)
    const before = this.beforeOf(proposal, predecessor)
    const view = { index: this.progress.length, epoch, predecessor, members, before, live, since, coordinator, isLeaseFree }
    this.promises = this.promises.filter(promise => !promises.includes(promise))
    this.progress = [
      ...this.progress,
      { view, acceptors: [], isChosen: false, opened: null, log: emptyLog, votes: [], committed: emptyLog }
    ]
  }

  accept (id: Id, view: View): void {
    const acceptors = [...this.of(view).acceptors, id]
    this.require('accept-promised', this.disk(id).promised === view.epoch)
    this.persist(id, { accepted: view })
    this.advance(view, { acceptors, isChosen: this.chooses(acceptors, view) })
  }

  promisesFor ({ epoch, promisers }: Pick<Proposal, 'epoch' | 'promisers'>): Promised[] {
    return this.promises.filter(promise => promise.epoch === epoch && promisers.includes(promise.from))
  }

  /** The newest view that any promiser has accepted, chosen or not. */
  predecessorOf (promises: ReadonlyArray<Pick<Disk, 'accepted'>>): View | null {
    let newest: View | null = null
    for (const { accepted } of promises) if ((accepted?.epoch ?? 0) > (newest?.epoch ?? 0)) newest = accepted
    return newest
  }

  requireQuorum ({ promisers }: Quorum, predecessor: View): void {
    this.require('majority-promises', isMajority(promisers, predecessor.members))
  }

  chooses (acceptors: readonly Id[], view: View): boolean {
    return isMajority(acceptors, view.members)
  }

  beforeOf ({ members }: Proposal, _predecessor: View | null): readonly Id[] {
    return members
  }

  // Succession.

  /** Undefined if the node is not live in the view. */
  sinceOf (id: Id, view: View | null): number | undefined {
    return view?.live.includes(id) === true ? view.since[view.live.indexOf(id)] : undefined
  }

  /**
   * A survivor has been live without a break since a view that it installed. That install gave it all that was
   * committed before, and nothing has committed since without its vote. So its log can continue.
   */
  isSurvivor ({ from, installed }: Pick<Promised, 'from' | 'installed'>, predecessor: View | null): boolean {
    return installed >= (this.sinceOf(from, predecessor) ?? Infinity)
  }

  // Opening and following.

  open (view: View): void {
    const { promised, log } = this.disk(view.coordinator)
    this.require('open-chosen', this.of(view).isChosen)
    this.require('open-once', this.of(view).opened === null)
    this.require('open-unpromised', promised === view.epoch)
    this.persist(view.coordinator, { installed: view.epoch })
    this.advance(view, { opened: log, log, votes: [] })
  }

  cut (id: Id, view: View, position: number): void {
    const { log } = this.follower(id, view)
    this.require('cut-exactly', position === commonPosition(log, this.of(view).log))
    this.persist(id, { log: prefix(log, position) })
  }

  install (id: Id, view: View): void {
    const { log } = this.follower(id, view)
    this.require('cut-first', log.end === commonPosition(log, this.of(view).log))
    this.require('install-at-open-end', log.end >= (this.of(view).opened?.end ?? 0))
    this.persist(id, { installed: view.epoch })
  }

  // A write. The coordinator appends and votes like any other live member.

  prepare (view: View): void {
    const { log } = this.of(view)
    this.follower(view.coordinator, view)
    this.advance(view, { log: { end: log.end + 1, epoch: view.epoch, previous: log } })
  }

  append (id: Id, view: View, position: number): void {
    const { log } = this.follower(id, view)
    const prepared = this.of(view).log
    this.require('cut-first', log.end === commonPosition(log, prepared))
    this.require('append-prepared', log.end < position && position <= prepared.end)
    this.persist(id, { log: prefix(prepared, position) })
  }

  vote (id: Id, view: View, position: number): void {
    const { installed, log } = this.follower(id, view)
    const { votes } = this.of(view)
    this.require('vote-installed', installed >= view.epoch)
    this.require('vote-durable', position <= log.end)
    this.advance(view, { votes: replaced(votes, id, Math.max(position, votes[id] ?? 0)) })
  }

  /** Votes may be counted late, even after the coordinator has promised another epoch. */
  commit (view: View, position: number): void {
    const committed = prefix(this.of(view).log, position)
    this.require('all-live-vote', this.hasVotes(view, position))
    this.advance(view, { committed })
    this.takeForCommitted(committed)
  }

  hasVotes (view: View, position: number): boolean {
    return view.live.every(id => (this.of(view).votes[id] ?? 0) >= position)
  }

  // Catching up.

  /** An answer may be outdated, and a copy empties the log. So a node that catches up may cut anywhere. */
  discard (id: Id, position: number): void {
    this.require('catch-up-excluded', this.isExcluded(id))
    this.persist(id, { log: prefix(this.disk(id).log, position) })
  }

  /** By log or by copy. The node has promised the epoch that committed these data: see "Catching up" in ../protocol.md. */
  fetch (id: Id, log: Log): void {
    this.require('catch-up-excluded', this.isExcluded(id))
    this.require('fetch-committed', this.isCommitted(log, this.disk(id).promised))
    this.persist(id, { log })
    this.takeForCommitted(log)
  }

  /** Whether the node can know a chosen view, newer than its installed one, in which it is not live. */
  isExcluded (id: Id): boolean {
    const { installed, promised } = this.disk(id)
    return this.progress.some(({ view: { epoch, live }, isChosen }) =>
      isChosen && installed < epoch && epoch <= promised && !live.includes(id))
  }

  /** Whether a view up to this epoch has committed the log. */
  isCommitted (log: Log, epoch: number): boolean {
    return this.progress.some(({ view, committed }) => view.epoch <= epoch && holds(committed, log))
  }

  // The guarantees.

  violation (): string | null {
    if (this.isForked) return 'Two logs differ in what is committed.'
    for (const { view: { epoch }, committed } of this.progress) {
      for (const { view, opened } of committed === emptyLog ? [] : this.progress) {
        if (opened === null || view.epoch < epoch) continue
        if (view.epoch > epoch && !holds(opened, committed)) {
          return `An entry is lost: view ${epoch} has committed it, and view ${view.epoch} is opened without it.`
        }
        // A member in this view takes its commit point, and may answer reads.
        const lacking = view.live.find(id => this.isIn(id, view) && !holds(this.disk(id).log, committed))
        if (lacking !== undefined) {
          return `A read can be stale: ${nameOf(lacking)} is in view ${view.epoch} without an entry that view ${epoch} has committed.`
        }
      }
    }
    return null
  }

  /** Whether the node has installed this view, and has promised nothing later. */
  isIn (id: Id, { epoch }: View): boolean {
    return this.disk(id).installed === epoch && this.disk(id).promised === epoch
  }

  disk (id: Id): Disk {
    return this.disks[id] ?? emptyDisk
  }

  of (view: View): Progress {
    return this.progress[view.index] as Progress
  }

  private follower (id: Id, view: View): Disk {
    this.require('follow-opened', this.of(view).opened !== null && view.live.includes(id))
    this.require('keep-promise', this.disk(id).promised === view.epoch)
    return this.disk(id)
  }

  private takeForCommitted (log: Log): void {
    if (holds(log, this.committed)) this.committed = log
    else this.isForked ||= !holds(this.committed, log)
  }

  private persist (id: Id, change: Partial<Disk>): void {
    this.disks = replaced(this.disks, id, { ...this.disk(id), ...change })
  }

  private advance (view: View, change: Partial<Progress>): void {
    this.progress = replaced(this.progress, view.index, { ...this.of(view), ...change })
  }
}
