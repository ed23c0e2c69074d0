import { captureContext } from '../../base/context.ts'
import { NO_LINE } from '../../core/model/read-set.ts'
import { readsAt } from '../../database/read-tracker.ts'
import { Backlog } from './backlog.ts'
import { Call, contendedError, TurnRequest } from './call.ts'
import type { TransactionOptions } from './call.ts'
import { commit } from './commit.ts'
import { isUnnamedConflict, nameConflict } from './conflict-key.ts'
import type { LaneHost, Waiting } from './lane.ts'
import { Lane } from './lane.ts'
import type { CallResult, TransactionsHost } from './run.ts'
import { begin, TransactionRun } from './run.ts'
import type { Transaction } from './transaction.ts'

/**
 * How long an idle `Lane` is kept, so that new calls on its keys still queue there. Contended keys are soon wanted
 * again.
 */
const LINGER_MS = 50
/** The most lanes (retry queues). Beyond this, calls that do not contend with each other share one. */
const LANES_MAX = 128
/** A call that times out in a lane searches this many operations for its key. Thousands may time out together. */
const SEARCHED_MAX = 1000
/** A call that is held back picks its key from this many of its writes. */
const OFFERED_MAX = 8

/**
 * Runs transactions optimistically: each reads a snapshot, and the coordinator validates its reads. Calls that
 * conflict, or touch contended keys, queue in lanes. See `spec/protocol.md`, "Transactions".
 */
export class Transactions implements LaneHost {
  readonly host: TransactionsHost
  tripMs = 0
  readonly #backlog: Backlog
  /**
   * The queue for store adapters and job lease renewals (`OF_ADAPTER`). It is separate, because functions in `#backlog`
   * may be waiting for them.
   */
  readonly #adapterBacklog: Backlog
  readonly #calls = new Set<Call>()
  /** The oldest first. */
  #lanes: Lane[] = []
  #count = 0

  constructor (host: TransactionsHost) {
    this.host = host
    this.#backlog = new Backlog(host.env, host.backlogMax)
    this.#adapterBacklog = new Backlog(host.env, host.backlogMax)
  }

  async run (fn: (tx: Transaction) => unknown, options: TransactionOptions): Promise<unknown> {
    const call = new Call(this.host.env, fn, options, this.host.timeoutMs, this.host.waitingFor)
    this.#calls.add(call)
    try {
      const ending = await (call.isOfAdapter ? this.#adapterBacklog : this.#backlog).run(call, () => this.#start(call))
      if ('error' in ending) throw ending.error
      return ending.value
    } catch (error) {
      throw isUnnamedConflict(error) ? nameConflict(error, this.host.db, this.#conflictKeyOf(call)) : error
    } finally {
      call.close()
      this.#calls.delete(call)
      if (this.#calls.size === 0) this.host.onIdle?.()
    }
  }

  /** A call that was only held back may have no key yet, because the calls ahead of it committed later. */
  #conflictKeyOf ({ conflict }: Call): Uint8Array | undefined {
    if (conflict?.reads != null && conflict.key === undefined) {
      const reads = readsAt([conflict.reads], { line: NO_LINE, position: conflict.position }, 0)
      conflict.offer(this.host.changedKeys?.(reads, SEARCHED_MAX) ?? [])
    }
    return conflict?.key
  }

  /** Interrupts all calls when the database is released, since their later writes would not be replicated. */
  end (error: Error): void {
    for (const call of this.#calls) call.end(error)
  }

  next (): number { return ++this.#count }

  enter (waiting: Waiting, run: TransactionRun): void {
    waiting.call.onInterrupt(error => { waiting.resolve({ error }) })
    if (waiting.call.isOver) return
    waiting.footprint = run.footprint
    const [lane = this.#newLane(), ...others] = this.#lanesOf(run)
    lane.add(waiting)
    for (const other of others) lane.absorb(other)
  }

  async runAlone (call: Call, isFirst: boolean): Promise<CallResult | TransactionRun> {
    const state = await begin(this.host, call)
    this.host.onAttempt?.(!isFirst)
    const run = call.context(() => new TransactionRun(call, this.host, state, state.overlay))
    try {
      await run.done
      const { isEnsuring, writes } = run.view
      if (this.host.isObserver === true && isEnsuring && writes.size === 0) await this.#allowOfflineStart(run)
      if (isFirst && this.#mustQueue(run)) {
        call.onConflict(this.host.healthCheck())
        call.keepReads(run.view.reads, state.position).offer(this.#queuedWritesOf(run))
        return run.discard() ?? run
      }
      const submitted = this.host.env.now()
      const ending = await commit(this.host, [run], state, 0)[0] ?? null
      if (ending === null) this.tripMs = this.host.env.now() - submitted
      return ending ?? run
    } finally {
      const releasing = state.release()
      if (releasing !== null) await releasing
    }
  }

  /**
   * Lets a create-if-missing attempt that wrote nothing succeed from local data, if this observer starts offline. First
   * waits for a peer, for half the call's remaining time, or the default timeout if that is less.
   */
  async #allowOfflineStart ({ call, view }: TransactionRun): Promise<void> {
    const { host } = this
    const isOffline = host.startsOffline?.(Math.min(host.timeoutMs, (call.deadline - host.env.now()) / 2))
    try {
      if (isOffline !== undefined && await call.within(isOffline)) view.isEnsuring = false
    } catch (error) {
      view.settle({ error })
      throw error
    }
  }

  /**
   * Whether a first attempt must queue in a lane instead of committing: because its writes would overtake queued calls
   * on the same keys, or because it threw a `TurnRequest` after a conflict elsewhere.
   */
  #mustQueue (run: TransactionRun): boolean {
    const { call, result } = run
    if (!('error' in result && result.error instanceof TurnRequest)) return run.writes && this.#lanesOf(run).length > 0
    call.ranMs = result.error.runMs
    return true
  }

  /** The keys that this attempt writes, and that queued calls write too. */
  #queuedWritesOf (run: TransactionRun): Uint8Array[] {
    const lanes = this.#lanesOf(run)
    const keys = Array.from(run.view.writes.operations, ({ key }) => key)
    return keys.filter(key => lanes.some(lane => lane.footprint.hasWrite(key))).slice(0, OFFERED_MAX)
  }

  async #start (call: Call): Promise<CallResult> {
    const age = this.next()
    const first = await this.runAlone(call, true)
    if (!(first instanceof TransactionRun)) return first
    if (call.isOnce) throw contendedError()
    return await this.#again(first, age)
  }

  #again (run: TransactionRun, age: number): Promise<CallResult> {
    const { call, footprint } = run
    call.context = captureContext()
    return new Promise(resolve => { this.enter({ call, age, entered: 0, footprint, resolve }, run) })
  }

  #lanesOf (run: TransactionRun): Lane[] {
    if (this.#lanes.length === 0) return []
    const since = this.host.env.now() - LINGER_MS
    this.#lanes = this.#lanes.filter(({ idleSince }) => idleSince === null || idleSince > since)
    return this.#lanes.filter(lane => lane.footprint.overlaps(run.footprint))
  }

  #newLane (): Lane {
    if (this.#lanes.length >= LANES_MAX) return this.#lanes[this.next() % LANES_MAX] as Lane
    const lane = new Lane(this)
    this.#lanes.push(lane)
    return lane
  }
}
