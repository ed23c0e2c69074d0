/**
 * A ticket of `runActive()` ends with a mark: a plus sign, then the id of its member, or nothing for a client or an
 * observer. No other ticket has a plus sign, since names are percent-encoded. See `spec/active.md`.
 */

export function activeMark (memberId = ''): string {
  return `+${memberId}`
}

/** Splits a ticket's key from its mark. Only a ticket with a `memberId` may be deleted before it expires. */
export function parseMark (key: string): { unmarked: string, isActive: boolean, memberId: string | undefined } {
  const mark = /\+([\da-f]{32})?$/.exec(key)
  return { unmarked: key.slice(0, mark?.index), isActive: mark !== null, memberId: mark?.[1] }
}

/** Returns the encoded name of a ticket's lock. That ends at the last slash, since a sublevel's name may have some. */
export function lockNameOf (key: string): string {
  const end = key.lastIndexOf('/')
  return end === -1 ? key : key.slice(0, end)
}
