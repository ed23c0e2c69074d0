/**
 * Lets add-ons run on a replicator or a client. `Handle` covers their differences; the other files are helpers that
 * add-ons share.
 */
import type { Handle } from './handle.ts'
import { HANDLE } from './handle.ts'
import { ReplicatorHandle } from './replicator-handle.ts'

export type { Handle, LookupResult, Outage, Owner } from './handle.ts'

/** Returns the `Handle` of a client, a replicator, or a user's wrapper of one, without importing either class. */
export function handleOf (owner: object): Handle {
  return (owner as { [HANDLE]?: Handle } | undefined)?.[HANDLE] ?? new ReplicatorHandle(owner)
}
