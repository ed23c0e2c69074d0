import type { Environment } from '../../../base/env.ts'
import type { Conditions } from '../../../base/wait.ts'
import { sleep } from '../../../base/wait.ts'
import type { Claims } from './claims.ts'
import { RENEWALS_PER_LEASE } from '../leases.ts'

interface RenewerHost {
  readonly env: Environment
  readonly claims: Claims
  readonly leaseMs: number
  /** Checked after each transaction of the worker. */
  readonly changed: Conditions
  isBusy (): boolean
  isUploading (): boolean
  onRenewed (): void
  onReleaseDue (): void
}

/** Renews a worker's lease. That outlasts the last job by a moment, so a trickle of jobs does not write it for each. */
export class LeaseRenewer {
  /** The worker should delete its lease, between two of its transactions. */
  isReleaseDue = false
  readonly #host: RenewerHost
  /** No job was claimed since the last renewal was due. */
  #isIdle = false
  /** When the last successful write of the lease began. */
  #renewedAt = -Infinity

  constructor (host: RenewerHost) {
    this.#host = host
  }

  onClaimed (): void {
    this.#isIdle = this.isReleaseDue = false
  }

  /** Rejects when `signal` aborts, or a renewal fails. The next call then renews at once. */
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
   * On a client, the renewals of `run()` wait behind uploads. This loop passes those, but only once half of the lease
   * is over, because it makes the worker's waiting claims conflict. Rejects like `run()`.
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
