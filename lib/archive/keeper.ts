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
/** After so many failures in a row, another node should write, and an archive that is ending gives up. */
export const ATTEMPTS = 3
/** The timeout of each step of an archive that is ending. */
const LAST_TRY_MS = 10_000

/** Stores files, and keeps count of what fails. In all methods, `ending` aborts when the archive begins to end. */
export class Keeper {
  readonly #folder: Folder
  readonly #key: Uint8Array | null
  readonly clock: Clock
  readonly timers: Pick<Environment, 'setTimer'>
  readonly #onError: (error: Error) => void
  /** Files that may be stored in part. */
  readonly #unfinished: Array<{ readonly name: string, readonly bytes: Uint8Array }> = []
  /** The last error, and how many came since the last success. */
  error: Error | null = null
  failures = 0

  constructor (folder: Folder, key: Uint8Array | null, clock: Clock, onError: (error: Error) => void) {
    this.#folder = folder
    this.#key = key
    this.clock = clock
    this.timers = { setTimer: (fn, delayMs) => ({ cancel: clock.setTimer(fn, delayMs) }) }
    this.#onError = onError
  }

  /** Resolves when the file is stored. If that fails `attempts` times, the next call finishes this file first. */
  async create (
    file: Unnamed, content: Uint8Array, ending: AbortSignal, attempts = ATTEMPTS, format = 1
  ): Promise<ArchiveFile> {
    const named = nameFile(file)
    const store = async (next: { name: string, bytes: Uint8Array }): Promise<void> => {
      let failures = 0
      const when = (error: Error): boolean => ++failures < attempts && !ending.aborted && this.report(error)
      const attempt = (): Promise<void> => this.inTime(this.#folder.create(next.name, next.bytes), ending)
      await retry(attempt, { when, pause: () => this.pause(ending) }).catch((error: unknown) => {
        this.#unfinished.push(next)
        throw error
      })
    }
    for (let next; (next = this.#unfinished.shift()) !== undefined;) await store(next)
    await store({ name: named.name, bytes: await seal(named.name, content, this.#key, format) })
    this.failures = 0
    return named
  }

  /** Counts a failure, and calls `onError` unless it is the same as the last. Returns true, to retry. */
  report (error: Error): true {
    const isNew = this.error?.message !== error.message
    this.error = error
    this.failures++
    try {
      if (isNew) this.#onError(error)
    } catch (thrown) {
      // It must not end the archive: it throws in a turn of its own.
      setImmediate(() => { throw thrown })
    }
    return true
  }

  /** Backs off before the next attempt, unless the archive is ending. */
  async pause (ending: AbortSignal): Promise<void> {
    await Promise.allSettled([sleep(this.timers, Math.min(RETRY_MS_MAX, RETRY_MS * 2 ** (this.failures - 1)), ending)])
  }

  /** Once the archive is ending, `promise` has 10 s to settle. */
  async inTime<Result> (promise: Promise<Result>, ending: AbortSignal, who?: string): Promise<Result> {
    const late = new AbortController()
    let cancel = (): void => {}
    const unlisten = onAbort(ending, () => { cancel = this.clock.setTimer(() => { late.abort() }, LAST_TRY_MS) })
    try {
      return await abortable(promise, late.signal)
    } catch (error) {
      if (!late.signal.aborted) throw error
      const subject = who ?? `The folder ${this.#folder.toString()}`
      throw new ReplicatorError(codes.timeout, `${subject} did not answer within 10 s`)
    } finally {
      unlisten()
      cancel()
    }
  }
}

export function randomId (): string {
  return randomBytes(8).toString('hex')
}
