import type { Core } from '../core/core.ts'
import type { MemberId } from '../core/model/entry.ts'
import { holders, isLive, isQuorum } from '../core/model/view.ts'

/** A join or a coordinator handover normally takes less than this. */
const GRACE_MS = 1000
/**
 * How many failure timeouts a node stays ready while writes stall. A failover takes one, or two if the coordinator
 * hangs.
 */
const PAUSE_TIMEOUTS = 3
const PAUSE_MIN_MS = 10_000

/**
 * Why writes cannot commit.
 * - `cluster`: all nodes are blocked alike, until a failover.
 * - `store`: an apply is slow, which a large write can cause on all nodes.
 * - `node`: this node temporarily cannot participate.
 * - `final`: the node is stopping or being repaired, or too few members are connected.
 */
type WriteBlocker = 'none' | 'cluster' | 'store' | 'node' | 'final'

/** A write stall on a node that is still ready. */
export interface WritePause {
  /** Milliseconds since the node noticed the stall. */
  ms: number
  /** The human-readable cause. */
  waitingFor: string
}

/**
 * Decides `status`, the events `ready` and `notready`, and `stats().pause`. A node stays ready during a failover, since
 * no other node could serve its requests better. See `replicator.status` in `docs/reference/replicator.md`.
 *
 * Times use `Core.awake`, which excludes process stalls, so a resumed process hears from its peers before judging them.
 */
export class Readiness {
  readonly #peers: { readonly silent: readonly MemberId[] }
  readonly #graceMs: number
  readonly #pauseMsMax: number
  readonly #onChange: (ready: boolean) => void
  readonly #onResume: (ms: number) => void
  #isReady = false
  /** When writes became blocked; null if they are not. */
  #blockedSince: number | null = null
  #nodeBlockedSince: number | null = null
  #committed = 0
  #committedAt = -Infinity
  /** Since when entries have waited without any commit; null if none wait. */
  #pendingSince: number | null = null
  /** The position at which applies are stuck, and since when; null if nothing awaits an apply. */
  #unapplied: { readonly since: number, readonly applied: number } | null = null
  #waitsForStore = false
  /** When writes began to stall, possibly before a blocker was detected. Not set during start-up. */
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

  /** Whether committed entries have waited at least `GRACE_MS` without any apply finishing. */
  get waitsForStore (): boolean { return this.#waitsForStore }

  /** Returns how long writes have been blocked; null if they are not, or the node is not ready. */
  pausedMs ({ awake }: Core): number | null {
    return this.#isReady && this.#blockedSince !== null ? Math.round(awake - this.#blockedSince) : null
  }

  /** Forces a full check at the next update, since a silent peer causes no event. */
  onTick (): void { this.#hasTicked = true }

  /** Recomputes readiness after each batch of inputs. Cheap while writes commit. */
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

  /** Times a write stall. It lasts until the next commit, because a new view may still wait for old leases. */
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
    // Observers and learners receive only committed entries, so check their own submissions instead.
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
    // A member that is silent here may still answer the coordinator, as recent commits would show.
    const isHeldUp = awake - this.#committedAt >= GRACE_MS / 2 && unresponsiveMembers(core, silent).length > 0
    return !core.ready || isStuck || isHeldUp ? 'cluster' : 'none'
  }
}

type Connectivity = Pick<Core, 'self' | 'knownView' | 'connected' | 'minConsensus' | 'observes'>

/** Whether the connected peers suffice for this node to become ready. */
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

/** Whether this node is live or a learner, and can commit with the responsive members without any catching up. */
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
