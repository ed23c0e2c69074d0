import type { ListenOptions } from 'node:net'
import type { AnyLevel } from './base/any-level.ts'
import type { View } from './core/model/view.ts'
import type { Gate } from './database/gate.ts'
import type { Interception } from './database/intercept.ts'
import { intercept } from './database/intercept.ts'
import { codes, notWritten, ReplicatorError } from './base/errors.ts'
import type { ReplicatorEvents } from './events.ts'
import { viewInfo } from './events.ts'
import type { Internals, ServedNetwork } from './internals.ts'
import type { Address } from './net/network.ts'
import type { Listener } from './net/stream-network.ts'
import type { NodeEvents } from './node/node-events.ts'
import { Node } from './node/node.ts'
import { reachLevel } from './node/reach-level.ts'
import { closedError, fullError, nextTurnOf, refuseClosed } from './node/refusal.ts'
import { whyNoState } from './node/state-error.ts'
import { Notices } from './notices.ts'
import type { Settings } from './options/options.ts'
import type { ReplicatorStatus } from './stats.ts'
import type { ByteRange } from './store/keys.ts'
import type { Directory } from './store/files.ts'
import { fileLog } from './store/open-log.ts'
import { storeError } from './store/store-error.ts'
import { purge } from './store/survey.ts'
import { Trace } from './trace.ts'
import { sameAddress } from './wire/identity.ts'

/** Here `restore()` notes how far it has come, until it ends. */
const RESTORING = new TextEncoder().encode('!quorum-level-archive!restoring')

/** The program that gets the events. */
export interface Program {
  emit<E extends keyof ReplicatorEvents> (event: E, ...args: ReplicatorEvents[E]): void
  /** This event has a listener. */
  hears (event: keyof ReplicatorEvents): boolean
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
  network: ServedNetwork
  lastError: Error | null = null
  /** close() was called, as opposed to the database having closed. */
  closed = false
  readonly #settings: Settings
  readonly #internals: Internals
  readonly #program: Program
  readonly #addedPeers: Address[] = []
  #node: Node
  readonly #listening = new Set<{ readonly options: number | ListenOptions, listener: Promise<Listener> }>()
  #status: ReplicatorStatus = 'opening'
  /** By the wall clock. */
  #statusSince: number
  #closing: Promise<void> | null = null
  /** The database could not be opened, and may open yet. */
  #isDeaf = false
  #waitingForReady: Array<{ resolve: () => void, reject: (error: Error) => void }> = []
  /** Resolves when all writes that had to wait for the cluster's level have had their turn; null if none has to. */
  #waitingForLevel: Promise<void> | null = null
  /** These writes. */
  readonly #held = { size: 0, bytes: 0 }

  constructor (db: AnyLevel, settings: Settings, internals: Internals, program: Program) {
    this.db = db
    this.#settings = settings
    this.#internals = internals
    this.#program = program
    this.notices = new Notices(settings.name, settings.logger, internals.env)
    this.trace = new Trace(internals.env, settings.traceMax, event => { this.notices.event(event) })
    this.#statusSince = internals.env.wall()
    this.network = internals.network(settings, internals.env)
    const { keyBytesMax, valueBytesMax, writeBytesMax } = settings
    const settle = (): Promise<void> | null => this.directory?.settle() ?? null
    this.interception = intercept(db, this.#gate(), { keyBytesMax, valueBytesMax, writeBytesMax, settle })
    this.directory = internals.directory?.(this.interception.directory, error => { this.emitError(error) }) ?? null
    this.#node = this.#makeNode()
  }

  /** The one that runs now, or that will when the database is open. */
  get node (): Node {
    this.interception.look()
    return this.#node
  }

  get status (): ReplicatorStatus {
    // One that was never open tells nobody that it is closed.
    return this.#status === 'opening' && this.db.status === 'closed' ? 'closed' : this.#status
  }

  get statusSince (): number { return this.#statusSince }

  /** Resolves when the node is ready. */
  async ready (): Promise<void> {
    await this.opened()
    if (this.#status === 'ready') return
    if (this.closed) await refuseClosed(this.#internals.env)
    await new Promise<void>((resolve, reject) => { this.#waitingForReady.push({ resolve, reject }) })
  }

  /** There is nothing to wait for. */
  get isOpen (): boolean { return this.db.status === 'open' && !this.closed && this.#status !== 'failed' }

  /** Resolves when the database is open. Rejects if it cannot be, or if this node has failed. */
  async opened (): Promise<void> {
    if (this.closed) await refuseClosed(this.#internals.env)
    await this.databaseOpen().catch((error: unknown) => {
      throw this.#status === 'failed' ? this.lastError : error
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
    this.assertNotFailed()
  }

  assertNotFailed (): void {
    if (this.#status === 'failed' && this.lastError !== null) throw this.lastError
  }

  async listen (options: number | ListenOptions): Promise<Listener> {
    if (this.closed) await refuseClosed(this.#internals.env)
    // The network of a failed node is closed: report why the node has failed.
    const first = await this.network.listen(options).catch((error: unknown) => { throw this.node.failure ?? error })
    const listening = { options, listener: Promise.resolve(first) }
    this.#listening.add(listening)
    if (this.#isDeaf) await first.close()
    return {
      address: first.address,
      close: async () => {
        this.#listening.delete(listening)
        // One that could not listen again has nothing to close.
        const listener = await listening.listener.catch(() => null)
        await listener?.close()
      }
    }
  }

  #gate (): Gate {
    const runner = this
    return {
      get passes () {
        // Asked before each read: only what has to wait looks whether the database is open.
        const node = runner.#node
        return (runner.readsLocally && node.started && whyNoState(node) === null) || node.standing.passes
      },
      assertComplete: () => {
        this.assertState()
      },
      write: (body, key, level, owns) => {
        if (this.closed) return refuseClosed(this.#internals.env, 'aborted')
        const write = (): Promise<void> => this.node.requests.write(body, key, owns)
        const suffices = level === 1 || this.node.standing.knownView?.level === level
        return suffices && this.#waitingForLevel === null ? write() : this.#writeInTurn(write, suffices, body.length)
      },
      onUnknownOption: option => {
        this.notices.warn(`The option '${option}' of a write has no effect${hintOf(option)}`)
      },
      waitForKey: key => (this.readsLocally ? this.#waitForStart() : this.node.requests.waitForKeys([key])),
      waitForKeys: keys => (this.readsLocally ? this.#waitForStart() : this.node.requests.waitForKeys(keys)),
      waitForRange: (range: ByteRange) =>
        this.readsLocally ? this.#waitForStart() : this.node.requests.waitForRange(range),
      onStoreOpening: async () => {
        if (!this.closed) await this.directory?.take()
      },
      onStoreOpen: () => this.#start(),
      onStoreUnopened: async error => {
        if (!this.closed && error !== null) {
          this.#fail(error instanceof ReplicatorError ? error : storeError('The database could not be opened', error))
        }
        // A database that was never open is never closed, either: no port may keep the process alive.
        this.#isDeaf = true
        for (const { listener } of this.#listening) await (await listener.catch(() => null))?.close()
        await this.directory?.release()
      },
      onCloseCalled: () => {
        // Nothing shall wait for what cannot commit. If this fails, onStoreClosing() tells.
        if (this.#status === 'notready' && this.node.lacksOthers) this.#stopEarly().catch(() => {})
      },
      onStoreClosing: () => this.stop()
    }
  }

  /** After those that wait for the cluster's level, even if this one need not: none may overtake another. */
  #writeInTurn (write: () => Promise<void>, suffices: boolean, bytes: number): Promise<void> {
    const held = this.#held
    const refusal = fullError(held, bytes, this.#settings)
    if (refusal !== null) return nextTurnOf(this.#internals.env).then(() => { throw refusal })
    held.size++
    held.bytes += bytes
    const before = this.#waitingForLevel
    // All wait at the same time: where the cluster is away, each would else add its time to that of the next.
    const level = Promise.resolve().then(() => suffices ? null : reachLevel(this.node, 'Keys that go by themselves'))
    const turn = Promise.allSettled([before, level]).then(() => level)
    const written = turn.then(write, error => { throw notWritten(error) })
    const waiting = turn.then(() => {}, () => {}).then(() => {
      held.size--
      held.bytes -= bytes
      if (this.#waitingForLevel === waiting) this.#waitingForLevel = null
    })
    this.#waitingForLevel = waiting
    return written
  }

  /** For reads that wait for nothing but a start. */
  #waitForStart (): Promise<void> | null {
    // Where the database was open before it was wrapped, the start begins only after this turn.
    if (!this.node.started) return this.node.starting.then(() => this.node.starting).then(() => { this.assertState() })
    const why = whyNoState(this.node)
    return why === null ? null : nextTurnOf(this.#internals.env).then(() => { throw why })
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

  async #start (): Promise<void> {
    if (this.closed) return await this.directory?.release()
    const listensAgain = this.#closing !== null || this.#isDeaf
    this.#isDeaf = false
    // The database was closed and opened again.
    if (this.#closing !== null) {
      this.network = this.#internals.network(this.#settings, this.#internals.env)
      this.#closing = null
      this.#node = this.#makeNode()
      for (const address of this.#addedPeers) this.node.addPeer(address)
    }
    if (listensAgain) {
      for (const listening of this.#listening) {
        const { options } = listening
        // The program has ended it in that way.
        if (typeof options === 'object' && options.signal?.aborted === true) continue
        listening.listener = this.network.listen(options)
        listening.listener.catch((error: Error & { code?: string }) => {
          // The database is closing again.
          if (error.code !== codes.closed) this.emitError(error)
        })
      }
    }
    // An earlier attempt to open it may have failed.
    this.#become('opening')
    const node = this.node
    await node.run()
    if (this.node !== node || this.#status !== 'opening') return
    this.#become('notready')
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
    this.node.addPeer(address)
    // A program that looks for peers itself may name them again and again.
    if (!this.#addedPeers.some(other => sameAddress(other, address))) this.#addedPeers.push(address)
  }

  #makeNode (): Node {
    return new Node(
      this.interception.store,
      this.directory,
      this.network,
      this.#settings,
      this.#internals.env,
      this.trace,
      this.#events(),
      this.#internals.resolver
    )
  }

  /** Ends the node that runs. */
  stop (): Promise<void> {
    this.#closing ??= this.#stopNode()
    return this.#closing
  }

  /** Before the database closes. What it has opened may refuse to, and then it stays open. */
  async #stopEarly (): Promise<void> {
    const stopping = this.stop()
    await stopping
    await this.db.open({ passive: true }).catch(() => {})
    if (this.db.status === 'open' && this.#closing === stopping && !this.closed) await this.#start()
  }

  async #stopNode (): Promise<void> {
    await this.node.stop()
    await this.network.close()
    await this.directory?.release()
    this.#become('closed')
    this.#settleReady(closedError())
    this.#emit('closed')
  }

  /** Deletes all that nodes have stored here, once they are stopped. `force`: also what is not in the data yet. */
  async purge (force: boolean): Promise<void> {
    await this.db.open({ passive: true })
    try {
      const files = (await this.directory?.files()) ?? null
      const log = files === null ? null : fileLog(files, this.#settings.logBytesMax, this.#internals.env)
      await purge(this.interception.store, log, force)
    } finally {
      await this.directory?.release()
    }
  }

  #warnOfName (): void {
    const { name } = this.node.standing
    if (name === this.#settings.name || this.#settings.name === '') return
    const joined = name === '' ? 'without one' : `as '${name}'`
    this.notices.warn(`The option 'name' has no effect: this node joined ${joined}, and keeps that until it leaves`)
  }

  // The node's side.

  #become (status: ReplicatorStatus): void {
    if (status === this.#status) return
    this.#status = status
    this.#statusSince = this.#internals.env.wall()
  }

  #events (): NodeEvents {
    let last: View | null = null
    return {
      onReady: () => {
        this.#warnOfName()
        this.#become('ready')
        this.lastError = null
        this.notices.forgive()
        this.#settleReady(null)
        this.#emit('ready')
      },
      onNotReady: () => {
        if (this.#status === 'ready') this.#become('notready')
        this.#emit('notready')
      },
      onView: (view) => {
        // It may be heard of first, and installed later.
        if (view.cluster === last?.cluster && view.epoch <= last.epoch) return
        last = view
        this.#emit('view', viewInfo(view))
      },
      onApplied: () => { if (this.#program.hears('change')) this.#emit('change') },
      onSync: (progress) => { this.#emit('sync', { ...progress }) },
      onConnect: ({ host, port }) => {
        this.notices.reached(`${host}:${port}`)
        this.#emit('connect', host, port)
      },
      onDisconnect: ({ host, port }) => { this.#emit('disconnect', host, port) },
      onReconnect: ({ host, port }) => { this.#emit('reconnect', host, port) },
      onFail: ({ host, port }) => { this.#emit('fail', host, port) },
      onError: (error) => {
        this.trace.error(error)
        // Keep the error of the failure.
        if (this.#status !== 'failed') this.lastError = error
        this.emitError(error)
      },
      onFailed: (error) => { this.#fail(error) },
      isClosing: () => this.db.status === 'closing' || this.db.status === 'closed'
    }
  }

  #fail (error: ReplicatorError): void {
    // Errors of a node have one.
    if (error.trace === undefined) this.trace.fail(error)
    this.#become('failed')
    this.lastError = error
    this.#settleReady(error)
    this.emitError(error)
  }

  #settleReady (error: Error | null): void {
    for (const { resolve, reject } of this.#waitingForReady.splice(0)) {
      if (error === null) resolve()
      else reject(error)
    }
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
      this.#program.emit(event, ...args)
    } catch (error) {
      this.#internals.env.nextTurn(() => { throw error })
    }
  }
}

/** What its caller may have had in mind. */
function hintOf (option: string): string {
  if (option === 'idempotencyKey') return ' here: clear() is several writes'
  if (option === 'ttlMs' || option === 'ephemeral') return ' here: give it to each put'
  if (option === 'ifAbsent' || option === 'ifValue') return ' here: call replicator.put(), del() or batch()'
  if (option === 'sublevel') return ' here: call the method of the sublevel, or give it to operations of batch()'
  if (option === 'db') return " here: an operation of batch() names a sublevel with 'sublevel'"
  return /idem/i.test(option) ? ": write 'idempotencyKey'" : ''
}
