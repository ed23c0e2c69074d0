// In a table, the user's key is followed by a type and a sequence number of seven bytes: that is the internal key.
import { compareBytes } from '../../base/bytes.ts'

export const SUFFIX_BYTES = 8

export function userKeyOf (internal: Uint8Array): Uint8Array {
  return internal.subarray(0, -SUFFIX_BYTES)
}

export function isDeletion (internal: Uint8Array): boolean {
  return internal[internal.length - SUFFIX_BYTES] === 0
}

/** Whether an internal key sorts before this version of a user's key. Newer versions come first. */
export function isBefore (internal: Uint8Array, key: Uint8Array, sequence: number): boolean {
  return (compareBytes(userKeyOf(internal), key) || sequence - sequenceOf(internal)) < 0
}

/** Reads the sequence number of the internal key in the first `length` bytes. */
export function sequenceOf (bytes: Uint8Array, length = bytes.length): number {
  let sequence = 0
  for (let at = length - 1; at > length - SUFFIX_BYTES; at--) sequence = sequence * 256 + (bytes[at] as number)
  return sequence
}
