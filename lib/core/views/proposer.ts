import type { CoreConfig } from '../model/config.ts'
import type { MemberId } from '../model/entry.ts'
import type { Heartbeats } from '../members/heartbeats.ts'
import type { Host } from '../model/host.ts'
import type { PromiseMessage } from '../model/messages.ts'
import { SILENT_VERSION } from '../model/messages.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Peers } from '../members/peers.ts'
import type { WriteLocality } from '../members/write-locality.ts'
import type { Change, FoundingView, ClusterVersions } from './next-view.ts'
import { nextView } from './next-view.ts'
import type { View } from '../model/view.ts'
import { isQuorum, sameMembers } from '../model/view.ts'

/** A proposal that has led to nothing after so long, or twice the failure time-out, is made again. */
const PROPOSAL_MS = 3000

type ProposerParts = Readonly<{ viewState: ViewState, peers: Peers, heartbeats: Heartbeats, locality: WriteLocality }>
export type ProposerConfig = Pick<CoreConfig, 'level' | 'wantedLevel' | 'schema' | 'failureTimeoutMs'>

/** The view that is wanted. */
export interface Plan {
  readonly cluster: string
  /** Of the planned view. A view that turns out to have been accepted before goes first. */
  readonly members: readonly MemberId[]
  readonly founding: FoundingView | null
  readonly change: Change | null
  readonly recovery: boolean
  readonly without: readonly MemberId[]
  /** Of a demotion: there is no view unless this many members are live in it. */
  readonly liveMin?: number
  /** The nodes whose promises stop no write. The others are asked once these have promised. */
  readonly askedFirst?: readonly MemberId[]
}

interface Proposal extends Plan {
  readonly epoch: number
  /** The nodes that are asked, with the start of each. This one is among them, unless it demotes itself. */
  readonly starts: ReadonlyMap<MemberId, number>
  /** The groups in which they are asked, one after the other. The first one has been asked. */
  readonly stages: Array<readonly MemberId[]>
  readonly promises: Map<MemberId, PromiseMessage>
  readonly accepted: Set<MemberId>
  /** Set when all that were asked have promised. */
  view: View | null
  /** Those that are asked to accept it once enough others have. */
  last: readonly MemberId[]
  waitMs: number
  chosen: boolean
  /** When it was made. */
  readonly at: number
}

/**
 * Has a view accepted: single-decree Paxos with the epoch as its ballot, among the members. It
 * needs the promises of a majority, goes on from the newest view that any of them has accepted, and has its own
 * accepted by a majority. Each epoch has one proposer, for a promise is given once per epoch. See `spec/protocol.md`,
 * "Views".
 */
export class Proposer {
  readonly #host: Host
  readonly #viewState: ViewState
  readonly #peers: Peers
  readonly #heartbeats: Heartbeats
  readonly #locality: WriteLocality
  readonly #config: ProposerConfig
  readonly #timeoutMs: number
  readonly #onFailed: (why: string | null) => void
  #proposal: Proposal | null = null
  #lastEpoch = 0
  /** A view that was accepted by this node, or by others, as promises have told, and is newer than the one known. */
  accepted: View | null = null
  /** The level that this node asks an existing cluster for. */
  wantedLevel: number

  /** `onFailed`: a proposal has led to nothing; null: a member has refused. */
  constructor (
    host: Host,
    { viewState, peers, heartbeats, locality }: ProposerParts,
    config: ProposerConfig,
    onFailed: (why: string | null) => void
  ) {
    this.#host = host
    this.#viewState = viewState
    this.#peers = peers
    this.#heartbeats = heartbeats
    this.#locality = locality
    this.#config = config
    this.#timeoutMs = Math.max(PROPOSAL_MS, 2 * config.failureTimeoutMs)
    this.#onFailed = onFailed
    this.wantedLevel = config.wantedLevel ?? 0
  }

  /** What is proposed at the moment. */
  get proposal (): Pick<Proposal, 'epoch' | 'change' | 'view' | 'promises'> | null { return this.#proposal }

  /** The highest epoch that this process has proposed. */
  get lastEpoch (): number { return this.#lastEpoch }

  /** The highest epoch promised by this node, or any of these. */
  promisedBy (members: readonly MemberId[]): number {
    return Math.max(this.#viewState.vow.epoch, ...members.map(id => this.#peers.status(id)?.promised ?? 0))
  }

  /** The newest level and version of the application's data that a node knows, and the level that it asks for. */
  versionsOf (id: MemberId): ClusterVersions {
    const { level, schema } = this.#config
    return id === this.#host.self
      ? { level, schema: schema.newest, wanted: this.wantedLevel }
      : { level: this.#peers.level(id), schema: this.#peers.schema(id).newest, wanted: this.#peers.wanted(id) }
  }

  /** Asks these for their promises, unless that is under way. */
  propose (plan: Plan, asked: readonly MemberId[]): void {
    const { self, start, awake } = this.#host
    const starts = new Map(asked.map(id => [id, id === self ? start : this.#peers.start(id) as number]))
    // An epoch is proposed once: a promise of it may have been given that this node never heard of.
    // Members that are not asked count, too: a higher promise of theirs would end the new view at once.
    const promised = Math.max(this.promisedBy([...asked, ...plan.members]), this.#lastEpoch)
    const proposal = this.#proposal
    const underWay = proposal !== null && proposal.epoch >= promised && awake - proposal.at < this.#timeoutMs &&
      sameMembers(proposal.members, plan.members) && sameMembers([...proposal.starts.keys()], asked) &&
      asked.every(id => proposal.starts.get(id) === starts.get(id))
    if (underWay) return

    const epoch = promised + 1
    this.#lastEpoch = epoch
    // Its own promise comes last: as a founder, it binds itself only to nodes that are bound to it.
    const stageOf = (id: MemberId): number => id === self ? 2 : plan.askedFirst?.includes(id) === true ? 0 : 1
    const made: Proposal = {
      ...plan,
      epoch,
      starts,
      stages: [0, 1, 2].map(stage => asked.filter(id => stageOf(id) === stage)).filter(ids => ids.length > 0),
      promises: new Map(),
      accepted: new Set(),
      view: null,
      last: [],
      waitMs: 0,
      chosen: false,
      at: awake
    }
    this.#proposal = made
    this.#ask(made)
  }

  giveUp (): void { this.#proposal = null }

  /** Returns whether a proposal has waited for this one in vain. */
  onDown (peer: MemberId): boolean {
    const proposal = this.#proposal
    if (proposal === null || proposal.chosen || !proposal.starts.has(peer)) return false
    this.#proposal = null
    return true
  }

  onLearned ({ epoch }: View): void {
    if (this.#proposal !== null && this.#proposal.epoch <= epoch) this.#proposal = null
    if ((this.accepted?.epoch ?? 0) <= epoch) this.accepted = null
  }

  onRefuse (from: MemberId, epoch: number): void {
    if (this.#awaitingPromise(from, epoch) === null) return
    this.#proposal = null
    this.#onFailed(null)
  }

  onPromise (from: MemberId, message: PromiseMessage): void {
    const proposal = this.#awaitingPromise(from, message.epoch)
    if (proposal === null) return
    // A member that has forgotten what it had applied runs on an old copy of its disk.
    const intact = message.intact && message.end.position >= this.#heartbeats.appliedBy([from])
    proposal.promises.set(from, { ...message, intact })
    if (proposal.stages[0]?.every(id => proposal.promises.has(id)) !== true) return
    proposal.stages.shift()
    if (proposal.stages.length > 0) return this.#ask(proposal)

    const result = nextView({
      epoch: proposal.epoch,
      founding: proposal.founding,
      change: proposal.change,
      recovery: proposal.recovery ? proposal : null,
      preferred: this.#locality.member,
      without: proposal.without,
      liveMin: proposal.liveMin ?? 0,
      keepsLeases: this.#viewState.keepsLeases,
      promises: proposal.promises,
      starts: proposal.starts,
      areConnected: (a, b) => this.#peers.areConnected(a, b, this.#host.self),
      versionsOf: id => this.versionsOf(id)
    })
    const { view } = result
    if (view === null) {
      // Next time, its members are asked as well.
      const { previous } = result
      if ((previous?.epoch ?? 0) > (this.#viewState.knownView?.epoch ?? 0)) this.accepted = previous
      this.#proposal = null
      this.#onFailed(result.why)
      return
    }
    proposal.view = view
    proposal.waitMs = result.waitMs
    // Where members need those that they take in for a majority, they accept that when these have: if these die before,
    // the members go on without them, and else they would wait for them for good.
    const old = [...proposal.starts.keys()].filter(id => view.before.includes(id))
    if (!isQuorum(old, view, false)) proposal.last = old
    for (const id of proposal.starts.keys()) {
      if (!proposal.last.includes(id)) this.#host.send(id, { type: 'accept', view })
    }
  }

  onAccepted (from: MemberId, epoch: number): void {
    const proposal = this.#proposal
    if (
      proposal === null ||
      proposal.epoch !== epoch ||
      proposal.view === null ||
      proposal.chosen ||
      !proposal.starts.has(from)
    ) return
    proposal.accepted.add(from)
    const { view, waitMs } = proposal
    const { last } = proposal
    if (last.length > 0 && isQuorum([...new Set([...last, ...proposal.accepted])], view, false)) {
      proposal.last = []
      for (const id of last) this.#host.send(id, { type: 'accept', view })
    }
    if (!isQuorum([...proposal.accepted], view, false)) return
    proposal.chosen = true
    // No view between that one and this was chosen: so nobody has led in between.
    const predecessor = Math.max(...[...proposal.promises.values()].map(({ accepted }) => accepted?.epoch ?? 0))
    const knows = view.coordinator === this.#host.self || this.#peers.level(view.coordinator) >= SILENT_VERSION
    const skipped = knows && predecessor < epoch - 1 ? { predecessor } : {}
    this.#host.send(view.coordinator, { type: 'lead', view, waitMs, ...skipped })
  }

  /** The proposal of this epoch, if it waits for the promise of this node. */
  #awaitingPromise (from: MemberId, epoch: number): Proposal | null {
    const proposal = this.#proposal
    return proposal !== null && proposal.epoch === epoch && proposal.view === null && proposal.starts.has(from)
      ? proposal
      : null
  }

  #ask ({ stages: [ids = []], epoch, cluster, members, without, recovery }: Proposal): void {
    const known = this.#viewState.knownView?.epoch ?? 0
    for (const id of ids) {
      this.#host.send(id, { type: 'propose', epoch, known, cluster, members, without, recover: recovery })
    }
  }
}
