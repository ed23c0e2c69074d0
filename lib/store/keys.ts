import { compareBytes } from '../base/bytes.ts'

/** The bounds of a range read, as bytes. Absent bounds are open. */
export interface ByteRange {
  gte?: Uint8Array
  gt?: Uint8Array
  lte?: Uint8Array
  lt?: Uint8Array
}

/**
 * The reserved key space: all keys that begin with eight 0xff bytes, which are also the last in key order. No UTF-8
 * text has such a byte, and no random key hits it (2^-64). See `spec/storage.md`.
 */
export const RESERVED: Uint8Array = new Uint8Array(8).fill(0xff)

export function isReserved (key: Uint8Array): boolean {
  if (key.length < 8) return false
  for (let i = 0; i < 8; i++) if (key[i] !== 0xff) return false
  return true
}

/**
 * The hidden key space, from level 3 on: kind 21 of the reserved space. It is replicated like the user's data, and no
 * public read sees it. The next byte of a key names its owner.
 */
export const HIDDEN: Uint8Array = Uint8Array.of(...RESERVED, 21)
export const HIDDEN_END: Uint8Array = Uint8Array.of(...RESERVED, 22)

export const hiddenOwners = { archive: 0x61, receipts: 0x63, locks: 0x6c, exchange: 0x78 } as const

export function isHidden (key: Uint8Array): boolean {
  return key[8] === HIDDEN[8] && isReserved(key)
}

export function isOwnedBy (owner: keyof typeof hiddenOwners, key: Uint8Array): boolean {
  return key[HIDDEN.length] === hiddenOwners[owner] && isHidden(key)
}

/** A range without the node's own records, which lie between the user's keys and the hidden space. */
export function replicatedRanges (gte: Uint8Array, lt: Uint8Array): Array<{ gte: Uint8Array, lt: Uint8Array }> {
  return isReserved(gte) || compareBytes(lt, HIDDEN) <= 0 ? [{ gte, lt }] : [{ gte, lt: RESERVED }, { gte: HIDDEN, lt }]
}

export function rangeFilter ({ gte, gt, lte, lt }: ByteRange): (key: Uint8Array) => boolean {
  return (key) =>
    (gte === undefined || compareBytes(key, gte) >= 0) &&
    (gt === undefined || compareBytes(key, gt) > 0) &&
    (lte === undefined || compareBytes(key, lte) <= 0) &&
    (lt === undefined || compareBytes(key, lt) < 0)
}

/** Whether the range holds only `from`. Use `get()` then: a LevelDB iterator would scan all deleted keys after it. */
export function isOneKey (from: Uint8Array, to: Uint8Array): boolean {
  return to.length === from.length + 1 && to[from.length] === 0 && from.every((byte, i) => byte === to[i])
}
