import { codes } from '../../base/errors.ts'
import { onAbort } from '../../base/wait.ts'
import { requireKernel } from '../../replicator/kernel/kernel.ts'
import type { Lock } from '../lock/index.ts'
import { acquire } from '../lock/index.ts'
import type { Replicated } from './replicated.ts'

/**
 * Whether it is this node's turn to write. The lock only saves work: files may overlap, so nothing rests on it. Nodes
 * of all versions must agree on its name.
 */
export class WriterElection {
  readonly #replicator: Replicated
  readonly #name: string
  readonly #onChange: (error?: Error) => void
  /** Asked for while it is a controller. */
  #lock: Lock | AbortController | 'unsupported' | null = null
  /** It was asked for below level 3, so its place is among the user's keys. */
  #isLegacyLock = false
  /** The epoch in which it was last asked for. */
  #requestEpoch: number | undefined

  constructor (replicator: Replicated, folder: string, onChange: (error?: Error) => void) {
    this.#replicator = replicator
    this.#name = `archive ${folder}`
    this.#onChange = onChange
  }

  /** Joins the line for the lock, unless it is there. A node without other members, or without locks, needs none. */
  claim (): boolean {
    if (this.#isLegacyLock && this.#isHidden) this.resign()
    const { epoch, members } = this.#replicator.stats()
    // Whether the cluster has locks depends on its view.
    if (this.#lock === 'unsupported' && epoch !== this.#requestEpoch) this.#lock = null
    if (this.#lock === 'unsupported' || members.length < 2) return true
    if (this.#lock === null) this.#requestLock()
    return !(this.#lock instanceof AbortController)
  }

  /** Gives up the lock, or the place in its line. */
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

/** If this fails, the lock goes on trying by itself. */
function release (lock: Lock): void {
  void Promise.allSettled([lock.release()])
}
