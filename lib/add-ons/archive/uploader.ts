import { randomBytes } from 'node:crypto'
import type { Environment } from '../../base/env.ts'
import { ErrorReporter } from '../../base/error-reporter.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { abortable, backgroundTimers, retry, sleep, withSignal } from '../../base/wait.ts'
import type { Folder } from '../folders/folder.ts'
import type { ArchiveFile, Unnamed } from './names.ts'
import { nameFile } from './names.ts'
import { seal } from '../folders/seal.ts'

const RETRY_MS = 1000
const RETRY_MS_MAX = 60_000
/** After this many consecutive failures, the writer resigns, and a closing archive gives up. */
export const ATTEMPTS = 3
/** The timeout of each operation while the archive closes. */
const LAST_TRY_MS = 10_000

/** Uploads files with retries, and counts failures. In all methods, `ending` aborts when the archive starts closing. */
export class ArchiveUploader {
  readonly #folder: Folder
  readonly #key: Uint8Array | null
  readonly env: Environment
  readonly timers: Pick<Environment, 'setTimer'>
  readonly #errors: ErrorReporter
  /** Failed uploads, which may have left partial files. */
  readonly #unfinished: Array<{ readonly name: string, readonly bytes: Uint8Array }> = []
  /** The last error. `failures` counts the errors since the last success. */
  error: Error | null = null
  failures = 0

  constructor (folder: Folder, key: Uint8Array | null, env: Environment, onError: (error: Error) => void) {
    this.#folder = folder
    this.#key = key
    this.env = env
    this.timers = backgroundTimers(env)
    this.#errors = new ErrorReporter(env, onError)
  }

  /** Resolves when the file is stored. If that fails `attempts` times, the next call finishes this file first. */
  async create (
    file: Unnamed, content: Uint8Array, ending: AbortSignal, attempts = ATTEMPTS, format = 1
  ): Promise<ArchiveFile> {
    const named = nameFile(file)
    const store = async (next: { name: string, bytes: Uint8Array }): Promise<void> => {
      let failures = 0
      const when = (error: Error): boolean => ++failures < attempts && !ending.aborted && this.report(error)
      const attempt = (): Promise<void> => this.withTimeout(this.#folder.create(next.name, next.bytes), ending)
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

  /** Counts a failure, and calls `onError` unless it is a repetition. Returns true, to retry. */
  report (error: Error): true {
    this.error = error
    this.failures++
    this.#errors.report(error)
    return true
  }

  /** Reports a problem to `onError` without counting it as an upload failure. */
  notify (error: Error): void { this.#errors.report(error) }

  clearError (): void {
    this.error = null
    this.#errors.clearAll()
  }

  /** Backs off before the next attempt, unless the archive is ending. */
  async pause (ending: AbortSignal): Promise<void> {
    await Promise.allSettled([sleep(this.timers, Math.min(RETRY_MS_MAX, RETRY_MS * 2 ** (this.failures - 1)), ending)])
  }

  /** Once the archive is ending, `promise` has 10 s to settle. */
  async withTimeout<Result> (promise: Promise<Result>, ending: AbortSignal, who?: string): Promise<Result> {
    const error = (): Error =>
      new ReplicatorError(codes.timeout, `${who ?? `The folder ${this.#folder.toString()}`} did not answer within 10 s`)
    const timeout = { env: this.timers, ms: LAST_TRY_MS, after: ending, error }
    return await withSignal([], late => abortable(promise, late), timeout)
  }
}

export function randomId (): string {
  return randomBytes(8).toString('hex')
}
