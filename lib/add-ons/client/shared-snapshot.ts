/**
 * The first runs of calls that began together. They run side by side on one snapshot of the node, and their reads of
 * one turn share a call. Each has its own writes and read set, and leaves as soon as it can: with its result if it has
 * written nothing, else to a shared commit. See `spec/client.md`, "Transactions".
 *
 * The calls are fixed before `open` is sent, so each reads a state from after it was made.
 */
import type { Environment } from '../../base/env.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import { assert, codes } from '../../base/errors.ts'
import { nextTurnOf } from '../../base/wait.ts'
import { TransactionRun } from '../../replicator/transactions/run.ts'
import type { Mark } from '../../wire/client-messages.ts'
import type { ChainHost } from './chain.ts'
import type { Connection } from './connection.ts'
import { isOfNode, withOutcome } from './errors.ts'
import type { CacheSource } from './read-cache.ts'
import { ReadCache } from './read-cache.ts'
import { RunState } from './run-state.ts'
import type { FirstCall, FirstRun } from './shared-commit.ts'
import { commitRuns, ReadKeys } from './shared-commit.ts'

export class SharedSnapshot implements CacheSource {
  readonly env: Environment
  readonly connection: Connection
  readonly handle: number
  /** The latest deadline of the calls. Each still ends at its own. */
  readonly deadline: number
  readonly #host: ChainHost
  readonly #calls: readonly FirstCall[]
  readonly #cache: ReadCache
  readonly #views: number
  #opened: Promise<Mark> | null = null
  #tripMs = 0
  /** The calls that may still read. */
  #reading: number
  /** The runs of this turn that wait for their commit. */
  #finished: FirstRun[] = []

  constructor (host: ChainHost, calls: readonly FirstCall[], connection: Connection) {
    assert(calls.every(({ caller: { call } }) => call.attempts === 0 && call.joins), 'only first runs share a snapshot')
    this.env = host.session.env
    this.connection = connection
    this.handle = connection.nextId()
    this.deadline = Math.max(...calls.map(({ caller }) => caller.call.deadline))
    this.#host = host
    this.#calls = calls
    this.#cache = new ReadCache(this)
    this.#views = connection.views
    this.#reading = calls.length
  }

  start (): void {
    // Until the next turn, `open` waits for the first read, to share its frame.
    void nextTurnOf(this.env).then(() => { if (this.#reading > 0) void this.begin() })
    for (const call of this.#calls) void this.#run(call)
  }

  begin (): Promise<Mark> {
    if (this.#opened !== null) return this.#opened
    const timeoutMs = this.#host.session.connector.timeLeft(this.deadline)
    const sent = this.env.now()
    this.#opened = this.connection.call('open', { handle: this.handle, timeoutMs }, this.deadline)
    void this.#host.begins.watch(this.#opened, this.deadline)
    // Each run that awaits the answer gets its error.
    this.#opened.then(() => { this.#tripMs = this.env.now() - sent }, () => {})
    return this.#opened
  }

  /** Never rejects. */
  async #run ({ caller, slot }: FirstCall): Promise<void> {
    const { call } = caller
    const keys = new ReadKeys()
    const state = new RunState(this.#cache, keys)
    const run = call.context(() => new TransactionRun(call, this.#host.runHost, { snapshot: state }, null))
    caller.reads = state.reads
    let mark: Mark | undefined
    try {
      await run.done
      const reading = state.settled()
      if (reading !== null) await call.within(reading)
      mark = await call.within(this.begin())
      if (state.failure !== null) throw state.failure
      caller.onRun(run, state, this.#tripMs)
      caller.wait()
    } catch (error) {
      mark = undefined
      run.discard()
      this.#onFailure(caller, error)
    }
    if (mark !== undefined && run.writes) this.#finish({ caller, slot, run, keys }, mark)
    else this.#host.session.tickets.free(slot)
    if (--this.#reading === 0) this.#close()
    if (mark === undefined || run.writes) return
    // What a snapshot shows was all there at one moment.
    await run.settle(run.result)
    caller.end(run.result)
  }

  #finish (run: FirstRun, mark: Mark): void {
    const commit = (): void => {
      const scope = { host: this.#host, connection: this.connection, views: this.#views, mark }
      if (this.#finished.length > 0) void commitRuns(scope, this.#finished.splice(0))
    }
    const count = this.#finished.push(run)
    if (this.#reading === 1) commit()
    else if (count === 1) void nextTurnOf(this.env).then(commit)
  }

  /** The run does not count. Where the node or a neighbour may be to blame, the call goes on alone. */
  #onFailure (caller: FirstCall['caller'], error: unknown): void {
    const { call } = caller
    if (call.isOver) return caller.wait()
    if (!isOfNode(error) && (error as ReplicatorError).code !== codes.snapshotLost) {
      return caller.end({ error: withOutcome(error, 'aborted') })
    }
    try {
      if (isOfNode(error)) this.#host.session.connector.moveOn(this.connection, error, call.deadline)
      this.#host.start(caller)
    } catch {
      caller.end({ error: withOutcome(error, 'aborted') })
    }
  }

  /** `end` costs the node less than `close`. Its error is that of a transaction that is over anyway. */
  #close (): void {
    const { connection, handle } = this
    this.#cache.end()
    if (this.#opened === null) return
    connection.call('end', { handle, hasThrown: false, write: undefined }, Infinity).catch(() => {})
  }
}
