/** Kept out of `Kernel`, so that a page using only `versioned()` need not bundle that class. */
import { kernelParts } from './kernel-parts.ts'

/** A node that does not know its cluster's view yet. */
export interface Joining {
  /** The highest schema that the node can learn by joining. */
  readonly newestSchema: number
  /** Writes a warning to the logger or console, once for each text. */
  warn (message: string): void
}

/** Null if the node has joined or is closed, and for anything but a replicator or a user's wrapper of one. */
export function joiningOf (owner: object): Joining | null {
  const parts = kernelParts.get(owner) ?? kernelParts.get((owner as { db?: object }).db as object)
  if (parts === undefined) return null
  const { runner, settings } = parts
  if (runner.node.info.knownView !== null || runner.lifecycle.phase === 'closed') return null
  return { newestSchema: settings.schema.newest, warn: message => { runner.notices.warn(message) } }
}
