/**
 * Lets `versioned()` detect a node that is still joining. Separate from `Kernel`, so that pages need not bundle that
 * class.
 */
import { kernelParts } from './kernel-parts.ts'

/** A node that does not know its cluster's view yet. */
export interface Joining {
  /** The newest schema version that this node supports, and so the highest that it can have after joining. */
  readonly newestSchema: number
}

/**
 * Describes a replicator's node that has yet to join its cluster. Null if it has joined or is closed, or if `owner` is
 * neither a replicator nor a wrapper of one.
 */
export function joiningOf (owner: object): Joining | null {
  const parts = kernelParts.get(owner) ?? kernelParts.get((owner as { db?: object }).db as object)
  if (parts === undefined) return null
  const { runner, settings } = parts
  if (runner.node.info.knownView !== null || runner.lifecycle.phase === 'closed') return null
  return { newestSchema: settings.schema.newest }
}
