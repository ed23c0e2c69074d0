/**
 * A retry can read a put of the commit that it shares. That put's TTL counts from the commit, so it has no deadline
 * yet, but clients know only deadlines. They get an estimate, and a put that keeps the estimate gets the TTL back. So a
 * row still expires in the same millisecond as the index entries that the earlier transaction wrote.
 */
import type { TransactionView, Ttl } from '../../database/transaction-view.ts'
import { OWNED_DEADLINE } from '../../wire/client-messages.ts'

/** For each attempt, the TTL behind each reported deadline; null if some key really has that deadline. */
const reported = new WeakMap<TransactionView, Map<number, number | null>>()

/** Returns the deadlines for the client. `age` is the time on the log's clock. */
export function reportDeadlines (
  view: TransactionView, ttls: ReadonlyArray<Ttl | 'owned' | null>, age: number
): Array<number | undefined> {
  return ttls.map(ttl => {
    if (ttl === null) return undefined
    if (ttl === 'owned') return OWNED_DEADLINE
    const known = reported.get(view) ?? new Map<number, number | null>()
    const deadline = ttl.deadline ?? age + ttl.leftMs
    if (known.get(deadline) !== null) known.set(deadline, ttl.deadline === undefined ? ttl.leftMs : null)
    reported.set(view, known)
    return deadline
  })
}

/** Returns the TTL from which `deadline` was estimated, or null if it is no estimate. */
export function ttlBehind (view: TransactionView, deadline: number): number | null {
  return reported.get(view)?.get(deadline) ?? null
}
