import type { Replicator, ReplicatorStats } from '../../../index.ts'
import type { Environment } from '../../base/env.ts'
import { realEnvironment } from '../../base/env.ts'
import { codes, ReplicatorError, secondsOf } from '../../base/errors.ts'
import { kernelOf } from '../../replicator/kernel/kernel.ts'

/** The default of `failFastAfterMs` for rate limits, and the lowest default for the other stores. */
export const FAIL_FAST_AFTER_MS = 2000

/** In an outage, a read waits this long at most for a write of its key that cannot be decided. */
const OUTAGE_READ_MS = 1000

/**
 * Keeps the requests of an application from waiting for a node that is known to be away. An *outage* is a status of
 * `notready` that has lasted `failFastAfterMs`. A failover is none, because a member stays `ready` during it.
 */
export class Availability {
  readonly #replicator: Replicator<any>
  readonly #failFastAfterMs: number
  readonly #env: Environment
  readonly #readsLocally: boolean

  /** Without `failFastAfterMs`, a restart that a write would wait out is no outage. `timeoutMs`: the store's own. */
  constructor (replicator: Replicator<any>, failFastAfterMs: number | undefined, timeoutMs = 0) {
    const kernel = kernelOf(replicator)
    this.#replicator = replicator
    this.#failFastAfterMs = failFastAfterMs ??
      Math.max(FAIL_FAST_AFTER_MS, timeoutMs, kernel?.settings.writeTimeoutMs ?? Infinity)
    this.#env = kernel?.env ?? realEnvironment
    this.#readsLocally = kernel?.settings.reads === 'local'
  }

  /** Throws in an outage. Call it before a write, or before anything else that needs other nodes. */
  assertReady (): void {
    const outage = this.#outage()
    if (outage !== null) throw this.#errorOf(outage)
  }

  /**
   * `assertReady()` for a call that learns only later whether it writes. A call that began before the outage is not
   * refused: it may have waited until just before the node is ready again.
   */
  laterAssertReady (): () => void {
    return this.#outage() === null ? () => {} : () => { this.assertReady() }
  }

  /** Throws in an outage in which no transaction can begin: even one that only reads waits for undecided writes. */
  assertTransacts (): void {
    const outage = this.#outage()
    if (outage !== null && (!outage.readable || outage.end > outage.committed)) throw this.#errorOf(outage)
  }

  /** Throws in an outage in which the node cannot read, and returns whether there is one in which it can. */
  assertReadable (): boolean {
    const outage = this.#readsLocally ? null : this.#outage()
    if (outage?.readable === false) throw this.#errorOf(outage)
    return outage !== null
  }

  /** Runs a read outside a transaction. Whether its key has an undecided write shows only in that the read waits. */
  async read<Result> (read: () => Promise<Result>): Promise<Result> {
    if (!this.assertReadable()) return await read()
    return await new Promise((resolve, reject) => {
      const timer = this.#env.setTimer(() => { reject(this.#errorOf(this.#replicator.stats())) }, OUTAGE_READ_MS)
      read().finally(() => { timer.cancel() }).then(resolve, reject)
    })
  }

  #outage (): ReplicatorStats | null {
    if (this.#replicator.status !== 'notready') return null
    const stats = this.#replicator.stats()
    return this.#env.wall() - stats.statusSince >= this.#failFastAfterMs ? stats : null
  }

  #errorOf ({ statusSince, waitingFor }: ReplicatorStats): ReplicatorError {
    const message = `This node has not been ready for ${secondsOf(this.#env.wall() - statusSince)}: ${waitingFor}`
    return new ReplicatorError(codes.unreachable, message, { outcome: 'aborted' })
  }
}
