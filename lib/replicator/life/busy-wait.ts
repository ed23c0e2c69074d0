// In a browser, `lib/browser/busy-wait.ts` takes the place of this file.
import type { AnyLevel } from '../../base/any-level.ts'
import type { Environment } from '../../base/env.ts'
import { secondsOf } from '../../base/errors.ts'
import { sleep } from '../../base/wait.ts'
import type { Settings } from '../../config/options.ts'
import type { Directory } from '../../store/files.ts'
import type { Destroyer } from '../../store/leveldb/lock.ts'
import { isLocked, lockFileOf, restoreInfoLog } from '../../store/leveldb/lock.ts'

const RETRY_MS = 100

type CodedError = Error & { code?: unknown }

export interface BusyWaitHost {
  readonly db: AnyLevel
  readonly env: Environment
  readonly settings: Pick<Settings, 'busyTimeoutMs' | 'awaitsDirectory' | 'awaitsPort'>
  directory (): Directory | null
  isOpening (): boolean
  hasAddedPeers (): boolean
  log (text: string): void
}

/** Waits for the directory and the port that another process still has, as when a process manager reloads a program. */
export class BusyWait {
  /** A human-readable reason while waiting for the directory; otherwise empty. */
  waitingFor = ''
  readonly #host: BusyWaitHost
  #wasLocked = false
  #listens = false

  constructor (host: BusyWaitHost) {
    this.#host = host
  }

  /**
   * Calls `open`, and retries while another process holds the store's lock, until the timeout or `isCancelled`. Only a
   * long-running service retries, because a batch job may rely on the lock to reject a second instance.
   */
  async open<Result> (open: () => Promise<Result>, isCancelled: () => boolean): Promise<Result> {
    let refusal: Error | null = null
    const attempt = async (): Promise<Result> => {
      if (refusal !== null && await this.#isStillLocked(refusal)) throw refusal
      return await open().catch(async (error: unknown) => {
        if (isLockedByOther(error)) await this.#restoreLog(refusal = error)
        throw error
      })
    }
    const isBusy = async (error: CodedError): Promise<boolean> => {
      if (!isLockedByOther(error) || (this.waitingFor === '' && !await this.#isService())) return false
      this.#wasLocked = true
      this.waitingFor = 'another process has the database open'
      return true
    }
    try {
      const result = await this.#retry(attempt, isBusy, isCancelled, 'the database')
      // A process that started meanwhile has deleted this one's claim on the directory.
      if (this.waitingFor !== '' && !isCancelled()) {
        await this.#host.directory()?.release()
        await this.#host.directory()?.take()
      }
      return result
    } finally {
      this.waitingFor = ''
    }
  }

  /**
   * Calls `listen`, and retries while the port is busy. By default it retries only if another process has held the
   * directory, or may still hold it; otherwise the port belongs to an unrelated program.
   */
  listen<Result> (listen: () => Promise<Result>, isCancelled: () => boolean): Promise<Result> {
    const { settings, directory, isOpening } = this.#host
    this.#listens = true
    const isBusy = (error: { code?: unknown }): boolean =>
      error.code === 'EADDRINUSE' && (settings.awaitsPort || this.#wasLocked || (isOpening() && directory() !== null))
    return this.#retry(listen, isBusy, isCancelled, settings.awaitsPort ? 'the port' : null)
  }

  /**
   * Whether the program seems to be a long-running service rather than a batch job. For a member that never dials, only
   * its directory may show that.
   */
  async #isService (): Promise<boolean> {
    const { settings, directory, hasAddedPeers } = this.#host
    return settings.awaitsDirectory || this.#listens || hasAddedPeers() ||
      (await import('node:cluster')).default.isWorker ||
      await directory()?.guard?.mayHavePeers() === true
  }

  /**
   * Whether another process still holds LevelDB's lock. Returns false if that cannot be checked (the check needs a
   * temporary directory), so that the caller simply tries to open the database.
   */
  async #isStillLocked (refusal: Error): Promise<boolean> {
    const lockFile = lockFileOf(refusal)
    return lockFile !== null && await isLocked(lockFile, this.#host.db.constructor as Destroyer).catch(() => false)
  }

  async #restoreLog (refusal: Error): Promise<void> {
    const lockFile = lockFileOf(refusal)
    if (lockFile === null) return
    await restoreInfoLog(lockFile).catch((error: Error) => {
      this.#host.log(`LevelDB's LOG of the other process stays in LOG.old: ${error.message}`)
    })
  }

  /**
   * Retries `attempt` while its error satisfies `isBusy`, for up to `busyTimeoutMs`. Logs that it waits for `what`,
   * unless that is null.
   */
  async #retry<Result> (
    attempt: () => Promise<Result>,
    isBusy: (error: CodedError) => boolean | Promise<boolean>,
    isCancelled: () => boolean,
    what: string | null
  ): Promise<Result> {
    const { env, settings: { busyTimeoutMs } } = this.#host
    const deadline = env.now() + busyTimeoutMs
    for (let isFirst = true; ; isFirst = false) {
      try {
        return await attempt()
      } catch (error) {
        if (!(error instanceof Error) || env.now() >= deadline || !await isBusy(error)) throw error
        if (isFirst && what !== null) {
          this.#host.log(`Another process has ${what}: waiting for up to ${secondsOf(busyTimeoutMs)} (busyTimeoutMs)`)
        }
        await sleep(env, Math.min(RETRY_MS, busyTimeoutMs))
        if (isCancelled()) throw error
      }
    }
  }
}

/** Whether another process holds LevelDB's lock. If this process holds it, waiting would not help. */
function isLockedByOther (error: unknown): error is CodedError {
  return error instanceof Error && (error as CodedError).code === 'LEVEL_LOCKED' &&
    !error.message.includes('already held by process')
}
