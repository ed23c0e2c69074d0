import { nextTurnOf, sleep } from '../../base/wait.ts'
import { Footprint } from '../../core/model/footprint.ts'
import { Overlay } from '../../database/overlay.ts'
import type { Call } from './call.ts'
import { GRACE_MS, SLICE_MS } from './call.ts'
import { commit } from './commit.ts'
import type { CallResult, ReadSnapshot, TransactionsHost } from './run.ts'
import { begin, TransactionRun } from './run.ts'

/** A call that waits for a retry. */
export interface Waiting {
  readonly call: Call
  /** The call's order in the queue, from `LaneHost.next()`; lowest first. */
  age: number
  /**
   * A sequence number taken when the call last entered a lane. It shows whether the call arrived after a snapshot or
   * claim was requested.
   */
  entered: number
  /** The keys that the last attempt read and wrote. */
  footprint: Footprint
  readonly resolve: (ending: CallResult) => void
}

export interface LaneHost {
  readonly host: TransactionsHost
  /** How long the last round trip to the coordinator has taken. */
  tripMs: number
  /** Returns an increasing sequence number. */
  next (): number
  /** Runs and commits one attempt without queueing. Returns the call's result, or the attempt if it needs a retry. */
  runAlone (call: Call, isFirst: boolean): Promise<CallResult | TransactionRun>
  /** Queues a call in the lane for the keys that `run` has touched. */
  enter (waiting: Waiting, run: TransactionRun): void
}

/** After this many attempts, a call reserves (claims) its keys at the coordinator before retrying. */
const OPTIMISTIC_ATTEMPTS = 4
const POLL_MS_MAX = 20
const [GROUP_MIN, GROUP_MAX] = [64, 1000]

/**
 * Queues a node's transactions that contend for the same keys. They run oldest first, each seeing its predecessors'
 * writes, and commit in groups. The coordinator arbitrates between nodes by granting claims. See `spec/protocol.md`,
 * "Contention".
 */
export class Lane {
  /**
   * The keys that send a transaction to this lane: those of its queued and running calls, and those that its last group
   * contended for. While the queue is long, keys of finished calls may remain.
   */
  footprint = new Footprint()
  /**
   * When the lane became idle; null while busy. -Infinity, so that it is dropped without delay, if its last commit had
   * at most one call.
   */
  idleSince: number | null = -Infinity
  readonly #lanes: LaneHost
  readonly #host: TransactionsHost
  #queue: Waiting[] = []
  /** The calls dequeued since `footprint` was rebuilt. */
  #dequeued = 0
  #groupMax = GROUP_MIN
  /** The keys that this lane has claimed at the coordinator. */
  #claim: Footprint | null = null

  constructor (lanes: LaneHost) {
    this.#lanes = lanes
    this.#host = lanes.host
  }

  add (waiting: Waiting): void {
    waiting.entered = this.#lanes.next()
    this.#queue.push(waiting)
    this.footprint.add(waiting.footprint)
    if (this.idleSince !== null) void this.#serve()
  }

  /** Takes over another lane's queued calls, except the one that it is about to run. */
  absorb (other: Lane): void {
    for (const waiting of other.#queue.splice(1)) this.add(waiting)
  }

  async #serve (): Promise<void> {
    this.idleSince = null
    // Conflicts come in bursts, so let the rest arrive.
    await nextTurnOf(this.#host.env)
    let [count, hasLostTurn] = [0, false]
    while (this.#sort() > 0) {
      const { call } = this.#queue[0] as Waiting
      const isDue = this.#queue.slice(0, this.#groupMax).some(({ call }) => call.attempts >= OPTIMISTIC_ATTEMPTS)
      // Claiming costs a round trip, so a function that is quicker than that retries without a claim. After a conflict
      // under a claim, the claim still stands, and a 0.2.0 coordinator would take another probe for its release.
      const asks: boolean = !hasLostTurn && (isDue || call.ranMs > this.#lanes.tripMs)
      const claimed = asks ? await this.#awaitClaim() : null
      const [runs, ended] = await this.#round(claimed)
      count = runs
      hasLostTurn = asks && runs > 0 && ended === 0
    }
    // Keep a contended lane for a while, since more calls are likely.
    this.idleSince = count > 1 ? this.#host.env.now() : -Infinity
    if (this.#claim !== null) void this.#host.probe(this.#claim, 1, this.#host.env.now() + SLICE_MS)
    this.#claim = null
  }

  /** Drops ended calls, sorts the queue, and returns its length. */
  #sort (): number {
    const { length } = this.#queue
    this.#queue = this.#queue.filter(({ call }) => !call.isOver).sort((a, b) => a.age - b.age)
    this.#dequeued += length - this.#queue.length
    return this.#queue.length
  }

  /**
   * Polls until the coordinator reserves the queued calls' keys for this lane. Returns a sequence number: calls with a
   * higher `entered` were queued after that request.
   */
  async #awaitClaim (): Promise<number> {
    const { env } = this.#host
    for (const since = env.now(); ;) {
      const { call } = this.#queue[0] as Waiting
      const [claimed, asked] = [this.#lanes.next(), env.now()]
      this.#claim = union(this.#queue.slice(0, this.#groupMax))
      if (await this.#host.probe(this.#claim, this.#claimMs(call), call.deadline)) return claimed
      this.#lanes.tripMs = env.now() - asked
      await sleep(env, Math.min(POLL_MS_MAX, (env.now() - since) / 4))
      if (this.#sort() === 0) return claimed
    }
  }

  /**
   * Runs the next queued calls on one snapshot, and commits them together. Returns how many ran, and how many need no
   * retry.
   */
  async #round (claimed: number | null): Promise<[runs: number, ended: number]> {
    const [first] = this.#queue
    if (first === undefined) return [0, 0]
    const [begun] = await Promise.allSettled([begin(this.#host, first.call)])
    if (begun.status === 'rejected') {
      first.call.end(begun.reason as Error)
      first.resolve({ error: begun.reason })
      return [0, 0]
    }
    const state = begun.value
    first.call.onInterrupt(error => { first.resolve({ error }) })
    const group = new Map<TransactionRun, Waiting>()
    const apart: Array<Promise<unknown>> = []
    await this.#fill(group, apart, state, claimed)
    this.#cutAtAborted(group)
    const ended = await this.#commit(group, state, claimed !== null)
    void Promise.all(apart).then(() => state.release())
    return [group.size, ended]
  }

  /**
   * Runs queued calls in order, adding their attempts to `group` until it is full. Slow, interrupted or already
   * committed calls finish separately: `apart` collects their promises.
   */
  async #fill (
    group: Map<TransactionRun, Waiting>, apart: Array<Promise<unknown>>, state: ReadSnapshot, claimed: number | null
  ): Promise<void> {
    const { env, writeBytesMax } = this.#host
    const known = claimed ?? this.#lanes.next()
    const until = env.now() + SLICE_MS + this.#allowanceMs(this.#queue[0]?.call)
    const [writes, keys] = [new Overlay(state.overlay), new Set<string>()]
    let bytes = 0
    for (let taken = 0; taken < this.#groupMax && 2 * bytes < writeBytesMax; taken++) {
      const [next] = this.#queue
      // A later call must see what was acknowledged before it.
      if (next === undefined || (next.entered > known && (claimed !== null || !state.isCurrent))) return
      const { call } = next
      const fits = call.mayGroup && !keys.has(call.idempotencyKey) && env.now() + this.#allowanceMs(call) <= until
      if (taken > 0 && !fits) return
      this.#queue.shift()
      this.#dequeued++
      if (call.isOver) continue
      const [{ ranMs }, allowanceMs] = [call, this.#allowanceMs(call)]
      this.#host.onAttempt?.(true)
      const run = call.context(() => new TransactionRun(call, this.#host, state, writes))
      const isInTime = await run.endsWithin(allowanceMs)
      if (!isInTime || call.isOver || call.isRepeated) {
        // The function may have been waiting for a call behind it, so this delay must not raise its next allowance.
        const excusedMs = isInTime ? 0 : allowanceMs - ranMs
        apart.push(this.#finishApart(next, run, call.isRepeated || group.size === 0 ? state : null, excusedMs))
        if (isInTime) continue
        return
      }
      if (run.writes) writes.take(run.view.writes)
      if (call.idempotencyKey !== '') keys.add(call.idempotencyKey)
      bytes += run.view.bytes
      group.set(run, next)
      if (!call.mayGroup) return
    }
  }

  /** Discards the first interrupted call's attempt, and all later ones, which have seen its writes. */
  #cutAtAborted (group: Map<TransactionRun, Waiting>): void {
    let isCut = false
    for (const [run, waiting] of group) {
      isCut ||= run.call.isOver
      if (!isCut) continue
      group.delete(run)
      run.discard()
      this.#lanes.enter(waiting, run)
    }
  }

  /**
   * Finishes an attempt that was left out of the shared commit; a retry goes to the back of the queue. A null `state`
   * discards the attempt, which may have seen uncommitted writes.
   */
  async #finishApart (
    waiting: Waiting, run: TransactionRun, state: ReadSnapshot | null, excusedMs: number
  ): Promise<void> {
    try {
      await run.done
    } catch (error) {
      return waiting.resolve({ error })
    }
    const [{ call }, { env }] = [run, this.#host]
    call.ranMs -= excusedMs
    const claimMs = this.#claimMs(call)
    const [ending] = state === null || call.isOver ? [run.discard()] : commit(this.#host, [run], state, claimMs)
    waiting.age = this.#lanes.next()
    let last: CallResult | TransactionRun = await ending ?? run
    // A function that awaits another call on the same keys can never commit in the lane, so try outside it.
    for (const until = env.now() + GRACE_MS; last instanceof TransactionRun && env.now() + call.ranMs < until;) {
      last = await this.#lanes.runAlone(call, false).catch((error: unknown) => ({ error }))
    }
    if (last instanceof TransactionRun) this.#lanes.enter(waiting, last)
    else waiting.resolve(last)
  }

  /** Commits the group, and returns how many calls need no retry. */
  async #commit (group: Map<TransactionRun, Waiting>, state: ReadSnapshot, hasClaim: boolean): Promise<number> {
    const [runs, waiting] = [[...group.keys()], [...group.values()]]
    if (runs[0] === undefined) return 0
    const { env } = this.#host
    const submitted = env.now()
    const endings = await Promise.all(commit(this.#host, runs, state, this.#claimMs(runs[0].call)).map(
      (ending, i) => ending.then(ending => {
        if (ending !== null) waiting[i]?.resolve(ending)
        return ending
      })
    ))
    const ended = endings.filter(ending => ending !== null).length
    if (runs.some(run => run.writes)) {
      this.#lanes.tripMs = env.now() - submitted
      this.#claim = ended > 0 ? null : union(waiting)
    }
    if (ended === runs.length) this.#groupMax = Math.min(GROUP_MAX, Math.max(GROUP_MIN, 2 * ended))
    else if (ended > 0) this.#groupMax = 2 * ended
    else if (hasClaim) {
      // A conflict despite the claim comes from plain writes. Halve the group to isolate the affected call.
      this.#groupMax = Math.ceil(runs.length / 2)
      if (runs.length === 1) (waiting[0] as Waiting).age = this.#lanes.next()
    }
    // Drop the uncontended keys of finished calls, or their callers' later calls would be drawn into this lane forever.
    if (this.#dequeued + GROUP_MIN >= this.#queue.length) {
      this.footprint = union([...waiting.filter((_, i) => endings[i] === null), ...this.#queue])
      this.footprint.add(contended(waiting))
      this.#dequeued = 0
    }
    runs.forEach((run, i) => { if (endings[i] === null) this.#lanes.enter(waiting[i] as Waiting, run) })
    return ended
  }

  #allowanceMs (call: Call | undefined): number {
    return call?.allowanceMs(this.#host.timeoutMs) ?? 0
  }

  /** How long to claim the contended keys at the coordinator, for a group of calls that begins with `call`. */
  #claimMs (call: Call): number {
    return Math.ceil(SLICE_MS + this.#allowanceMs(call) + 2 * this.#lanes.tripMs + POLL_MS_MAX)
  }
}

/** The keys that one of these calls writes, and an earlier one reads or writes. */
function contended (calls: readonly Waiting[]): Footprint {
  const earlier = new Footprint()
  return new Footprint([], [], calls.flatMap(({ footprint }) => {
    const shared = footprint.writes.filter(([key]) => earlier.covers(key))
    earlier.add(footprint)
    return shared
  }))
}

function union (calls: readonly Waiting[]): Footprint {
  const all = calls.map(({ footprint }) => footprint)
  return new Footprint(
    all.flatMap(({ hashes }) => [...hashes]), all.flatMap(({ ranges }) => ranges), all.flatMap(({ writes }) => writes)
  )
}
