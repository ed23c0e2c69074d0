/**
 * Lets add-ons run on a replicator or a client. `Handle` covers their differences; the other files are helpers that
 * add-ons share.
 */
import type { Handle } from './handle.ts'
import { HANDLE } from './handle.ts'
import { ReplicatorHandle } from './replicator-handle.ts'

export type { Handle, LookupResult, Outage, Owner } from './handle.ts'

/** The handle of a client, of a replicator, or of a user's wrapper of one. It imports the code of neither. */
export function handleOf (owner: object): Handle {
  return (owner as { [HANDLE]?: Handle } | undefined)?.[HANDLE] ?? new ReplicatorHandle(owner)
}
