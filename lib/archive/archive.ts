import { asyncDispose } from '../base/async-dispose.ts'
import { environmentOf } from '../base/env.ts'
import { codes, isReadTimeout, ReplicatorError } from '../base/errors.ts'
import { assertOptions } from '../base/read-flags.ts'
import { abortable, Conditions, onAbort, retry } from '../base/wait.ts'
import { assertName } from '../lock/name.ts'
import type { ArchiveOptions, ArchiveStats } from './archive-options.ts'
import { putCheckpoint } from './checkpoint.ts'
import type { Folder } from './folder.ts'
import { folderOf } from './folder.ts'
import { Keeper, realClock } from './keeper.ts'
import { pruneBeside } from './prune.ts'
import { Reader } from './reader.ts'
import type { Replicated } from './replicated.ts'
import { Rounds } from './rounds.ts'
import { readKey } from './seal.ts'

/** How long `close()` waits for a node that is still starting. */
const START_MS = 2000
/** How often a checkpoint looks for the first snapshot. */
const SNAPSHOT_LOOK_MS = 20

/** Keeps copying the writes of a database into a folder. This is its life cycle: `Rounds` does the work. */
export class Archive {
  readonly #replicator: Replicated
  readonly #folder: Folder
  readonly #keeper: Keeper
  readonly #rounds: Rounds
  readonly #closing = new AbortController()
  /** Resolves, once the archive has ended for good, with why it lacks writes; null if it does not. */
  readonly #done: Promise<Error | null>
  /** Checked while the database is closed, for a sign that it may be open again. */
  readonly #stirred: Conditions
  #stirs = 0

  constructor (replicator: Replicated, folder: Folder | string, options: ArchiveOptions = {}, clock = realClock) {
    assertOptions(options, new Set(['key', 'delayMs', 'stateEveryMs', 'keepMs', 'onError']))
    const { key, delayMs = 10_000, stateEveryMs = 86_400_000, keepMs, onError = warn } = options
    for (const [name, ms] of Object.entries({ delayMs, stateEveryMs, keepMs: keepMs ?? 1 })) {
      if (typeof ms !== 'number' || !(ms >= 1)) {
        throw new RangeError(`The option '${name}' must be a number of milliseconds, at least 1`)
      }
    }
    if (typeof onError !== 'function') throw new TypeError("The option 'onError' must be a function")
    if (typeof replicator?.log !== 'function') {
      throw new TypeError("The first argument 'replicator' must be what Replicator(db) returns")
    }
    this.#replicator = replicator
    this.#folder = folderOf(folder)
    if (this.#folder.toString() === '[object Object]') {
      throw new TypeError("The argument 'folder' must have a toString() that names it, the same on all nodes")
    }
    const secret = readKey(key)
    this.#keeper = new Keeper(this.#folder, secret, clock, onError)
    this.#stirred = new Conditions(this.#keeper.timers)
    this.#rounds = new Rounds(replicator, this.#folder, new Reader(this.#folder, secret), this.#keeper, {
      delayMs,
      stateEveryMs,
      prune: async history => keepMs === undefined || await pruneBeside(history, this.#folder, { keepMs, key })
    })
    this.#done = this.#run()
  }

  stats (): ArchiveStats {
    return { folder: this.#folder.toString(), ...this.#rounds.stats(), error: this.#keeper.error?.message ?? null }
  }

  /**
   * Names this moment, on all nodes, for `restore()`. Resolves when that is written in the database: the folder gets it
   * like any write. No moment before the first snapshot can be restored, so it waits for that, unless the folder fails.
   */
  async checkpoint (name: string): Promise<void> {
    assertName(name, 'first')
    if (!this.#rounds.hasSnapshot && !this.#closing.signal.aborted) await this.#awaitSnapshot()
    await putCheckpoint(this.#replicator, name)
  }

  /** A failure ends the wait: it goes to `onError`, and a write must not hang on a folder. */
  async #awaitSnapshot (): Promise<void> {
    await this.#replicator.sync()
    const isOver = (): boolean =>
      this.#rounds.hasSnapshot || this.#keeper.error !== null || this.#closing.signal.aborted
    while (!await this.#keepAlive(this.#stirred.until(isOver, { timeoutMs: SNAPSHOT_LOOK_MS })) && !isOver()) {
      await this.#replicator.sync()
    }
  }

  /** Resolves when all earlier writes of this node can be restored. Waits for as long as the folder fails. */
  async flush (): Promise<void> {
    if (this.#closing.signal.aborted) throw closedError()
    const flushed = this.#rounds.flush()
    this.#stir()
    await this.#keepAlive(flushed)
  }

  /** Stores the last writes, and ends the archive. Rejects with LEVEL_ARCHIVE_BEHIND if they may not be restorable. */
  async close (): Promise<void> {
    this.#rounds.onClose()
    this.#closing.abort()
    this.#stir()
    const failure = await this.#keepAlive(this.#done)
    if (failure !== null) throw failure
  }

  async [asyncDispose] (): Promise<void> {
    await this.close()
  }

  /** The timers of an archive keep no process alive, but a caller that waits does. */
  async #keepAlive<Result> (promise: Promise<Result>): Promise<Result> {
    const timer = environmentOf(this.#replicator).setTimer(() => {}, Number.MAX_SAFE_INTEGER)
    return await promise.finally(() => { timer.cancel() })
  }

  readonly #stir = (): void => {
    this.#stirs++
    this.#stirred.check()
  }

  /** One task for each time that the database is open. */
  async #run (): Promise<Error | null> {
    const replicator = this.#replicator
    // A user's wrapper of a replicator may lack task(). A shutdown then does not wait for the archive.
    const serve = (shutdown = new AbortController().signal): Promise<Error | null> => this.#serve(shutdown)
    let failure: Error | null | undefined
    for (;;) {
      const isLast = this.#closing.signal.aborted
      const stirs = this.#stirs
      let reason: unknown
      try {
        failure = await (replicator.task?.(serve, { readOnly: true }) ?? serve())
        if (this.#closing.signal.aborted) break
      } catch (error) {
        reason = (error as { reason?: unknown }).reason
        // The node was refused a task: only if it has ended with one is it known what the folder has.
        if (failure === undefined) failure = this.#fail(error as Error)
      }
      this.#rounds.refuse(closedError(failure ?? undefined))
      if (isLast || reason === 'replicator') break
      for (const event of ['ready', 'change'] as const) replicator.on(event, this.#stir)
      await this.#stirred.until(() => this.#stirs > stirs)
      for (const event of ['ready', 'change'] as const) replicator.off(event, this.#stir)
    }
    this.#closing.abort()
    this.#rounds.refuse(closedError(failure ?? undefined))
    return failure
  }

  /** Resolves when the node shuts down or fails, or the archive is closed: with why it lacks writes, or null. */
  async #serve (shutdown: AbortSignal): Promise<Error | null> {
    const ending = new AbortController()
    const unlisten = [shutdown, this.#closing.signal].map(signal => onAbort(signal, () => { ending.abort() }))
    try {
      // A node that has never had data has nothing to lose.
      if (await this.#start(shutdown) || this.#replicator.stats().applied > 0) await this.#rounds.run(ending.signal)
      return null
    } catch (error) {
      return this.#fail(error as Error)
    } finally {
      for (const each of unlisten) each()
    }
  }

  /** Resolves with true when the node has caught up with its cluster, with false if the archive ends before. */
  async #start (shutdown: AbortSignal): Promise<boolean> {
    const over = new AbortController()
    const ends = [onAbort(shutdown, () => { over.abort() })]
    ends.push(onAbort(this.#closing.signal, () => {
      ends.push(this.#keeper.clock.setTimer(() => { over.abort() }, START_MS))
    }))
    const catchUp = async (): Promise<void> => {
      await this.#replicator.ready()
      await this.#replicator.sync()
    }
    try {
      await abortable(retry(catchUp, { when: isReadTimeout, signal: over.signal }), over.signal)
      return true
    } catch (error) {
      if (!over.signal.aborted) throw error
      return false
    } finally {
      for (const end of ends) end()
    }
  }

  #fail (cause: Error): Error {
    const message = `The archive ${this.#folder.toString()} has stopped, and may lack the last writes: ${cause.message}`
    const error = new ReplicatorError(codes.archiveBehind, message, { cause })
    this.#keeper.report(error)
    return error
  }
}

function warn (error: Error & { code?: unknown }): void {
  process.emitWarning(error.code === codes.archiveBehind ? error.message : `The archive waits: ${error.message}`)
}

function closedError (cause?: unknown): Error {
  return new ReplicatorError(codes.closed, 'The archive was closed, or the database', { cause })
}
