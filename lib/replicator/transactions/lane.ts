import { nextTurnOf, sleep } from '../../base/wait.ts'
import { Footprint } from '../../core/model/footprint.ts'
import { Overlay } from '../../database/overlay.ts'
import type { Call } from './call.ts'
import { GRACE_MS, SLICE_MS } from './call.ts'
import { commit } from './commit.ts'
import type { CallResult, ReadSnapshot, TransactionsHost } from './run.ts'
import { begin, TransactionRun } from './run.ts'

/** A call that has to run again. */
export interface Waiting {
  readonly call: Call
  /** The lowest is the oldest. */
  age: number
  /** When it has last entered a lane, by the same count. */
  entered: number
  /** Of its last run. */
  footprint: Footprint
  readonly resolve: (ending: CallResult) => void
}

export interface LaneHost {
  readonly host: TransactionsHost
  /** How long the last round trip to the coordinator has taken. */
  tripMs: number
  /** Counts up. */
  next (): number
  /** One run outside of all lanes. Resolves with the run if it has to run again. */
  runAlone (call: Call, isFirst: boolean): Promise<CallResult | TransactionRun>
  /** Puts a call into the lane for what this run of it has touched. */
  enter (waiting: Waiting, run: TransactionRun): void
}

/** After so many runs, a call runs again only in its turn. */
const OPTIMISTIC_ATTEMPTS = 4
const POLL_MS_MAX = 20
const [GROUP_MIN, GROUP_MAX] = [64, 1000]

/**
 * The calls of one node that contend for the same keys. They run oldest first, each on the result of the one before,
 * and commit in groups. Among nodes, the coordinator gives the turns. See `spec/protocol.md`, "Contention".
 */
export class Lane {
  /** Of all calls that wait or run, with the keys that the last group contended for. A long queue has some more. */
  footprint = new Footprint()
  /** When its last group has ended, if that had several calls; null while it is at work. */
  idleSince: number | null = -Infinity
  readonly #lanes: LaneHost
  readonly #host: TransactionsHost
  #queue: Waiting[] = []
  /** Calls that have left since the footprint was made. */
  #dequeued = 0
  #groupMax = GROUP_MIN
  /** What the coordinator holds for this lane. */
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

  /** Takes over the calls that wait in another lane, but for the one that it is about to run. */
  absorb (other: Lane): void {
    for (const waiting of other.#queue.splice(1)) this.add(waiting)
  }

  async #serve (): Promise<void> {
    this.idleSince = null
    // Conflicts come in bursts.
    await nextTurnOf(this.#host.env)
    let [count, hasLostTurn] = [0, false]
    while (this.#sort() > 0) {
      const { call } = this.#queue[0] as Waiting
      const isDue = this.#queue.slice(0, this.#groupMax).some(({ call }) => call.attempts >= OPTIMISTIC_ATTEMPTS)
      // A probe costs a round trip, so a function that is quicker just tries. After a turn that ended in a conflict,
      // the claim stands already, and a coordinator of 0.2.0 would take a probe for its end.
      const asks: boolean = !hasLostTurn && (isDue || call.ranMs > this.#lanes.tripMs)
      const claimed = asks ? await this.#awaitClaim() : null
      const [runs, ended] = await this.#round(claimed)
      count = runs
      hasLostTurn = asks && runs > 0 && ended === 0
    }
    // Where several have contended, more will come.
    this.idleSince = count > 1 ? this.#host.env.now() : -Infinity
    if (this.#claim !== null) void this.#host.probe(this.#claim, 1, this.#host.env.now() + SLICE_MS)
    this.#claim = null
  }

  /** Returns how many wait. */
  #sort (): number {
    const { length } = this.#queue
    this.#queue = this.#queue.filter(({ call }) => !call.isOver).sort((a, b) => a.age - b.age)
    this.#dequeued += length - this.#queue.length
    return this.#queue.length
  }

  /** Resolves with the count up to which the calls that have entered are covered by the claim. */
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

  /** Runs one group, and commits it. Resolves with how many have run in it, and how many of these have ended. */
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

  /** Runs calls until the group is full. `apart` gets the ends of those that have run, and are not in it. */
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
      const run = call.context(() => new TransactionRun(call, this.#host, state, writes))
      const isInTime = await run.endsWithin(allowanceMs)
      if (!isInTime || call.isOver || call.isRepeated) {
        // Until now, it may have waited for a call behind it: only the time from here on shows that it needs more.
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

  /** A call may have ended while later ones ran. It is not submitted, and those have seen its writes. */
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

  /** `moment`: null if the run may have seen writes that never happen. If it must run again, it does so last. */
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
    // If it awaits a call on the same keys, it can never commit in its turn, but may between those of others.
    for (const until = env.now() + GRACE_MS; last instanceof TransactionRun && env.now() + call.ranMs < until;) {
      last = await this.#lanes.runAlone(call, false).catch((error: unknown) => ({ error }))
    }
    if (last instanceof TransactionRun) this.#lanes.enter(waiting, last)
    else waiting.resolve(last)
  }

  /** Resolves with how many have ended. */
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
      // Plain writes have changed what one of them reads. It must not hold up the others.
      this.#groupMax = Math.ceil(runs.length / 2)
      if (runs.length === 1) (waiting[0] as Waiting).age = this.#lanes.next()
    }
    // Other keys of ended calls must go: they would draw the next calls of the same callers into the lane, for good.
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

  /** For how long a group that begins with this call needs the keys. */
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
