import type { Core } from '../core/core.ts'
import type { Input } from '../core/model/effects.ts'
import type { PositionWaits } from '../base/wait.ts'

interface LearnerReadsHost {
  readonly core: Core | null
  input (input: Input): void
}

/**
 * Numbers the reads that wait, and wakes them on a learner: once it has applied what a live member had in its log after
 * their calls. The store then has all that they must see.
 */
export class LearnerReads<Read extends { readonly number: number }> {
  readonly #host: LearnerReadsHost
  readonly #queue: PositionWaits<Read>
  /** The number of the last read, of the last that the core was told of, and of the last that it has confirmed. */
  #lastCalled = 0
  #lastRequested = 0
  #lastConfirmed = 0

  constructor (host: LearnerReadsHost, queue: PositionWaits<Read>) {
    this.#host = host
    this.#queue = queue
  }

  nextNumber (): number { return ++this.#lastCalled }

  /** Returns a function that tells whether a learner is still getting the answer for a read that waits now. */
  watchWaiting (): () => boolean {
    const called = this.#lastCalled
    return () => {
      const { core } = this.#host
      return core?.isLearner === true && !core.isDamaged && this.#queue.size > 0 && this.#lastConfirmed < called
    }
  }

  /** Wakes the reads that are confirmed. Returns true if that has discarded the positions of the others. */
  wake (): boolean {
    const confirmed = this.#host.core?.confirmedRead ?? 0
    if (confirmed <= this.#lastConfirmed) return false
    this.#lastConfirmed = confirmed
    this.#queue.reposition(({ number }) => number <= confirmed ? 0 : Infinity)
    this.#queue.advance(0)
    return true
  }

  /** Tells the core of a learner about the reads that were called since. */
  requestReadIndex (): void {
    if (this.#host.core?.isLearner !== true || this.#lastRequested === this.#lastCalled) return
    this.#lastRequested = this.#lastCalled
    this.#host.input({ type: 'read', number: this.#lastCalled })
  }
}
