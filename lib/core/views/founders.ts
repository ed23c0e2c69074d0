import type { CoreConfig } from '../model/config.ts'
import type { MemberId } from '../model/entry.ts'
import type { FounderStatement, FoundingDecision } from './founding.ts'
import { decideFounding } from './founding.ts'
import { MEMBERS_MAX } from '../model/constants.ts'
import type { Host } from '../model/host.ts'
import type { Founding, StatusMessage } from '../model/messages.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Peers } from '../members/peers.ts'
import type { Role } from './role.ts'
import { sameMembers } from '../model/view.ts'

/** The minimum wait after the last founder connects, before bootstrapping without the missing ones. */
const BOOTSTRAP_WAIT_MS = 10_000

export type FoundersConfig = Pick<CoreConfig, 'beginsWithout' | 'failureTimeoutMs' | 'seeds'>

/** The state of the wait for missing founders. `there` counts the connected ones, including this node. */
export interface BootstrapStatus {
  readonly there: number
  readonly listed: number
  /** How many founders must be connected. */
  readonly needed: number
  /** Whether a connected founder has data, in which case all are required. */
  readonly hasData: boolean
  /** The time until bootstrap, unless another founder connects. */
  readonly leftMs: number
}

/**
 * Decides with which nodes this one founds a cluster, and how long a promise binds it. See `spec/protocol.md`,
 * "Founding".
 */
export class Founders {
  readonly #host: Host
  readonly #viewState: ViewState
  readonly #peers: Peers
  readonly #role: Role
  readonly #announce: () => void
  readonly #beginsWithout: boolean
  readonly #seeds: boolean
  readonly #waitMs: number
  /** The configured peers that are connected, unchanged since `#since`. */
  #connected: readonly MemberId[] = []
  #since = 0
  #skipsMissing = false

  constructor (
    host: Host,
    { viewState, peers, role }: { viewState: ViewState, peers: Peers, role: Role },
    { beginsWithout, failureTimeoutMs, seeds = false }: FoundersConfig,
    announce: () => void
  ) {
    this.#host = host
    this.#viewState = viewState
    this.#peers = peers
    this.#role = role
    this.#beginsWithout = beginsWithout
    this.#seeds = seeds
    this.#waitMs = Math.max(BOOTSTRAP_WAIT_MS, 3 * failureTimeoutMs)
    this.#announce = announce
  }

  /** The `founding` field of STATUS, without the peers no longer awaited. */
  get statement (): Founding | null {
    const { founding } = this.#viewState
    if (founding === null) return null
    const stated = this.#skipsMissing ? { ...founding, required: this.#connected, unresolved: 0 } : founding
    // A founder asks to be the seeder by requiring itself, which changes nothing for earlier releases.
    const asks = this.#seeds && stated.required.length < MEMBERS_MAX
    return asks ? { ...stated, required: [...stated.required, this.#host.self] } : stated
  }

  /** The state of the wait for missing founders; null if none is missing, or this node may not found without them. */
  get beginning (): BootstrapStatus | null {
    const { founding, minConsensus } = this.#viewState
    if (founding === null || !this.#beginsWithout || founding.vowed.length > 0) return null
    const there = this.#connected.length + 1
    const listed = 1 + founding.required.length + founding.unresolved
    if (there === listed) return null
    // Require a majority, so that the missing nodes cannot found a second cluster.
    const needed = Math.max(founding.founders, minConsensus + 1, Math.floor(listed / 2) + 1)
    const hasData =
      founding.data !== '' || this.#connected.some(id => (this.#peers.status(id)?.founding?.data ?? '') !== '')
    return { there, listed, needed, hasData, leftMs: Math.max(0, this.#since + this.#waitMs - this.#host.awake) }
  }

  /** Updates the connected founders. Returns whether `statement` has changed. */
  refresh (): boolean {
    const there = this.#viewState.founding?.required.filter(id => this.#peers.isUp(id)) ?? []
    // A peer that is no founder may know of a cluster.
    const areFounders = there.every(id => this.#peers.status(id)?.founding != null)
    if (!areFounders || !sameMembers(there, this.#connected)) this.#since = this.#host.awake
    this.#connected = there
    const { beginning } = this
    const was = this.#skipsMissing
    this.#skipsMissing =
      beginning !== null && beginning.there >= beginning.needed && !beginning.hasData && beginning.leftMs === 0
    return was !== this.#skipsMissing
  }

  decide (founding: Founding): FoundingDecision {
    const { self } = this.#host
    const { minConsensus } = this.#viewState
    const statements = new Map<MemberId, FounderStatement>([
      [self, { ...founding, connected: this.#peers.connected, minConsensus }]
    ])
    for (const [id, { founding, fit, connected, minConsensus }] of this.#peers.statuses) {
      // A peer with a view is no founder: if that view includes us, its coordinator will tell us.
      if (founding !== null && fit) statements.set(id, { ...founding, connected, minConsensus })
    }
    return decideFounding(self, statements)
  }

  /**
   * Releases this founder from an abandoned proposal. A proposer binds itself last and permanently, so if it has
   * promised the epoch without binding to these founders, its view can never be chosen.
   */
  onStatus (from: MemberId, { promised, founding }: StatusMessage): void {
    const { vow, knownView } = this.#viewState
    const isBound = knownView === null && vow.cluster === '' && vow.members.length > 0
    if (
      !isBound ||
      vow.to !== from ||
      founding === null ||
      promised < vow.epoch ||
      sameMembers(founding.vowed, vow.members)
    ) return
    this.#promiseNobody(promised + 1)
  }

  /** Abandons this node's proposal and releases the other founders, unless this node is already bound. */
  giveUp (): void {
    const { self } = this.#host
    const { vow } = this.#viewState
    if (vow.members.length > 0) return
    const bound = this.#peers.statuses.filter(([, { founding }]) => founding?.vowed[0] === self)
    const promised = Math.max(0, ...bound.map(([, status]) => status.promised))
    if (promised > vow.epoch) this.#promiseNobody(promised)
  }

  #promiseNobody (epoch: number): void {
    this.#role.promise({ epoch, to: '', members: [], cluster: '' }, this.#announce)
  }
}
