import type { Environment } from '../../base/env.ts'
import { abortable, onAbort, withSignal } from '../../base/wait.ts'
import type { Owner } from '../handle/index.ts'

/**
 * Calls `lose` when the lease of `owner` may have expired, unless `released` aborts first. If only the wall clock says
 * so, that clock may have been corrected, and the owner first gets `graceMs` to renew the lease. Only a fenced lock can
 * afford this, since the machine may instead have been suspended. See "Clock steps" in `spec/active.md`.
 */
export function watchLease (
  env: Pick<Environment, 'setTimer'>, owner: Owner, owning: AbortSignal, released: AbortSignal, lose: () => void
): void {
  onAbort(released, onAbort(owning, () => {
    const ms = owner.ownedMs === 0 ? owner.graceMs ?? 0 : 0
    if (ms === 0) return lose()
    withSignal([released], signal => abortable(owner.owning(), signal), { env, ms })
      .then(renewed => { watchLease(env, owner, renewed, released, lose) }, lose)
  }))
}
