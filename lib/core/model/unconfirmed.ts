import type { MemberId } from './entry.ts'
import type { Message } from './messages.ts'

/**
 * Marks an installed snapshot that no independent member has verified yet. The node works normally, but may share its
 * source's damage, so its data do not count in comparisons. See `spec/scrub.md`, "Unconfirmed copies".
 */
export interface Unconfirmed {
  /** The members that sent the snapshot; null if any source is unknown or itself unconfirmed. */
  readonly sources: readonly MemberId[] | null
}

/** The members whose digests matched the snapshot's. */
export interface Agreeing {
  readonly confirmed: readonly MemberId[]
  readonly unconfirmed: readonly MemberId[]
}

/** Whether each key was verified by a member other than its source. Two confirmed members always suffice. */
export function hasIndependent ({ sources }: Unconfirmed, confirmed: readonly MemberId[]): boolean {
  return confirmed.length > 1 || confirmed.some(id => sources?.includes(id) === false)
}

/**
 * Whether these matching members confirm the snapshot. A match with all `otherHolders` suffices, even unconfirmed ones,
 * because the snapshot could then outvote nobody.
 */
export function confirms (mark: Unconfirmed, agreeing: Agreeing, otherHolders: readonly MemberId[]): boolean {
  const { confirmed, unconfirmed } = agreeing
  return hasIndependent(mark, confirmed) || otherHolders.every(id => confirmed.includes(id) || unconfirmed.includes(id))
}

/**
 * Tells a node that catches up that the sender is unconfirmed. No log reaches this position, so releases without
 * the mark ignore it.
 */
export const unconfirmedNotice: Message = { type: 'digest', position: Number.MAX_SAFE_INTEGER, digest: '' }

export function isUnconfirmedNotice (message: { readonly type: string, readonly position?: unknown }): boolean {
  return message.type === 'digest' && message.position === Number.MAX_SAFE_INTEGER
}
