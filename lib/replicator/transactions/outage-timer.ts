import type { Environment } from '../../base/env.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import { codes } from '../../base/errors.ts'
import { Conditions } from '../../base/wait.ts'
import type { Call } from './call.ts'

/**
 * Times how long the cluster has left requests unanswered. A node stays ready until it notices an outage. Until then,
 * only this timer shows whether calls wait because of contention or because the cluster is down.
 */
export class OutageTimer {
  readonly #env: Environment
  readonly #pending = new Set<{ readonly deadline: number }>()
  readonly #changed: Conditions
  /**
   * Since when requests have gone unanswered; Infinity if none is outstanding. A timed-out request counts as
   * outstanding.
   */
  #since = Infinity
  #answeredAt = -Infinity

  constructor (env: Environment) {
    this.#env = env
    this.#changed = new Conditions(env)
  }

  /** Tracks and returns `request`. Success or a conflict counts as an answer. */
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
   * Whether an outage explains the call's timeout: a request is unanswered, and no answer arrived since the call began,
   * or in the second half of its timeout. An answer at exactly `calledAt` counts as earlier, since on a coarse clock
   * the caller may have awaited it before calling.
   */
  covers ({ calledAt, deadline, timeoutMs }: Call): boolean {
    return this.#since !== Infinity && (this.#answeredAt <= calledAt || this.#since < deadline - timeoutMs / 2)
  }

  /**
   * If the call seems to be in an outage, waits until `deadline` for an answer that disproves it. Waits only while a
   * pending request must settle by then.
   */
  async awaitAnswer (call: Call, deadline: number): Promise<void> {
    const isKnown = (): boolean => !this.covers(call) || [...this.#pending].every(each => each.deadline > deadline)
    if (!isKnown()) await this.#changed.until(isKnown, { timeoutMs: Math.max(0, deadline - this.#env.now()) })
  }
}
