import type { MemberId } from './entry.ts'
import type { Message } from './messages.ts'

/**
 * The mark of a copy that no independent member has agreed with yet. Its node serves and commits like any other, but
 * may share the damage of its source, so its data are no evidence. See `spec/scrub.md`, "Unconfirmed copies".
 */
export interface Unconfirmed {
  /** The members whose data it holds. Null if it may be any: a source was unconfirmed itself, or is not known. */
  readonly sources: readonly MemberId[] | null
}

/** The members whose data were found equal to those of a copy. */
export interface Agreeing {
  readonly confirmed: readonly MemberId[]
  readonly unconfirmed: readonly MemberId[]
}

/** Of two confirmed members, at least one is independent of each key's source, whichever that was. */
export function hasIndependent ({ sources }: Unconfirmed, confirmed: readonly MemberId[]): boolean {
  return confirmed.length > 1 || confirmed.some(id => sources?.includes(id) === false)
}

/** Whether this agreement ends the mark. If all `otherHolders` agree, there is nobody whom the copy could outvote. */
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
