import type { AnyLevel } from '../../base/any-level.ts'
import type { Environment } from '../../base/env.ts'
import { closedError, ReplicatorError } from '../../base/errors.ts'
import { Conditions, nextTurnOf } from '../../base/wait.ts'
import type { Gate } from '../../database/gate.ts'
import type { Interception } from '../../database/intercept.ts'
import { refuse } from '../../node/refusal.ts'
import { storeError } from '../../store/store-error.ts'
import type { ReplicatorStatus } from '../stats.ts'
import type { LifecycleEvent, Phase } from './lifecycle-state.ts'
import { acceptsTasks, nextState, phaseOf } from './lifecycle-state.ts'
import type { Run } from './run.ts'

/** What a caller of `until()` waits for. */
export type Need =
  /** The database is open. Its data can be read even if the node has failed or the replicator is closed. */
  | 'database'
  /** The phase is `'open'`. Rejects if the database cannot open, the node has failed or the replicator is closed. */
  | 'node'
  /**
   * A feed can start: no opening or restart is under way. The database may be closed. Rejects if the node has failed.
   */
  | 'feed'
  /** The restarter has replaced the node, or has given up. Rejects after the timeout of a read, or of a write. */
  | 'read' | 'write'
  /**
   * A task would be accepted, or the replicator is closed. The wait continues while the database is closed or shutting
   * down.
   */
  | 'task'

/** The methods of `Gate` through which the database reports that it opens and closes. */
export type DatabaseEvents = Pick<
  Gate,
  | 'onStoreOpening' | 'onStoreOpen' | 'onStoreUnopened'
  | 'onCloseCalled' | 'drained' | 'onCloseSettled' | 'onClosing' | 'onStoreClosing'
>

export interface LifecycleHost {
  readonly db: AnyLevel
  readonly env: Environment
  interception (): Interception
  /** Makes the run for the next opening of the database. */
  makeRun (): Run
  /** Holds a call while the node of `run` is restarted. Returns undefined if nothing restarts nodes. */
  holdForRestart (run: Run, isWrite: boolean): Promise<void> | undefined
  /** Called when a node has started. The database's `open()` waits for the result. */
  onStarted (): Promise<void>
  /** The database could not be opened. */
  onFailed (error: ReplicatorError): void
}

/**
 * A replicator's life cycle, with one `Run` for each opening of the database. Feeds the database's events into
 * `lifecycle-state.ts`. Callers read `phase`, or wait with `until()`.
 */
export class Lifecycle implements DatabaseEvents {
  readonly #host: LifecycleHost
  /** Wakes waiters at each state change. Unlike `run.changed`, it keeps them when the database reopens. */
  readonly #changed: Conditions
  #run!: Run
  /** The last status, and when it began by the wall clock. */
  #lastStatus: { readonly status: ReplicatorStatus, readonly since: number }
  #isCloseCalled = false

  constructor (host: LifecycleHost) {
    this.#host = host
    this.#changed = new Conditions(host.env)
    this.#lastStatus = { status: 'opening', since: host.env.wall() }
  }

  /** Sets the first run, which can be made only after the database has been intercepted. */
  begin (run: Run): void { this.#run = run }

  /** The run of the current opening of the database, or of the coming one. */
  get run (): Run { return this.#run }

  get phase (): Phase { return phaseOf(this.#run.life, this.#run.failure !== null, this.#host.db.status) }

  /** The public `replicator.status`, which also tells whether the node is ready. */
  get status (): ReplicatorStatus {
    const { status } = this.#run
    // A database that is closed before it has ever opened reports nothing to its run.
    return status === 'opening' && this.#host.db.status === 'closed' ? 'closed' : status
  }

  get statusSince (): number { return this.#lastStatus.since }

  /** Whether `db.close()` was called since the database began to open. */
  get isCloseCalled (): boolean { return this.#isCloseCalled }

  /** Resolves when `need` is met. The wait for `'task'` is unbounded, so it takes a signal. */
  until (need: 'task', signal: AbortSignal): Promise<unknown>
  until (need: Exclude<Need, 'task'>): Promise<void>
  until (need: Need, signal?: AbortSignal): Promise<unknown> {
    switch (need) {
      case 'database': return this.#untilDatabase()
      case 'node': return this.#untilNode()
      case 'feed': return this.#untilFeed()
      case 'read':
      case 'write': return this.#untilRestarted(need === 'write')
      case 'task': return this.#changed.until(() => this.phase === 'closed' || this.#acceptsTasks, { signal })
    }
  }

  /** Throws the error that has failed the node or the opening of the database, if any. */
  assertNotFailed (): void {
    if (this.#run.status === 'failed') throw this.#run.failure
  }

  async #untilDatabase (): Promise<void> {
    const { db } = this.#host
    const interception = this.#host.interception()
    interception.checkOpened()
    // In a `postopen` hook, the database is open already, and `open()` would reject.
    if (db.status !== 'open' || !interception.isOpen) await db.open({ passive: true })
  }

  async #untilNode (): Promise<void> {
    if (this.phase === 'closed') await refuse(this.#host.env, closedError('replicator'))
    await this.#untilDatabase().catch((error: unknown) => {
      this.assertNotFailed()
      throw error
    })
    this.assertNotFailed()
  }

  async #untilFeed (): Promise<void> {
    if (this.#host.db.status === 'opening') await this.#untilNode()
    if (this.#run.node.isRestarting) await this.#untilRestarted(false)
    this.assertNotFailed()
  }

  async #untilRestarted (isWrite: boolean): Promise<void> { await this.#host.holdForRestart(this.#run, isWrite) }

  get #acceptsTasks (): boolean {
    return this.#run.node.failure === null && acceptsTasks(this.#run.life, this.#host.db.status)
  }

  // Inputs.

  /** The state of the run or of its node has changed: wakes the callers that wait. */
  onChange (): void {
    const { status, changed } = this.#run
    if (status !== this.#lastStatus.status) this.#lastStatus = { status, since: this.#host.env.wall() }
    changed.check()
    this.#changed.check()
  }

  /** The storage is about to be opened. Returns the run of this opening. */
  onOpenAttempt (): Run {
    const run = this.#sendOpening({ type: 'opening' })
    this.#isCloseCalled = false
    return run
  }

  onStoreOpening (): Promise<void> { return this.#sendOpening({ type: 'opening' }).lock() }

  async onStoreOpen (): Promise<void> {
    const run = this.#sendOpening({ type: 'open' })
    await run.node.starting
    this.onChange()
    if (!run.node.stopping) await this.#host.onStarted()
  }

  /** `db.close()` waits for the opening, which waits for the node's start. So a slow start is stopped here. */
  onSlowStart (): void {
    if (this.#isCloseCalled && this.#host.db.status === 'opening') void this.#run.stop('database')
  }

  onStoreUnopened (error: unknown): Promise<void> {
    return this.#abandonOpening(
      error instanceof ReplicatorError ? error : storeError('The database could not be opened', error)
    )
  }

  onCloseCalled (): Promise<unknown> | null {
    const run = this.#run
    this.#isCloseCalled = true
    run.tasks.detachCaller(closedError('database'))
    // Without tasks or hooks, the node stops as late as it can: when the storage closes.
    return this.#host.db.status === 'open' && run.hasWork ? run.drain('database') : run.drained
  }

  get drained (): Promise<unknown> | null { return this.#run.drained }

  onCloseSettled (): void {
    if (this.#host.db.status === 'open') this.#run.send({ type: 'resume', reason: 'database' })
  }

  onClosing (): void {
    if (!this.#host.interception().isOpen) void this.#abandonOpening(null)
    void this.#stopWhileClosing(this.#run)
  }

  onStoreClosing (): Promise<void> { return this.#run.stop('database') }

  /**
   * Passes an event about the database's opening to the run, and returns that run. A stopped run never restarts, so a
   * database that reopens gets a new run first.
   */
  #sendOpening (event: LifecycleEvent): Run {
    const { life } = this.#run
    if (life.is === 'stopped' && nextState(life, event) !== life) this.#run = this.#host.makeRun()
    this.#run.send(event)
    return this.#run
  }

  /**
   * Releases the run's resources when the database did not open. No close will be reported in that case, so they would
   * keep the process alive.
   */
  async #abandonOpening (error: ReplicatorError | null): Promise<void> {
    const run = this.#run
    if (run.life.is !== 'waiting') return
    run.send({ type: 'unopened', error })
    if (error !== null) this.#host.onFailed(error)
    await run.release()
  }

  /**
   * Stops the node if `db.close()` is still pending after one turn. A database closes its resources before its storage,
   * and a chained batch waits for its write, which may be unable to commit; stopping rejects that write. If a resource
   * refuses to close, the database stays open, and a new run starts.
   */
  async #stopWhileClosing (run: Run): Promise<void> {
    const { db, env } = this.#host
    await nextTurnOf(env)
    if (db.status !== 'closing' || this.#run !== run) return
    await run.stop('database')
    const [open] = await Promise.allSettled([db.open({ passive: true })])
    if (open.status === 'fulfilled' && this.#run === run) await this.onStoreOpen()
  }
}
