import { abortError } from '../../base/abort-error.ts'
import { onAbort } from '../../base/wait.ts'

interface EnqueueBatch {
  readonly done: Promise<void>
  /** Whether the batch has several callers. */
  readonly isShared: boolean
}

interface WaitingCaller<Caller> {
  readonly caller: Caller
  readonly begin: (batch: EnqueueBatch) => void
}

/**
 * Batches one node's callers for the same lock, so that they join its queue in one transaction, in call order. Separate
 * transactions would all conflict.
 */
export class EnqueueBatcher<Caller extends { readonly signal: AbortSignal | undefined }> {
  readonly #enqueue: (callers: readonly Caller[]) => Promise<void>
  readonly #groupMax: number
  readonly #onIdle: () => void
  readonly #waiting = new Set<WaitingCaller<Caller>>()
  #isBusy = false

  /** `enqueue` receives one batch at a time. `onIdle` is called when none is left. */
  constructor (enqueue: (callers: readonly Caller[]) => Promise<void>, groupMax: number, onIdle: () => void) {
    this.#enqueue = enqueue
    this.#groupMax = groupMax
    this.#onIdle = onIdle
  }

  /** Resolves when the caller's batch starts. Until then, the caller's signal aborts the wait. */
  join (caller: Caller): Promise<EnqueueBatch> {
    return new Promise((resolve, reject) => {
      const { signal } = caller
      const begin = (batch: EnqueueBatch): void => {
        unlisten?.()
        resolve(batch)
      }
      const arrival = { caller, begin }
      this.#waiting.add(arrival)
      const unlisten = signal && onAbort(signal, () => {
        this.#waiting.delete(arrival)
        reject(abortError('The wait was aborted by its signal', signal.reason))
      })
      if (!this.#isBusy) this.#next()
    })
  }

  #next (): void {
    const group: Array<WaitingCaller<Caller>> = []
    for (const arrival of this.#waiting) {
      this.#waiting.delete(arrival)
      if (group.push(arrival) >= this.#groupMax) break
    }
    this.#isBusy = group.length > 0
    if (!this.#isBusy) return this.#onIdle()
    const done = this.#enqueue(group.map(({ caller }) => caller))
    for (const { begin } of group) begin({ done, isShared: group.length > 1 })
    void Promise.allSettled([done]).then(() => { this.#next() })
  }
}
