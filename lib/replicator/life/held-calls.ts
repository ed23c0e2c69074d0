import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { Conditions } from '../../base/wait.ts'
import type { Settings } from '../../config/options.ts'
import type { RestartableRun } from './restarter.ts'

/** The callers that wait while a node is replaced by another. */
export class HeldCalls {
  readonly #waiting: Conditions
  readonly #settings: Settings

  constructor (env: Environment, settings: Settings) {
    this.#waiting = new Conditions(env)
    this.#settings = settings
  }

  /** Waits for the restart to end. Rejects on a timeout or a full queue, with the outcome 'aborted' for a write. */
  async hold (run: RestartableRun, isWrite: boolean, describeWait: () => string): Promise<void> {
    const { node } = run
    const { queueMax, writeTimeoutMs, readTimeoutMs } = this.#settings
    const details = isWrite ? { outcome: 'aborted' as const } : {}
    if (this.#waiting.size > queueMax) {
      throw new ReplicatorError(codes.queueFull, `${queueMax} calls wait while this node restarts`, details)
    }
    const isOver = (): boolean => run.node !== node || !node.isRestarting || run.stopping
    if (await this.#waiting.until(isOver, { timeoutMs: isWrite ? writeTimeoutMs : readTimeoutMs })) return
    throw new ReplicatorError(codes.timeout, `This node cannot answer now: ${describeWait()}`, details)
  }

  /** Wakes the held calls after a restart. */
  check (): void { this.#waiting.check() }
}
