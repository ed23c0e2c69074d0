import type { ListenOptions } from 'node:net'
import { Autopilot } from './autopilot/autopilot.ts'
import type { AnyLevel } from '../base/any-level.ts'
import type { View } from '../core/model/view.ts'
import type { Gate } from '../database/gate.ts'
import type { Interception } from '../database/intercept.ts'
import { intercept } from '../database/intercept.ts'
import { ignoredOptionWarning } from '../database/write-options.ts'
import type { Context } from '../base/context.ts'
import { captureContext, inContext } from '../base/context.ts'
import type { Environment } from '../base/env.ts'
import { closedError, codes, ReplicatorError } from '../base/errors.ts'
import { quoted } from '../base/quoted.ts'
import { Conditions, nextTurnOf } from '../base/wait.ts'
import type { ReplicatorEvents } from './events.ts'
import { viewInfo } from './events.ts'
import type { Internals, ServedNetwork } from './internals.ts'
import { BusyWait } from './life/busy-wait.ts'
import type { LifeEvent } from './life/life.ts'
import { isClosed, next } from './life/life.ts'
import { Ports } from './life/ports.ts'
import { Run } from './life/run.ts'
import type { Address } from '../net/network.ts'
import type { Listener } from '../net/stream-network.ts'
import { LevelQueue } from '../node/level-queue.ts'
import type { NodeEvents } from '../node/node-events.ts'
import { Node } from '../node/node.ts'
import { refuse } from '../node/refusal.ts'
import { whyNoState } from '../node/state-error.ts'
import { Notices } from './notices.ts'
import type { Settings } from '../config/options.ts'
import type { ReplicatorStatus } from './stats.ts'
import type { ByteRange } from '../store/keys.ts'
import type { Directory } from '../store/files.ts'
import { fileLog } from '../store/open-log.ts'
import { storeError } from '../store/store-error.ts'
import { purge } from '../store/survey.ts'
import { Trace } from '../node/trace.ts'
import { sameAddress } from '../wire/identity.ts'

/** Here `restore()` notes how far it has come, until it ends. */
const RESTORING = new TextEncoder().encode('!quorum-level-archive!restoring')

/** The program that gets the events. */
export interface Program {
  emit<E extends keyof ReplicatorEvents> (event: E, ...args: ReplicatorEvents[E]): void
  /** This event has a listener. */
  hears (event: keyof ReplicatorEvents): boolean
  transact: Gate['transact']
}

/**
 * Runs a node on a database whenever that is open, one after the other, and connects the three: the database, which
 * asks before it reads and hands over its writes; the node; and the program, which gets the events.
 */
export class Runner {
  readonly db: AnyLevel
  readonly notices: Notices
  /** It outlives a node: what happened before the database was closed is the more interesting then. */
  readonly trace: Trace
  readonly interception: Interception
  readonly directory: Directory | null
  readonly autopilot: Autopilot | null
  /** What `beforeClose()` was given. */
  readonly hooks = new Set<{ readonly fn: () => unknown }>()
  lastError: Error | null = null
  readonly #settings: Settings
  readonly #internals: Internals
  /** That in which the replicator was made. The node works in it, whichever caller has set it going. */
  readonly #context: Context = captureContext()
  readonly #env: Environment
  readonly #program: Program
  readonly #addedPeers: Address[] = []
  readonly #ports = new Ports()
  readonly #busy: BusyWait
  /** `db.close()` was called since the database began to open. */
  #isCloseCalled = false
  /** Like `run.changed`, but it outlives a run. */
  readonly #changed: Conditions
  #run: Run
  /** The last status, and when it began by the wall clock. */
  #seen: { readonly status: ReplicatorStatus, readonly since: number }

  constructor (db: AnyLevel, settings: Settings, internals: Internals, program: Program) {
    this.db = db
    this.#internals = internals
    this.#env = inContext(internals.env, this.#context)
    this.#program = program
    this.#changed = new Conditions(this.#env)
    this.notices = new Notices(settings.name, settings.logger, this.#env, this.#context)
    this.trace = new Trace(internals.env, settings.traceMax, event => { this.notices.event(event) })
    this.#seen = { status: 'opening', since: internals.env.wall() }
    // This may throw, so it comes before the database is changed.
    const network = internals.network(settings, this.#env)
    const { keyBytesMax, valueBytesMax, writeBytesMax } = settings
    const settle = (): Promise<void> | null => this.directory?.settle() ?? null
    const onReadError = (error: unknown): void => { this.#run.node.integrity.onReadError(error) }
    const open = (attempt: () => Promise<void>): Promise<boolean> => this.#open(attempt)
    this.#busy = new BusyWait({
      env: this.#env,
      settings,
      directory: () => this.directory,
      isOpening: () => db.status === 'opening',
      log: text => { this.notices.log(text) }
    })
    this.autopilot = settings.autopilot === null ? null : this.#makeAutopilot(settings)
    this.#settings = this.autopilot?.settings ?? settings
    try {
      this.interception =
        intercept(db, this.#gate(), { keyBytesMax, valueBytesMax, writeBytesMax, settle, onReadError, open })
    } catch (error) {
      this.autopilot?.uninstall()
      throw error
    }
    this.directory = internals.directory?.(
      this.interception.directory, error => { this.emitError(error) }, message => { this.notices.warn(message) }
    ) ?? null
    this.#run = this.#makeRun(network)
  }

  /** The one that runs now, or that will when the database is open. */
  get run (): Run {
    this.interception.look()
    return this.#run
  }

  get node (): Node { return this.run.node }

  get status (): ReplicatorStatus {
    const { status } = this.#run
    // One that was never open tells nobody that it is closed.
    return status === 'opening' && this.db.status === 'closed' ? 'closed' : status
  }

  /** What keeps this replicator from being ready, for people. */
  get waitingFor (): string {
    const { node } = this.#run
    return this.#busy.waitingFor || this.autopilot?.waitingFor(node) || node.waitingFor
  }

  get statusSince (): number { return this.#seen.since }

  /** `close()` has ended the replicator, as opposed to the database having closed. */
  get closed (): boolean { return isClosed(this.#run.life) }

  /** Resolves when the node is ready. */
  async ready (): Promise<void> {
    await this.opened()
    const run = this.#run
    if (this.closed) await refuse(this.#env, closedError('replicator'))
    await run.changed.until(() => {
      if (run.status === 'failed' || run.status === 'closed') throw run.failure ?? run.node.stopError
      return run.status === 'ready'
    })
  }

  /** There is nothing to wait for. */
  get isOpen (): boolean { return this.db.status === 'open' && !this.closed && this.#run.status !== 'failed' }

  /** Resolves when the database is open. Rejects if it cannot be, or if this node has failed. */
  async opened (): Promise<void> {
    if (this.closed) await refuse(this.#env, closedError('replicator'))
    await this.databaseOpen().catch((error: unknown) => {
      this.assertNotFailed()
      throw error
    })
    this.assertNotFailed()
  }

  /** While a hook of its opening runs, a database is open, and `open()` rejects. */
  async databaseOpen (): Promise<void> {
    this.interception.look()
    if (this.db.status !== 'open' || !this.interception.isOpen) await this.db.open({ passive: true })
  }

  /** Resolves when the database is open or closed. Rejects like `opened()`, but does not mind that it is closed. */
  async notOpening (): Promise<void> {
    if (this.db.status === 'opening') await this.opened()
    if (this.#run.node.isRestarting) await this.restarted(false)
    this.assertNotFailed()
  }

  /** Resolves when autopilot has replaced the node, or has given up. Rejects after the timeout of a write or a read. */
  async restarted (isWrite: boolean): Promise<void> { await this.autopilot?.hold(this.#run, isWrite) }

  assertNotFailed (): void {
    if (this.#run.status === 'failed') throw this.#run.failure
  }

  async listen (options: number | ListenOptions): Promise<Listener> {
    if (this.closed) await refuse(this.#env, closedError('replicator'))
    const run = this.#run
    const add = async (): Promise<Listener> => {
      for (;;) {
        const { network } = run
        try {
          return await this.#ports.add(network, options)
        } catch (error) {
          if ((error as { code?: unknown }).code !== codes.closed) throw error
          // A restart of the node has closed this network, and makes another.
          await run.changed.until(() => run.network !== network || run.stopping || !run.node.isRestarting)
          if (run.network === network) throw error
        }
      }
    }
    const adding = this.#context(() => this.#busy.listen(add, () => run.stopping))
    const listener = await adding.catch((error: { code?: unknown }) => {
      // The network of a failed node is closed: report why the node has failed.
      throw error.code === codes.closed ? run.node.stopError : error
    })
    if (run.life.is === 'unopened') await this.#ports.unbind()
    return listener
  }

  /** Runs `fn` as a task of the node, unless that is shutting down. */
  async task<Result> (fn: (signal: AbortSignal) => Result, readOnly: boolean): Promise<Awaited<Result>> {
    if (!this.isOpen) await this.opened()
    const { life, tasks } = this.run
    if ('reason' in life) await refuse(this.#env, closedError(life.reason))
    return await tasks.run(fn, readOnly)
  }

  /**
   * Resolves with true as soon as `task()` accepts work: now, when the database opens again, or after a refused
   * shutdown. Resolves with false once the replicator is closed, or `stop` has aborted.
   */
  async resumed (stop: AbortSignal): Promise<boolean> {
    const acceptsTasks = (): boolean => {
      const { life, node } = this.#run
      const isUp = life.is === 'running' || life.is === 'waiting'
      return isUp && node.failure === null && (this.db.status === 'opening' || (this.isOpen && life.is === 'running'))
    }
    // The wait rejects only when it is aborted.
    await Promise.allSettled([this.#changed.until(() => this.closed || acceptsTasks(), { signal: stop })])
    return !this.closed && !stop.aborted
  }

  /** Drains the node, and has it removed from its cluster. If that fails, it goes on. */
  async leave (force: boolean): Promise<void> {
    const { run } = this
    run.node.changes.assertMayLeave()
    const draining = run.drain('leaving')
    try {
      if (draining !== null) await draining
      await run.node.changes.leave(force)
    } catch (error) {
      if (!run.node.changes.leaving) run.send({ type: 'resume', reason: 'leaving' })
      throw error
    }
  }

  #gate (): Gate {
    const runner = this
    const writes = new LevelQueue(this.#settings, this.#env)
    const waitFor = (wait: (node: Node) => Promise<void> | null): Promise<void> | null => {
      if (this.readsLocally) return this.#waitForStart()
      const { node } = this
      return node.isRestarting ? this.restarted(false).then(async () => { await wait(this.node) }) : wait(node)
    }
    return {
      get passes () {
        // Asked before each read: only what has to wait looks whether the database is open.
        const { node } = runner.#run
        return (runner.readsLocally && node.started && whyNoState(node) === null) || node.standing.passes
      },
      assertComplete: () => {
        this.assertState()
      },
      unapplied: () => this.#run.node.core?.unapplied ?? [],
      onSnapshot: () => { this.#run.node.requests.reads.onRead() },
      waitForStore: () => this.#run.node.requests.waitForStore(),
      write: (body, key, level, owns) => {
        if (this.closed) return refuse(this.#env, closedError('replicator', 'aborted'))
        const { node } = this
        if (!node.isRestarting) return writes.write(node, body, key, level, owns)
        return this.restarted(true).then(() => writes.write(this.node, body, key, level, owns))
      },
      transact: (fn, idempotencyKey) => this.#program.transact(fn, idempotencyKey),
      get age () { return runner.node.core?.clock.age ?? 0 },
      onUnknownOption: option => { this.notices.warn(ignoredOptionWarning(option)) },
      lookUp: keys => (this.readsLocally ? null : this.node.requests.lookUp(keys)),
      lookUpRange: range => (this.readsLocally ? null : this.node.requests.lookUpRange(range)),
      waitForKeys: keys => waitFor(node => node.requests.waitForKeys(keys)),
      waitForRange: (range: ByteRange) => waitFor(node => node.requests.waitForRange(range)),
      onStoreOpening: () => this.#reopen({ type: 'opening' }).lock(),
      onStoreOpen: () => this.#start(),
      onStoreUnopened: error => this.#unopened(
        error instanceof ReplicatorError ? error : storeError('The database could not be opened', error)
      ),
      onCloseCalled: () => {
        const run = this.#run
        this.#isCloseCalled = true
        run.tasks.excuseCaller(closedError('database'))
        // Else the node stops when the storage closes, as late as it can.
        return this.db.status === 'open' && run.hasWork ? run.drain('database') : run.drained
      },
      get drained () { return runner.#run.drained },
      onCloseSettled: () => { if (this.db.status === 'open') this.#run.send({ type: 'resume', reason: 'database' }) },
      onClosing: () => {
        if (!this.interception.isOpen) void this.#unopened(null)
        void this.#stopEarly(this.#run)
      },
      onStoreClosing: () => this.#run.stop('database')
    }
  }

  /** For reads that wait for nothing but a start. */
  #waitForStart (): Promise<void> | null {
    // Where the database was open before it was wrapped, the start begins only after this turn.
    if (!this.node.started) return this.node.starting.then(() => this.node.starting).then(() => { this.assertState() })
    const why = whyNoState(this.node)
    return why === null ? null : refuse(this.#env, why)
  }

  /** Throws where the data are no state of the database. */
  assertState (): void {
    const why = whyNoState(this.node)
    if (why !== null) throw why
  }

  /** Reads wait for nothing. */
  get readsLocally (): boolean {
    return this.#settings.reads === 'local' || (this.closed && this.node.stopped)
  }

  /** A run that has stopped stays so: if the database opens again, that gets a new one. */
  #reopen (event: LifeEvent): Run {
    const { life } = this.#run
    if (life.is === 'stopped' && next(life, event) !== life) {
      this.#run = this.#context(() => this.#makeRun(this.#internals.network(this.#settings, this.#env)))
    }
    this.#run.send(event)
    return this.#run
  }

  /** Resolves with false if the storage is damaged, and autopilot will replace it. */
  #open (attempt: () => Promise<void>): Promise<boolean> {
    const run = this.#reopen({ type: 'opening' })
    const autopilot = run.stopping ? null : this.autopilot
    this.#isCloseCalled = false
    const open = (): Promise<boolean> => autopilot?.openStore(attempt) ?? attempt().then(() => true)
    return this.#busy.open(open, () => this.#isCloseCalled || run.stopping)
  }

  async #start (): Promise<void> {
    const run = this.#reopen({ type: 'open' })
    await run.node.starting
    this.#onChange()
    if (run.node.stopping) return
    // The storage is open, and would stay so if the database now failed to open. Only a warning may be lost.
    const restoring = await this.interception.store.get(RESTORING).catch(() => undefined)
    if (restoring !== undefined) {
      this.notices.warn(
        'This database has only a part of what was being restored: ' +
          'call restore() again, into this replicator, or begin with an empty directory'
      )
    }
  }

  /** Also on each node that runs here later. */
  addPeer (address: Address): void {
    this.#context(() => { this.node.addPeer(address) })
    // A program that looks for peers itself may name them again and again.
    if (!this.#addedPeers.some(other => sameAddress(other, address))) this.#addedPeers.push(address)
  }

  #makeAutopilot (settings: Settings): Autopilot {
    return new Autopilot(settings, {
      db: this.db,
      env: this.#env,
      internals: this.#internals,
      addedPeers: this.#addedPeers,
      interception: () => this.interception,
      directorySettled: () => this.directory?.guard?.settled(),
      onAction: event => {
        const isRoutine = event.action === 'join' || event.action === 'leave'
        this.notices.log(`autopilot: ${event.message}`, isRoutine ? 'info' : 'warn')
        this.#emit('autopilot', event)
      },
      onError: error => { this.emitError(error) }
    })
  }

  #makeRun (network: ServedNetwork): Run {
    const { store } = this.interception
    const { directory, trace, hooks } = this
    const { resolver } = this.#internals
    const [env, context] = [this.#env, this.#context]
    return new Run(network, {
      env,
      context,
      directory,
      hooks,
      ports: this.#ports,
      drainTimeoutMs: this.#settings.drainTimeoutMs,
      restarter: this.autopilot,
      makeNetwork: () => this.#internals.network(this.#settings, env),
      makeNode: (life, network) => {
        const node =
          new Node(store, directory, network, this.#settings, env, context, trace, this.#events(), life, resolver)
        for (const address of this.#addedPeers) node.addPeer(address)
        return node
      },
      onChange: () => { this.#onChange() },
      onStopped: () => {
        // Without a storage, the database must not outlive the node that keeps callers away from it.
        if (this.interception.isDetached && this.db.status !== 'closing') {
          this.db.close().catch((error: Error) => { this.emitError(error) })
        }
        this.#emit('closed')
      },
      onError: error => { this.emitError(error) }
    })
  }

  /** A database that was never open is never closed, either: nothing may keep the process alive. */
  async #unopened (error: ReplicatorError | null): Promise<void> {
    const run = this.#run
    if (run.life.is !== 'waiting') return
    run.send({ type: 'unopened', error })
    if (error !== null) this.#fail(error)
    await run.release()
  }

  /**
   * A database first closes its resources, and chained batches wait for their writes, which may be unable to commit: so
   * the node stops meanwhile. A resource may refuse to close, and then the database stays open.
   */
  async #stopEarly (run: Run): Promise<void> {
    await nextTurnOf(this.#env)
    if (this.db.status !== 'closing' || this.#run !== run) return
    await run.stop('database')
    const [open] = await Promise.allSettled([this.db.open({ passive: true })])
    if (open.status === 'fulfilled' && this.#run === run) await this.#start()
  }

  /** Deletes all that nodes have stored here, once they are stopped. `force`: also what is not in the data yet. */
  async purge (force: boolean): Promise<void> {
    await this.db.open({ passive: true })
    try {
      const files = (await this.directory?.files()) ?? null
      const log = files === null ? null : fileLog(files, this.#settings.logBytesMax, this.#env)
      await this.directory?.guard?.forget()
      await purge(this.interception.store, log, force)
      await this.autopilot?.forget()
    } finally {
      await this.directory?.release()
    }
  }

  #warnOfName (): void {
    const { name } = this.node.standing
    if (name === this.#settings.name || this.#settings.name === '') return
    const joined = name === '' ? 'without one' : `as ${quoted(name)}`
    this.notices.warn(`The option 'name' has no effect: this node joined ${joined}, and keeps that until it leaves`)
  }

  // The node's side.

  #onChange (): void {
    const { status, changed } = this.#run
    if (status !== this.#seen.status) this.#seen = { status, since: this.#env.wall() }
    changed.check()
    this.#changed.check()
  }

  /** For whatever makes the connections: the node, or the exchange of an eventual replicator. */
  get connectionEvents (): Pick<NodeEvents, 'onConnect' | 'onDisconnect' | 'onReconnect' | 'onFail'> {
    return {
      onConnect: ({ host, port }) => {
        this.notices.reached(`${host}:${port}`)
        this.#emit('connect', host, port)
      },
      onDisconnect: ({ host, port }) => { this.#emit('disconnect', host, port) },
      onReconnect: ({ host, port }) => { this.#emit('reconnect', host, port) },
      onFail: ({ host, port }) => { this.#emit('fail', host, port) }
    }
  }

  #events (): NodeEvents {
    let last: View | null = null
    return {
      onReady: () => {
        this.#warnOfName()
        this.autopilot?.remember(this.#run.node)
        this.lastError = null
        this.notices.forgive()
        this.#onChange()
        this.#emit('ready')
      },
      onNotReady: () => {
        this.#onChange()
        this.#emit('notready')
      },
      onAutopilot: effect => { this.autopilot?.onEffect(this.#run.node, effect) },
      onView: (view) => {
        this.autopilot?.remember(this.#run.node)
        // It may be heard of first, and installed later.
        if (view.cluster === last?.cluster && view.epoch <= last.epoch) return
        last = view
        this.#emit('view', viewInfo(view))
      },
      onApplied: () => { if (this.#program.hears('change')) this.#emit('change') },
      hearsChanges: () => this.#program.hears('change'),
      onSync: (progress) => { this.#emit('sync', { ...progress }) },
      ...this.connectionEvents,
      onError: (error) => {
        this.trace.error(error)
        // Keep the error of the failure.
        if (this.#run.status !== 'failed') this.lastError = error
        this.emitError(error)
      },
      onFailed: (error) => { this.#fail(error) }
    }
  }

  #fail (error: ReplicatorError): void {
    // Errors of a node have one.
    if (error.trace === undefined) this.trace.fail(error)
    this.lastError = error
    this.#onChange()
    // During a shutdown, only the trace and the callers get it: a listener might reopen the database to recover.
    const { life } = this.#run
    if (this.db.status !== 'closing' && (!('reason' in life) || life.reason === 'leaving')) this.emitError(error)
  }

  /**
   * Without a listener, a peer that is not up yet must not crash the process; but its user may wonder why nothing
   * happens.
   */
  emitError (error: Error): void {
    if (this.#program.hears('error')) this.#emit('error', error)
    else this.notices.error(error)
  }

  /** A listener that throws must not break the protocol: it throws in a turn of its own. */
  #emit<E extends keyof ReplicatorEvents> (event: E, ...args: ReplicatorEvents[E]): void {
    try {
      this.#context(() => { this.#program.emit(event, ...args) })
    } catch (error) {
      this.#env.nextTurn(() => { throw error })
    }
  }
}
