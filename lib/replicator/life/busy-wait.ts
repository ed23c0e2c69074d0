// In a browser, `lib/browser/busy-wait.ts` takes the place of this file.
import type { Environment } from '../../base/env.ts'
import { secondsOf } from '../../base/errors.ts'
import { sleep } from '../../base/wait.ts'
import type { Settings } from '../../config/options.ts'
import type { Directory } from '../../store/files.ts'

const RETRY_MS = 100

export interface BusyWaitHost {
  readonly env: Environment
  readonly settings: Pick<Settings, 'busyTimeoutMs' | 'awaitsPort'>
  directory (): Directory | null
  isOpening (): boolean
  log (text: string): void
}

/** Waits for the directory and the port that another process still has, as when a process manager reloads a program. */
export class BusyWait {
  /** For people; empty unless the directory is being waited for. */
  waitingFor = ''
  readonly #host: BusyWaitHost
  #wasLocked = false

  constructor (host: BusyWaitHost) {
    this.#host = host
  }

  /** Calls `open` again while another process has the lock of the store, until the timeout or `isCancelled`. */
  async open<Result> (open: () => Promise<Result>, isCancelled: () => boolean): Promise<Result> {
    const isLocked = (error: Error & { code?: unknown }): boolean => {
      // Waiting would not help a program that has opened one directory twice.
      if (error.code !== 'LEVEL_LOCKED' || error.message.includes('already held by process')) return false
      this.#wasLocked = true
      this.waitingFor = 'another process has the database open'
      return true
    }
    try {
      const result = await this.#retry(open, isLocked, isCancelled, 'the database')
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

  /** Unless the options ask for it, a port is awaited only with the directory: else it is another program's. */
  listen<Result> (listen: () => Promise<Result>, isCancelled: () => boolean): Promise<Result> {
    const { settings, directory, isOpening } = this.#host
    const isBusy = (error: { code?: unknown }): boolean =>
      error.code === 'EADDRINUSE' && (settings.awaitsPort || this.#wasLocked || (isOpening() && directory() !== null))
    return this.#retry(listen, isBusy, isCancelled, settings.awaitsPort ? 'the port' : null)
  }

  /** `what` is named in the log; null: nothing is logged. */
  async #retry<Result> (
    attempt: () => Promise<Result>,
    isBusy: (error: Error & { code?: unknown }) => boolean,
    isCancelled: () => boolean,
    what: string | null
  ): Promise<Result> {
    const { env, settings: { busyTimeoutMs } } = this.#host
    const deadline = env.now() + busyTimeoutMs
    for (let isFirst = true; ; isFirst = false) {
      try {
        return await attempt()
      } catch (error) {
        if (!(error instanceof Error) || env.now() >= deadline || !isBusy(error)) throw error
        if (isFirst && what !== null) {
          this.#host.log(`Another process has ${what}: waiting for up to ${secondsOf(busyTimeoutMs)} (busyTimeoutMs)`)
        }
        await sleep(env, Math.min(RETRY_MS, busyTimeoutMs))
        if (isCancelled()) throw error
      }
    }
  }
}
