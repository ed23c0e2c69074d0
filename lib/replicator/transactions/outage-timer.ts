import type { Environment } from '../../base/env.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import { codes } from '../../base/errors.ts'
import { Conditions } from '../../base/wait.ts'
import type { Call } from './call.ts'

/**
 * Tracks for how long the cluster has left requests unanswered. A node stays ready for a while after an outage has
 * begun, and until it notices, only this tells a queue that has stalled from one that is long.
 */
export class OutageTimer {
  readonly #env: Environment
  readonly #pending = new Set<{ readonly deadline: number }>()
  readonly #changed: Conditions
  /** Since when an answer is missing; Infinity if none is. A request that has timed out still misses its answer. */
  #since = Infinity
  #answeredAt = -Infinity

  constructor (env: Environment) {
    this.#env = env
    this.#changed = new Conditions(env)
  }

  /** Returns `request`. It is answered if it resolves, or rejects with a conflict. */
  watch<Result> (request: Promise<Result>, deadline: number): Promise<Result> {
    const entry = { deadline }
    this.#pending.add(entry)
    this.#since = Math.min(this.#since, this.#env.now())
    const onEnd = (isAnswer: boolean, isLate: boolean): void => {
      this.#pending.delete(entry)
      if (isAnswer) this.#since = this.#answeredAt = this.#env.now()
      if (!isLate && this.#pending.size === 0) this.#since = Infinity
      this.#changed.check()
    }
    request.then(
      () => { onEnd(true, false) },
      ({ code }: ReplicatorError) => { onEnd(code === codes.conflict, code === codes.timeout) }
    )
    return request
  }

  /**
   * Whether an answer is missing, and none has come since the call was made, or in the second half of its time. An
   * answer with the time of the call counts as earlier: on a coarse clock, the call may have awaited it.
   */
  covers ({ calledAt, deadline, timeoutMs }: Call): boolean {
    return this.#since !== Infinity && (this.#answeredAt <= calledAt || this.#since < deadline - timeoutMs / 2)
  }

  /** Waits until `deadline` at most for an answer that ends the silence of this call, if a request is due by then. */
  async awaitAnswer (call: Call, deadline: number): Promise<void> {
    const isKnown = (): boolean => !this.covers(call) || [...this.#pending].every(each => each.deadline > deadline)
    if (!isKnown()) await this.#changed.until(isKnown, { timeoutMs: Math.max(0, deadline - this.#env.now()) })
  }
}
