import type { Core } from '../core/core.ts'
import type { MemberId } from '../core/model/entry.ts'
import { holders, isLive, isQuorum } from '../core/model/view.ts'

/** Members join, and the coordination changes hands, in less than this. */
const GRACE_MS = 1000
/** A failover takes one failure timeout, or two if the coordinator stalls. It gets this many, or the minimum. */
const PAUSE_TIMEOUTS = 3
const PAUSE_MIN_MS = 10_000

/**
 * What keeps writes from committing on a node. 'cluster': something that holds up all nodes alike, and that a failover
 * ends. 'store': its database does not finish an apply, which a large write can cause on all nodes at once. 'node':
 * this node cannot take part at the moment. 'final': it stops, or too few members are connected.
 */
type WriteBlocker = 'none' | 'cluster' | 'store' | 'node' | 'final'

/** Writes wait on a node that is still ready. */
export interface WritePause {
  /** For how long the node has known it. */
  ms: number
  /** For people. */
  waitingFor: string
}

/**
 * The one state behind `status`, the events `ready` and `notready`, `stats().pause`, and so the probes and the monitor.
 * A node stays ready during a failover: it would be no use to send its requests to another node. The rule is the table
 * under `replicator.status` in `docs/reference/replicator.md`.
 *
 * Times are those of `Core.awake`, so a process that stood still hears from its peers before it judges.
 */
export class Readiness {
  readonly #peers: { readonly silent: readonly MemberId[] }
  readonly #graceMs: number
  readonly #pauseMsMax: number
  readonly #onChange: (ready: boolean) => void
  readonly #onResume: (ms: number) => void
  #isReady = false
  /** Since when there has been any obstacle, and one of this node; null if there is none. */
  #blockedSince: number | null = null
  #nodeBlockedSince: number | null = null
  #committed = 0
  #committedAt = -Infinity
  /** Since when entries have waited without any commit; null if none wait. */
  #pendingSince: number | null = null
  /** Since when committed entries have waited without any apply, and behind which position; null if none wait. */
  #unapplied: { readonly since: number, readonly applied: number } | null = null
  #waitsForStore = false
  /** Since when writes have waited, which may be before an obstacle showed. The wait after a start is no pause. */
  #waitingSince: number | null = null
  #hasTicked = false

  constructor (
    peers: { readonly silent: readonly MemberId[] },
    failureTimeoutMs: number,
    onChange: (ready: boolean) => void,
    onResume: (ms: number) => void
  ) {
    this.#peers = peers
    this.#graceMs = Math.min(GRACE_MS, failureTimeoutMs)
    this.#pauseMsMax = Math.max(PAUSE_MIN_MS, PAUSE_TIMEOUTS * failureTimeoutMs)
    this.#onChange = onChange
    this.#onResume = onResume
  }

  get isReady (): boolean { return this.#isReady }

  /** Committed entries wait, and none was applied for more than a moment. */
  get waitsForStore (): boolean { return this.#waitsForStore }

  /** For how long this node has been ready and known that writes wait; null if it is not ready, or they commit. */
  pausedMs ({ awake }: Core): number | null {
    return this.#isReady && this.#blockedSince !== null ? Math.round(awake - this.#blockedSince) : null
  }

  /** Silence shows only as time passes: the next update looks for it. */
  onTick (): void { this.#hasTicked = true }

  /** After each turn of inputs. While writes commit, it only compares a few values. */
  update (core: Core, isStopping: boolean): void {
    const isFlowing = this.#blockedSince === null && this.#waitingSince === null
    if (!this.#hasTicked && this.#isReady && isFlowing && core.ready && !isStopping) return
    this.#hasTicked = false
    const { awake } = core
    this.#watchLog(core)
    this.#watchStore(core)
    const blocker = isStopping ? 'final' : this.#blocker(core)
    this.#timePause(blocker !== 'none', core)
    this.#blockedSince = blocker === 'none' ? null : this.#blockedSince ?? awake
    this.#nodeBlockedSince = blocker === 'node' ? this.#nodeBlockedSince ?? awake : null

    const isReady =
      blocker === 'none' ||
      // Witnesses and observers are ready while they reach the coordinator, whatever holds up the members.
      (blocker === 'cluster' && !holdsData(core)) ||
      (this.#isReady &&
        blocker !== 'final' &&
        awake - (this.#nodeBlockedSince ?? awake) < this.#graceMs &&
        awake - (this.#blockedSince ?? awake) < (blocker === 'node' ? Infinity : this.#pauseMsMax))
    if (isReady === this.#isReady) return
    this.#isReady = isReady
    this.#onChange(isReady)
  }

  /** A pause ends with a commit: a new view may still have to wait for old leases. */
  #timePause (isBlocked: boolean, { awake, submissions }: Core): void {
    const isIdle = this.#pendingSince === null && submissions.undecided + submissions.queued === 0
    if (isBlocked) {
      if (this.#isReady) this.#waitingSince ??= this.#pendingSince ?? awake
    } else if (this.#waitingSince !== null && (isIdle || this.#committedAt === awake)) {
      this.#onResume(Math.round(awake - this.#waitingSince))
      this.#waitingSince = null
    }
  }

  #watchLog ({ awake, committed, end, observes, isLearner, submissions }: Core): void {
    if (committed !== this.#committed) {
      this.#committed = committed
      this.#committedAt = awake
      this.#pendingSince = null
    }
    // An observer or learner gets only what is committed.
    const isPending = observes || isLearner ? submissions.undecided + submissions.queued > 0 : end > committed
    this.#pendingSince = isPending ? this.#pendingSince ?? awake : null
  }

  #watchStore ({ awake, applied, applying, committed, end, ready }: Core): void {
    // A node that is not ready may have other reasons not to begin an apply.
    if (applied >= (ready ? Math.min(committed, end) : applying)) this.#unapplied = null
    else if (this.#unapplied?.applied !== applied) this.#unapplied = { since: awake, applied }
    this.#waitsForStore = awake - (this.#unapplied?.since ?? awake) >= GRACE_MS
  }

  #blocker (core: Core): WriteBlocker {
    if (!core.ready && !hasEnoughPeers(core)) return 'final'
    const { silent } = this.#peers
    if (holdsData(core) ? !canCommit(core, silent) : !core.ready) return 'node'
    if (this.#waitsForStore) return 'store'
    const { awake } = core
    const isStuck = awake - (this.#pendingSince ?? awake) >= GRACE_MS
    // A member that this node does not hear may still answer the coordinator: then commits show it.
    const isHeldUp = awake - this.#committedAt >= GRACE_MS / 2 && unresponsiveMembers(core, silent).length > 0
    return !core.ready || isStuck || isHeldUp ? 'cluster' : 'none'
  }
}

type Connectivity = Pick<Core, 'self' | 'knownView' | 'connected' | 'minConsensus' | 'observes'>

/** With those that are connected, this node can be ready again. */
export function hasEnoughPeers ({ self, knownView, connected, minConsensus, observes }: Connectivity): boolean {
  if (knownView === null || observes) return connected.length > 0
  return (
    isQuorum([self, ...connected], knownView, true) &&
    holders(knownView).filter(id => id !== self && connected.includes(id)).length >= minConsensus
  )
}

function holdsData ({ self, knownView, observes }: Connectivity): boolean {
  return !observes && knownView?.witnesses.includes(self) !== true
}

/** This member is live or a learner, and can commit with the members that answer: none has to catch up first. */
function canCommit (core: Core, silent: readonly MemberId[]): boolean {
  const { self, knownView: view, connected, minConsensus, isLearner } = core
  if (view === null || !(isLive(view, self) || isLearner)) return false
  const answering = connected.filter(id => id !== self && !silent.includes(id))
  return isQuorum([self, ...answering], view, true) && answering.filter(id => isLive(view, id)).length >= minConsensus
}

/** The live members that are silent, or connected neither with this node nor with the coordinator. */
function unresponsiveMembers (core: Core, silent: readonly MemberId[]): MemberId[] {
  const { self, knownView: view, connected } = core
  // Members send no heartbeats to an observer.
  if (view === null || core.observes) return []
  const reached = core.leads ? [] : core.agreement.statusOf(view.coordinator)?.connected ?? []
  return view.live
    .map(({ id }) => id)
    .filter(id => id !== self && (connected.includes(id) ? silent.includes(id) : !reached.includes(id)))
}
