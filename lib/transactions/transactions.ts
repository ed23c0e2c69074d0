import type { AnyLevel } from '../base/any-level.ts'
import type { Part } from '../core/model/part.ts'
import type { ReadSet } from '../core/model/read-set.ts'
import { Overlay } from '../database/overlay.ts'
import type { ReadTracker } from '../database/read-tracker.ts'
import { readsAt } from '../database/read-tracker.ts'
import type { Environment } from '../base/env.ts'
import { codes, notWritten, ReplicatorError } from '../base/errors.ts'
import type { Operation } from '../wire/operations.ts'
import { Call } from './call.ts'
import type { TransactionOptions } from './call.ts'
import type { Moment } from './run.ts'
import { Run } from './run.ts'
import type { Transaction } from './transaction.ts'

export interface TransactionsHost {
  readonly db: AnyLevel
  readonly env: Environment
  readonly timeoutMs: number
  readonly writeBytesMax: number
  /** What an observer holds of the data; null: all. */
  readonly part: Part | null
  /**
   * Null, or resolves when this node has all that was acknowledged anywhere before; in the turn in which it does,
   * `moment()` tells what to read. `isKeyed`: it may be called again.
   */
  sync (isKeyed: boolean): Promise<void> | null
  moment (): Moment
  /** The log has a write with this key already. */
  hasKey (idempotencyKey: string): boolean
  /** What keeps this node from being ready, for people; empty if nothing does. */
  waitingFor (): string
  /**
   * Rejects with LEVEL_CONFLICT if what was read was written since. Resolves with true if the log has its key already.
   */
  submit (operations: readonly Operation[], idempotencyKey: string, reads: ReadSet, deadline: number): Promise<boolean>
}

/** For these, one of several may be refused, or all together be too much: then each tries by itself. */
const ofOne = new Set<string>([codes.tooLarge, codes.notSupported, codes.timeout])

type Ending = { readonly value: unknown } | { readonly error: unknown }

interface Waiting {
  readonly call: Call
  readonly resolve: (value: unknown) => void
  readonly reject: (error: unknown) => void
}

/** Those whose functions take longer do not hold up others. */
const TOGETHER_MS = 20
const TOGETHER_MAX = 1000
/** Keys that several transactions want are wanted again soon. */
const HOT_MS = 1000
const HOT_KEYS_MAX = 10_000
/** After so many conflicts in a row, others have to wait, for at most so long. */
const PATIENCE = 3
const FAVOUR_MS_MAX = 1000

/**
 * Runs transactions optimistically, without locks: each on a state of its own; then the coordinator checks whether its
 * reads still hold. Those of this node that want the same keys run one on the result of the other, and are submitted as
 * one. See `spec/protocol.md`, "Transactions".
 */
export class Transactions {
  readonly #host: TransactionsHost
  /** Under way. */
  readonly #calls = new Set<Call>()
  #queue: Waiting[] = []
  #drains = false
  /** Keys that several have wanted of late, and until when that counts. */
  readonly #hot = new Map<number, number>()

  constructor (host: TransactionsHost) {
    this.#host = host
  }

  async run (fn: (tx: Transaction) => unknown, options: TransactionOptions): Promise<unknown> {
    const call = new Call(this.#host.env, fn, options, this.#host.timeoutMs, this.#host.waitingFor)
    this.#calls.add(call)
    try {
      const ending = await this.#alone(call)
      return ending === null ? await this.#again(call) : valueOf(ending)
    } finally {
      call.close()
      this.#calls.delete(call)
    }
  }

  /** The database is not replicated from here on: what a function writes yet would get into it alone. */
  end (error: Error): void {
    for (const call of this.#calls) call.end(error)
  }

  /** After a conflict: from now on with those of this node that want the same, if it may. */
  async #again (call: Call): Promise<unknown> {
    if (call.joins) {
      return await new Promise((resolve, reject) => {
        this.#queue.push({ call, resolve, reject })
        call.interrupts(reject)
        if (!this.#drains) void this.#drain()
      })
    }
    for (;;) {
      const ending = await this.#alone(call)
      if (ending !== null) return valueOf(ending)
    }
  }

  /** Null: it has to run again. */
  async #alone (call: Call): Promise<Ending | null> {
    const started = this.#host.env.now()
    const moment = await this.#begin(call)
    const run = new Run(call, this.#host, moment, null)
    try {
      await run.done
      const endings = await this.#conclude([run], run.view.writes, moment, started, call.joins)
      return endings?.[0] ?? null
    } finally {
      const releasing = moment.release()
      if (releasing !== null) await releasing
    }
  }

  async #drain (): Promise<void> {
    this.#drains = true
    while (this.#queue.length > 0) await this.#together()
    this.#drains = false
  }

  /** One on the result of the other, all on one state, and submitted as one; or one that is submitted by itself. */
  async #together (): Promise<void> {
    const started = this.#host.env.now()
    const first = this.#queue[0] as Waiting
    let moment: Moment
    try {
      moment = await this.#begin(first.call)
    } catch (error) {
      this.#queue.shift()
      return first.reject(error)
    }

    const writes = new Overlay()
    const runs: Run[] = []
    const waiting: Waiting[] = []
    const under: Array<Promise<void>> = []
    let bytes = 0
    // Later calls must see what was acknowledged before them.
    let before = this.#queue.length
    while (
      this.#queue.length > 0 &&
      runs.length < TOGETHER_MAX &&
      2 * bytes < this.#host.writeBytesMax &&
      (before-- > 0 || moment.isCurrent)
    ) {
      const next = this.#queue[0] as Waiting
      if (runs.length > 0 && (next.call.isSingle || runs[0]?.call.isSingle === true)) break
      this.#queue.shift()
      if (next.call.isOver) {
        next.call.interrupts(next.reject)
        continue
      }
      const run = new Run(next.call, this.#host, moment, writes)
      under.push(run.done.catch(() => {}))
      const ended = await this.#endsSoon(run.done)
      if (ended === 'late') {
        // It may see writes that never happen: when it has ended, it runs again by itself.
        next.call.joins = false
        run.done.then(() => {
          this.#retry([run])
          return this.#again(next.call)
        }).then(next.resolve, next.reject)
        break
      }
      if (ended !== null) {
        next.reject(ended.error)
        continue
      }
      if ('value' in run.result) writes.take(run.view.writes)
      bytes += run.view.bytes
      runs.push(run)
      waiting.push(next)
    }

    const endings = runs.length === 0 ? [] : await this.#conclude(runs, writes, moment, started, false)
    if (endings === null) {
      for (const { call, reject } of waiting) call.interrupts(reject)
      this.#queue = [...waiting.filter(({ call }) => call.joins), ...this.#queue]
      for (const { call, resolve, reject } of waiting) if (!call.joins) this.#again(call).then(resolve, reject)
    } else {
      endings.forEach((ending, i) => {
        if ('error' in ending) waiting[i]?.reject(ending.error)
        else waiting[i]?.resolve(ending.value)
      })
    }
    void Promise.all(under).then(() => moment.release())
  }

  async #begin (call: Call): Promise<Moment> {
    for (let isThere = false; !isThere;) {
      try {
        const waiting = this.#host.sync(call.idempotencyKey !== '')
        if (waiting !== null) await call.within(waiting)
        isThere = true
      } catch (error) {
        // A read gives up sooner than this call.
        const { code } = error as { code?: unknown }
        if (call.isOver || (code !== codes.timeout && code !== codes.inDoubt)) throw notWritten(error)
      }
    }
    call.assertGoing()
    return this.#host.moment()
  }

  /** Null if it has ended. */
  async #endsSoon (done: Promise<void>): Promise<'late' | { readonly error: unknown } | null> {
    return await new Promise(resolve => {
      const timer = this.#host.env.setTimer(() => {
        resolve('late')
      }, TOGETHER_MS)
      done
        .then(
          () => null,
          (error: unknown) => ({ error })
        )
        .then(ended => {
          timer.cancel()
          resolve(ended)
        })
    })
  }

  /**
   * Submits the writes of these runs, on the condition that all their reads still hold. That includes runs that have
   * thrown: they may have seen writes of others among them. Null: the reads do not hold, and all have to run again.
   * `yields`: do not even try for keys that many want.
   */
  async #conclude (
    runs: readonly Run[],
    writes: Overlay,
    moment: Moment,
    started: number,
    yields: boolean
  ): Promise<Ending[] | null> {
    const { env } = this.#host
    const endings = runs.map(({ result }) => result)
    const trackers = runs.map(({ view }) => view.reads)
    const operations = endings.some(ending => 'value' in ending) ? [...writes.operations] : []
    // What a snapshot shows was all there at one moment.
    const [{ call }] = runs as [Run]
    if (moment.snapshot === null || operations.length > 0 || call.isRepeated) {
      if (yields && this.#isHot(trackers)) return this.#retry(runs)
      const favourMs = Math.max(
        ...runs.map(({ call }) =>
          call.conflicts >= PATIENCE ? Math.min(FAVOUR_MS_MAX, Math.ceil(2 * call.lastMs)) : 0
        )
      )
      try {
        const isRepeated = await this.#host.submit(
          operations,
          call.idempotencyKey,
          readsAt(trackers, moment, favourMs),
          Math.min(...runs.map(({ call }) => call.deadline))
        )
        if (isRepeated) {
          endings.fill({ value: undefined })
          this.#discard(runs, 'An earlier call has taken effect')
        }
      } catch (error) {
        if (error instanceof ReplicatorError && error.code === codes.conflict) {
          for (const { call } of runs) {
            call.conflicts++
            call.lastMs = env.now() - started
          }
          this.#heat(trackers)
          return this.#retry(runs)
        }
        const { code, outcome } = error as Partial<ReplicatorError>
        if (runs.length > 1 && outcome === 'aborted' && code !== undefined && ofOne.has(code)) {
          for (const { call } of runs) call.joins = false
          return this.#retry(runs)
        }
        endings.fill({ error })
      }
    }
    await Promise.all(runs.map((run, i) => run.settle(endings[i] as Ending)))
    return endings
  }

  #retry (runs: readonly Run[]): null {
    this.#discard(runs, 'The transaction runs again')
    return null
  }

  /** What these runs have written does not happen. */
  #discard (runs: readonly Run[], why: string): void {
    const error = new ReplicatorError(codes.conflict, why, { outcome: 'aborted' })
    for (const { view } of runs) view.settle({ error })
  }

  #isHot (trackers: readonly ReadTracker[]): boolean {
    const now = this.#host.env.now()
    return (
      this.#hot.size > 0 && trackers.some(tracker => tracker.touches({ has: hash => (this.#hot.get(hash) ?? 0) > now }))
    )
  }

  #heat (trackers: readonly ReadTracker[]): void {
    if (this.#hot.size > HOT_KEYS_MAX) this.#hot.clear()
    for (const tracker of trackers) {
      for (const hash of tracker.hashes) this.#hot.set(hash, this.#host.env.now() + HOT_MS)
    }
  }
}

function valueOf (ending: Ending): unknown {
  if ('error' in ending) throw ending.error
  return ending.value
}
