import fs from 'node:fs'
import { devNull } from 'node:os'
import { AbstractLevel } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import type { Environment, Timer } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { LogFields } from '../../base/log-fields.ts'
import { isFullDisk, isShortage } from '../../base/shortage.ts'
import { nextTurnOf } from '../../base/wait.ts'
import type { Settings } from '../../config/options.ts'
import { writeStateOf } from '../../database/batches.ts'
import type { Interception } from '../../database/intercept.ts'
import { isLevelDb, privateApi, rootOf } from '../../database/private-api.ts'
import type { Node } from '../../node/node.ts'
import type { Trust } from '../../node/trust.ts'
import type { Directory } from '../../store/files.ts'
import { storeError } from '../../store/store-error.ts'
import { HeldCalls } from './held-calls.ts'
import type { Restarter, RestartableRun } from './restarter.ts'
import { RoomWatcher } from './room-watcher.ts'
import { StoreReopener } from './store-reopener.ts'

const PAUSE_MS = { first: 50, max: 2000 }
const ROOM_POLL_MS = 500
/**
 * After waiting this long for disk space (or `writeTimeoutMs`, if less), a node reports a failure, and keeps waiting.
 */
const REPORT_DELAY_MS = 30_000
/** A restart waits for this many free descriptors: LevelDB skips a write-ahead log that it cannot open. */
const SPARE_DESCRIPTORS = 32

/** The part of `Autopilot` that this restarter uses. */
interface StoreReplacer extends Restarter {
  readonly fullDiskAdvice: string
  remember (node: Node): void
  restart (run: RestartableRun, error: ReplicatorError, hasRoom?: () => Promise<boolean>): ReplicatorError | null
}

export interface RestarterHost {
  readonly db: AnyLevel
  readonly env: Environment
  readonly settings: Settings
  /** Autopilot, if present, handles the failures other than shortages, and may free space on a full disk. */
  readonly autopilot: StoreReplacer | null
  readonly trust: Trust
  node (): Node
  directory (): Directory | null
  interception (): Interception
  /**
   * Whether the program listens, serves clients, or has added peers. Starting to serve, or adding a peer, also wakes
   * the waiters of `run.changed`.
   */
  isNetworked (): boolean
  /** How many listeners the event `ready` has. */
  readyListeners (): number
  /** Calls `fn` before any event gets a listener, until the returned function is called. */
  watchListeners (fn: () => void): () => void
  warn (message: string, fields?: LogFields): void
}

/**
 * Replaces a node that has failed for a shortage of file descriptors or a full disk, as soon as that has passed. Every
 * failure of a node comes here, so no part has to resume its own work. See `spec/storage.md`, "Shortages".
 */
export class ShortageRestarter implements Restarter {
  readonly reopener: StoreReopener | null
  readonly #host: RestarterHost
  readonly #held: HeldCalls
  /** The failed node that is being replaced, or was last, and a description of why. */
  #replaced: { readonly node: Node, readonly reason: string } | null = null
  #restarting: Promise<void> = Promise.resolve()
  #pauseMs = PAUSE_MS.first
  readonly #watcher: RoomWatcher
  /** When the present shortage began. */
  #since = 0
  /** The number of `ready` listeners when the shortage began. */
  #readyListeners = 0
  /** The error of opening the store, kept until `prepare()` passes it to the node. */
  #openError: ReplicatorError | null = null

  constructor (host: RestarterHost) {
    const { db, autopilot } = host
    this.#host = host
    this.#held = new HeldCalls(host.env, host.settings)
    this.#watcher = new RoomWatcher(host.env, () => host.directory()?.room)
    // An invalid `db` is rejected later, by the interception.
    const isWholeLevelDb = db instanceof AbstractLevel && privateApi(db).parent == null && isLevelDb(db)
    this.reopener = autopilot?.reopener ?? (isWholeLevelDb ? new StoreReopener(db, () => host.interception()) : null)
  }

  async openStore (open: () => Promise<void>): Promise<boolean> {
    try {
      return await (this.#host.autopilot?.openStore(open) ?? open().then(() => true))
    } catch (error) {
      if (!isFullDisk(error) || !this.#canReopen) throw error
      this.#openError = storeError('The database could not be opened', error)
      return false
    }
  }

  prepare (): Promise<void> | undefined {
    const error = this.#openError
    this.#openError = null
    return error === null ? this.#host.autopilot?.prepare() : Promise.reject(error)
  }

  restart (run: RestartableRun, error: ReplicatorError): ReplicatorError | null {
    const { autopilot, env } = this.#host
    if (error.code !== codes.storeFailed || !isTransient(error)) return autopilot?.restart(run, error) ?? null
    const isFull = isFullDisk(error)
    if (isFull) {
      const makingRoom = autopilot?.restart(run, error, () => this.#watcher.hasRoom()) ?? null
      this.#watcher.onFull(makingRoom !== null)
      if (makingRoom !== null) return makingRoom
    }
    if (this.#needsReopening && !this.#canReopen) return null
    const { node } = run
    const cause = rootCause(error)
    const reason = isFull
      ? `the disk is full, and this node restarts when there is room (${cause.message})` +
        (autopilot?.fullDiskAdvice ?? '')
      : `this node restarts when a shortage of system resources has passed (${cause.message})`
    // A start that fails again belongs to the same shortage.
    if (this.#replaced === null || node.core !== null) {
      this.#pauseMs = PAUSE_MS.first
      this.#since = env.now()
      this.#readyListeners = this.#host.readyListeners()
      const advice = isFull ? 'Free some space' : 'If this recurs, see ulimit -n'
      this.#host.warn(`${reason}. Nothing is lost. ${advice}`, { event: isFull ? 'disk-full' : 'shortage' })
    }
    this.#replaced = { node, reason }
    autopilot?.remember(node)
    const report = isFull ? this.#reportLater(run, error) : null
    this.#restarting = this.#restart(run, node, error)
      .catch(async (cause: unknown) => {
        await run.network.close()
        this.#replaced = null
        node.failPermanently(cause instanceof ReplicatorError ? cause : storeError('The node could not restart', cause))
      })
      .finally(() => {
        report?.cancel()
        this.#held.check()
      })
    return new ReplicatorError(
      isFull ? codes.storeFailed : codes.unreachable, `Try again, or use another node: ${reason}`, { cause }
    )
  }

  hold (run: RestartableRun, isWrite: boolean): Promise<void> | undefined {
    if (this.#replaced?.node !== run.node) return this.#host.autopilot?.hold(run, isWrite)
    const { reason } = this.#replaced
    return this.#held.hold(run, isWrite, () => reason)
  }

  waitingFor (node: Node): string {
    return this.#replaced?.node === node ? this.#replaced.reason : this.#host.autopilot?.waitingFor(node) ?? ''
  }

  async release (): Promise<void> {
    await this.#restarting
    this.#replaced = this.#openError = null
    await this.#host.autopilot?.release()
  }

  /** Whether a write to the store has failed. LevelDB may then refuse all later ones until it is reopened. */
  get #needsReopening (): boolean {
    return writeStateOf(rootOf(privateApi(this.#host.db))).failure !== null
  }

  get #canReopen (): boolean { return this.reopener?.canReopen === true && this.#host.interception().store.flushes }

  /**
   * Marks the node as `'failed'` after a delay, until it is replaced. Callers cannot wait forever, and an operator may
   * free space only after seeing a failure.
   */
  #reportLater (run: RestartableRun, error: ReplicatorError): Timer {
    const { env, settings } = this.#host
    const { node } = run
    return env.setTimer(() => {
      if (run.stopping || run.node !== node || !node.isRestarting) return
      error.message += '. Left alone, it restarts by itself when there is room'
      node.failPermanently(error)
      this.#held.check()
    }, Math.max(0, this.#since + Math.min(REPORT_DELAY_MS, settings.writeTimeoutMs) - env.now()))
  }

  async #restart (run: RestartableRun, node: Node, error: ReplicatorError): Promise<void> {
    // The node begins to shut down only after reporting its failure.
    await nextTurnOf(this.#host.env)
    await node.ended()
    // Work in flight may have failed permanently, as in an fsync.
    const final = node.laterFailures.find(later => later.code !== codes.closed && !isTransient(later))
    if (final !== undefined) throw final
    if (this.#needsReopening && !this.#canReopen) throw error
    let isFull = [error, ...node.laterFailures].some(isFullDisk)
    if (isFull) await this.#deleteSpares(error)
    while (await this.#pause(run, node.isRestarting || this.#isAwaited || await this.#mayHaveMembers(node))) {
      this.#pauseMs = Math.min(isFull ? ROOM_POLL_MS : PAUSE_MS.max, 2 * this.#pauseMs)
      if (isFull && (!await this.#watcher.hasRoom() || run.stopping)) continue
      // Under a sublevel, a write of the program to the root may have failed meanwhile.
      if (this.#needsReopening && !this.#canReopen) throw error
      try {
        assertSpareDescriptors()
        this.#host.trust.suspend()
        if (this.#needsReopening || this.#host.interception().isDetached) await this.#reopen(run)
        if (await run.replaceNetwork() && !run.stopping) run.replaceNode(this.prepare())
        return
      } catch (cause) {
        if (!isTransient(cause)) throw cause
        isFull = isFullDisk(cause)
        if (isFull) this.#watcher.onFull()
      }
    }
  }

  /**
   * Waits before the next restart attempt, and resolves with false if the run stops. Without `keepsAlive`, the pause
   * ends early once `#isAwaited` holds, so that the next pause can keep the process alive.
   */
  async #pause (run: RestartableRun, keepsAlive: boolean): Promise<boolean> {
    let isOver = false
    const timer = this.#host.env.setTimer(() => {
      isOver = true
      run.changed.check()
    }, this.#pauseMs, keepsAlive)
    const checkSoon = (): void => { queueMicrotask(() => { run.changed.check() }) }
    const unwatch = keepsAlive ? null : this.#host.watchListeners(checkSoon)
    await run.changed.until(() => isOver || run.stopping || (!keepsAlive && this.#isAwaited)).finally(() => {
      timer.cancel()
      unwatch?.()
    })
    return !run.stopping
  }

  /**
   * Whether peers, clients or the program wait for the restart. A node that has reported its failure keeps the process
   * alive only in that case, or if its cluster has other members, so that a batch job can exit.
   */
  get #isAwaited (): boolean {
    const { settings, isNetworked, readyListeners } = this.#host
    if (isNetworked() || settings.peers.length + settings.discovery.length > 0) return true
    // A batch job may work inside a `ready` listener. Once it sets a failing exit code, only newer listeners count.
    return readyListeners() > (Number(process.exitCode ?? 0) === 0 ? 0 : this.#readyListeners)
  }

  async #mayHaveMembers (node: Node): Promise<boolean> {
    const view = node.core?.knownView
    if (view != null) return view.members.some(id => id !== node.id)
    // A failed read does not show that the node is alone.
    return await this.#host.directory()?.guard?.mayHavePeers().catch(() => true) ?? false
  }

  /**
   * Frees disk space by deleting the log's spare files. Another process may be using them, so this requires that this
   * one has LevelDB's lock, or had it when `error` occurred.
   */
  async #deleteSpares (error: ReplicatorError): Promise<void> {
    if (this.#host.interception().isDetached && 'syscall' in rootCause(error)) return
    await this.#host.directory()?.room?.deleteSpares().catch((cause: Error) => {
      this.#host.warn(`the spare files of the log could not be deleted: ${cause.message}`)
    })
  }

  async #reopen (run: RestartableRun): Promise<void> {
    const reopener = this.reopener as StoreReopener
    await reopener.close()
    const open = (): Promise<void> => run.lock().then(() => reopener.open())
    await (this.#host.autopilot?.openStore(open) ?? open())
  }
}

/** Throws if too few descriptors are free. Ignores other errors, as from a sandbox. */
function assertSpareDescriptors (): void {
  const opened: number[] = []
  try {
    while (opened.length < SPARE_DESCRIPTORS) opened.push(fs.openSync(devNull, 'r'))
  } catch (error) {
    if (isShortage(error)) throw error
  } finally {
    for (const fd of opened) fs.closeSync(fd)
  }
}

function isTransient (error: unknown): boolean { return isShortage(error) || isFullDisk(error) }

function rootCause (error: Error): Error {
  return error.cause instanceof Error ? rootCause(error.cause) : error
}
