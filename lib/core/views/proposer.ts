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

/** The minimum timeout before a proposal is retried. */
const PROPOSAL_MS = 3000

type ProposerParts = Readonly<{ viewState: ViewState, peers: Peers, heartbeats: Heartbeats, locality: WriteLocality }>
export type ProposerConfig = Pick<CoreConfig, 'level' | 'wantedLevel' | 'schema' | 'failureTimeoutMs'>

export interface Plan {
  readonly cluster: string
  /** The planned members. A previously accepted view takes precedence. */
  readonly members: readonly MemberId[]
  readonly founding: FoundingView | null
  readonly change: Change | null
  readonly recovery: boolean
  readonly without: readonly MemberId[]
  /** In a demotion, the minimum number of live members. */
  readonly liveMin?: number
  /** The nodes to ask first, because their promises block no writes. */
  readonly askedFirst?: readonly MemberId[]
}

interface Proposal extends Plan {
  readonly epoch: number
  /** The incarnation of each node asked. Includes this node, unless it demotes itself. */
  readonly starts: ReadonlyMap<MemberId, number>
  /** The batches of nodes to ask in sequence. The first is in flight. */
  readonly stages: Array<readonly MemberId[]>
  readonly promises: Map<MemberId, PromiseMessage>
  readonly accepted: Set<MemberId>
  /** Set when all that were asked have promised. */
  view: View | null
  /** The members that get ACCEPT only after enough others have accepted. */
  last: readonly MemberId[]
  waitMs: number
  chosen: boolean
  readonly at: number
}

/**
 * The proposer of single-decree Paxos, with the epoch as ballot. It collects a majority's promises, builds on the
 * newest view that any of them accepted, and has a majority accept the result. Nodes promise once per epoch, so each
 * epoch has one proposer. See `spec/protocol.md`, "Views".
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
  /** A view newer than `knownView` that some node is known to have accepted. */
  accepted: View | null = null
  /** The level that this node asks an existing cluster for. */
  wantedLevel: number

  /** `onFailed` gets the reason why a proposal failed, or null after a refusal. */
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

  get proposal (): Pick<Proposal, 'epoch' | 'change' | 'view' | 'promises'> | null { return this.#proposal }

  /** The highest epoch that this process has proposed. */
  get lastEpoch (): number { return this.#lastEpoch }

  /** The highest epoch promised by this node, or any of these. */
  promisedBy (members: readonly MemberId[]): number {
    return Math.max(this.#viewState.vow.epoch, ...members.map(id => this.#peers.status(id)?.promised ?? 0))
  }

  versionsOf (id: MemberId): ClusterVersions {
    const { level, schema } = this.#config
    return id === this.#host.self
      ? { level, schema: schema.newest, wanted: this.wantedLevel }
      : { level: this.#peers.level(id), schema: this.#peers.schema(id).newest, wanted: this.#peers.wanted(id) }
  }

  /** Requests promises from `asked`, unless the same proposal is in flight. */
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
    // This node promises last, so that as a founder it binds itself only to nodes bound to it.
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

  /** Abandons a proposal that depends on this peer. Returns whether it did. */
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
      // Remember the accepted view, so that the retry asks its members too.
      const { previous } = result
      if ((previous?.epoch ?? 0) > (this.#viewState.knownView?.epoch ?? 0)) this.accepted = previous
      this.#proposal = null
      this.#onFailed(result.why)
      return
    }
    proposal.view = view
    proposal.waitMs = result.waitMs
    // If the majority needs joining nodes, they accept first. Otherwise their death could leave the old members waiting
    // forever.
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
    // No view was chosen between `predecessor` and this one, so nobody coordinated meanwhile.
    const predecessor = Math.max(...[...proposal.promises.values()].map(({ accepted }) => accepted?.epoch ?? 0))
    const knows = view.coordinator === this.#host.self || this.#peers.level(view.coordinator) >= SILENT_VERSION
    const skipped = knows && predecessor < epoch - 1 ? { predecessor } : {}
    this.#host.send(view.coordinator, { type: 'lead', view, waitMs, ...skipped })
  }

  /** The proposal of `epoch`, if it is still collecting promises and includes `from`. */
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
