import { codes } from '../../base/errors.ts'
import { onAbort } from '../../base/wait.ts'
import { requireKernel } from '../../replicator/kernel/kernel.ts'
import type { Lock } from '../lock/index.ts'
import { acquire } from '../lock/index.ts'
import type { Replicated } from './replicated.ts'

/**
 * Elects the archiving node through a lock. This only avoids duplicate work: files may overlap, so correctness does not
 * depend on it. All versions must use the same lock name.
 */
export class WriterElection {
  readonly #replicator: Replicated
  readonly #name: string
  readonly #onChange: (error?: Error) => void
  /** The held lock, or an AbortController while the request is pending. */
  #lock: Lock | AbortController | 'unsupported' | null = null
  /** Whether the lock was requested below protocol level 3, which stores its ticket among the user's keys. */
  #isLegacyLock = false
  /** The epoch of the last lock request. */
  #requestEpoch: number | undefined

  constructor (replicator: Replicated, folder: string, onChange: (error?: Error) => void) {
    this.#replicator = replicator
    this.#name = `archive ${folder}`
    this.#onChange = onChange
  }

  /**
   * Returns whether this node is elected, requesting the lock if necessary. Always true for a single member, or without
   * lock support.
   */
  claim (): boolean {
    if (this.#isLegacyLock && this.#isHidden) this.resign()
    const { epoch, members } = this.#replicator.stats()
    // Lock support depends on the view, so retry in each new epoch.
    if (this.#lock === 'unsupported' && epoch !== this.#requestEpoch) this.#lock = null
    if (this.#lock === 'unsupported' || members.length < 2) return true
    if (this.#lock === null) this.#requestLock()
    return !(this.#lock instanceof AbortController)
  }

  /** Releases the lock, or cancels the pending request. */
  resign (): void {
    const lock = this.#lock
    this.#lock = null
    this.#isLegacyLock = false
    if (lock instanceof AbortController) lock.abort()
    else if (lock !== null && lock !== 'unsupported') release(lock)
  }

  get #isHidden (): boolean { return requireKernel(this.#replicator).hidden.exists }

  #requestLock (): void {
    this.#isLegacyLock = !this.#isHidden
    this.#requestEpoch = this.#replicator.stats().epoch
    const asking = this.#lock = new AbortController()
    acquire(this.#replicator, this.#name, { signal: asking.signal, queue: true }).then(lock => {
      if (this.#lock !== asking) return release(lock)
      this.#lock = lock
      onAbort(lock.signal, () => { if (this.#lock === lock) this.#lock = null })
      this.#onChange()
    }, (error: Error & { code?: unknown }) => {
      if (this.#lock !== asking) return
      this.#lock = error.code === codes.notSupported ? 'unsupported' : null
      if (error.code !== codes.closed) this.#onChange(this.#lock === null ? error : undefined)
    })
  }
}

/** Ignores errors, because the lock retries a failed release by itself. */
function release (lock: Lock): void {
  void Promise.allSettled([lock.release()])
}
