import { randomBytes } from 'node:crypto'
import type { Environment } from '../base/env.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { abortable, onAbort, retry, sleep } from '../base/wait.ts'
import type { Folder } from './folder.ts'
import type { ArchiveFile, Unnamed } from './names.ts'
import { nameFile } from './names.ts'
import { seal } from './seal.ts'

/** The clock and the timers of an archive. */
export interface Clock {
  /** Milliseconds since 1970. */
  wall (): number
  /** Calls `fn` once. Returns how to prevent that. */
  setTimer (fn: () => void, delayMs: number): () => void
}

/** Its timers keep no process alive. */
export const realClock: Clock = {
  wall: () => Date.now(),
  setTimer (fn, delayMs) {
    const timer = setTimeout(fn, Math.min(delayMs, 2 ** 31 - 1)).unref()
    return () => { clearTimeout(timer) }
  }
}

const RETRY_MS = 1000
const RETRY_MS_MAX = 60_000
/** The time-out of the last try, when an archive ends. */
const LAST_TRY_MS = 10_000

/** Puts files into a folder, however long that takes. */
export class Keeper {
  readonly #folder: Folder
  readonly #key: Uint8Array | null
  readonly clock: Clock
  readonly timers: Pick<Environment, 'setTimer'>
  readonly #onError: (error: Error) => void
  /** Why the last try failed; null if it did not. */
  error: Error | null = null

  constructor (folder: Folder, key: Uint8Array | null, clock: Clock, onError: (error: Error) => void) {
    this.#folder = folder
    this.#key = key
    this.clock = clock
    this.timers = { setTimer: (fn, delayMs) => ({ cancel: clock.setTimer(fn, delayMs) }) }
    this.#onError = onError
  }

  /** Resolves when the file is there. After `signal` has aborted, it tries once. */
  async create (file: Unnamed, content: Uint8Array, signal: AbortSignal): Promise<ArchiveFile> {
    const named = nameFile(file)
    const bytes = await seal(named.name, content, this.#key)
    await this.ask(() => this.#folder.create(named.name, bytes), signal)
    return named
  }

  /** Calls `fn` until it does not reject, and `onFailure` each time that it does. */
  async insist<Result> (fn: () => Promise<Result>, signal: AbortSignal, onFailure = (): void => {}): Promise<Result> {
    let delayMs = RETRY_MS
    const when = (error: Error): boolean => {
      // Without an error, the folder has answered since the last one.
      delayMs = this.error === null ? RETRY_MS : Math.min(delayMs * 2, RETRY_MS_MAX)
      this.report(error)
      onFailure()
      return !signal.aborted
    }
    const result = await retry(fn, { when, pause: () => this.pause(delayMs, signal) })
    this.error = null
    return result
  }

  /** The same for what the folder has to answer. */
  async ask<Result> (fn: () => Promise<Result>, signal: AbortSignal): Promise<Result> {
    return await this.insist(() => this.inTime(fn(), signal), signal)
  }

  /** Reports each error once, not with every try. */
  report (error: Error & { code?: unknown }): void {
    if (['LEVEL_ABORTED', 'LEVEL_DATABASE_NOT_OPEN', codes.closed].includes(String(error.code))) return
    const isNew = this.error?.message !== error.message
    this.error = error
    if (!isNew) return
    try {
      this.#onError(error)
    } catch (thrown) {
      // It must not end the archive: it throws in a turn of its own.
      setImmediate(() => { throw thrown })
    }
  }

  /** Ends early when `signal` aborts. */
  async pause (delayMs: number, signal: AbortSignal): Promise<void> {
    await Promise.allSettled([sleep(this.timers, delayMs, signal)])
  }

  /** From when `signal` aborts, the folder has 10 s to answer. */
  async inTime<Result> (promise: Promise<Result>, signal: AbortSignal): Promise<Result> {
    const late = new AbortController()
    let cancel = (): void => {}
    const unlisten = onAbort(signal, () => { cancel = this.clock.setTimer(() => { late.abort() }, LAST_TRY_MS) })
    try {
      return await abortable(promise, late.signal)
    } catch (error) {
      if (!late.signal.aborted) throw error
      throw new ReplicatorError(codes.timeout, `The folder ${this.#folder.toString()} did not answer within 10 s`)
    } finally {
      unlisten()
      cancel()
    }
  }
}

export function randomId (): string {
  return randomBytes(8).toString('hex')
}
