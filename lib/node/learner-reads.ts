import type { Core } from '../core/core.ts'
import type { Input } from '../core/model/effects.ts'
import type { PositionWaits } from '../base/wait.ts'

interface LearnerReadsHost {
  readonly core: Core | null
  input (input: Input): void
}

/**
 * Gives each waiting read a sequence number. On a learner, wakes a read once its *read index* is applied. That is where
 * a live member's log ended at some time after the read was called, so it covers all that the read must see.
 */
export class LearnerReads<Read extends { readonly number: number }> {
  readonly #host: LearnerReadsHost
  readonly #queue: PositionWaits<Read>
  /**
   * The number of the latest read. The next two fields are the latest numbers passed to the core, and confirmed by it.
   */
  #lastCalled = 0
  #lastRequested = 0
  #lastConfirmed = 0

  constructor (host: LearnerReadsHost, queue: PositionWaits<Read>) {
    this.#host = host
    this.#queue = queue
  }

  nextNumber (): number { return ++this.#lastCalled }

  /** Returns a predicate: whether this learner still awaits the read index of a read called before now. */
  watchWaiting (): () => boolean {
    const called = this.#lastCalled
    return () => {
      const { core } = this.#host
      return core?.isLearner === true && !core.isDamaged && this.#queue.size > 0 && this.#lastConfirmed < called
    }
  }

  /** Wakes newly confirmed reads. If it returns true, the remaining reads' positions must be recomputed. */
  wake (): boolean {
    const confirmed = this.#host.core?.confirmedRead ?? 0
    if (confirmed <= this.#lastConfirmed) return false
    this.#lastConfirmed = confirmed
    this.#queue.reposition(({ number }) => number <= confirmed ? 0 : Infinity)
    this.#queue.advance(0)
    return true
  }

  requestReadIndex (): void {
    if (this.#host.core?.isLearner !== true || this.#lastRequested === this.#lastCalled) return
    this.#lastRequested = this.#lastCalled
    this.#host.input({ type: 'read', number: this.#lastCalled })
  }
}
