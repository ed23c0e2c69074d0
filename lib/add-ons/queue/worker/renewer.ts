import type { Environment } from '../../../base/env.ts'
import type { Conditions } from '../../../base/wait.ts'
import { sleep } from '../../../base/wait.ts'
import type { Claims } from './claims.ts'
import { RENEWALS_PER_LEASE } from '../leases.ts'

interface RenewerHost {
  readonly env: Environment
  readonly claims: Claims
  readonly leaseMs: number
  /** The worker's condition variable, on which the renewer waits for `claims.hasLease`. */
  readonly changed: Conditions
  isBusy (): boolean
  isUploading (): boolean
  onRenewed (): void
  onReleaseDue (): void
}

/** Renews a worker's lease. The lease briefly outlasts the last job, so that sporadic jobs do not each rewrite it. */
export class LeaseRenewer {
  /** Whether the worker has been idle for a renewal interval, and so should delete its lease. */
  isReleaseDue = false
  readonly #host: RenewerHost
  /** Whether no job was claimed during this renewal interval. */
  #isIdle = false
  /** When the last successful renewal began, or when a claim created the lease, by the monotonic clock. */
  #renewedAt = -Infinity

  constructor (host: RenewerHost) {
    this.#host = host
  }

  onClaimed (): void {
    this.#isIdle = this.isReleaseDue = false
  }

  /** Renews until `signal` aborts or a renewal fails, then rejects. The next call renews a held lease immediately. */
  async run (signal: AbortSignal): Promise<void> {
    const { env, claims, leaseMs, changed, isBusy, onRenewed, onReleaseDue } = this.#host
    for (let began = -Infinity; ;) {
      if (!claims.hasLease) {
        await changed.until(() => claims.hasLease, { signal })
        began = this.#renewedAt = env.now()
      }
      await sleep(env, Math.max(0, began + leaseMs / RENEWALS_PER_LEASE - env.now()), signal)
      began = env.now()
      this.isReleaseDue = this.#isIdle && !isBusy() && !claims.isInDoubt
      this.#isIdle = true
      if (this.isReleaseDue) onReleaseDue()
      else if (claims.hasLease) {
        await claims.renew(isBusy()).then(onRenewed)
        this.#renewedAt = Math.max(this.#renewedAt, began)
      }
    }
  }

  /**
   * A fallback renewal loop for clients, where uploads can delay the renewals of `run()`. A fallback renewal overtakes
   * the uploads, but makes the worker's queued claims conflict, so the loop waits until half of the lease has elapsed.
   * Rejects like `run()`.
   */
  async runAhead (signal: AbortSignal): Promise<void> {
    const { env, claims, leaseMs, changed, isBusy, isUploading } = this.#host
    for (;;) {
      await changed.until(() => claims.hasLease, { signal })
      await sleep(env, Math.max(leaseMs / RENEWALS_PER_LEASE / 4, this.#renewedAt + leaseMs / 2 - env.now()), signal)
      const began = env.now()
      if (began < this.#renewedAt + leaseMs / 2 || !claims.hasLease || !isBusy() || !isUploading()) continue
      await claims.renewAhead()
      this.#renewedAt = Math.max(this.#renewedAt, began)
    }
  }
}
