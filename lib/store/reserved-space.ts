/** Distinguishes a node's records from keys of the user that begin with the same eight 0xff bytes. */
import { compareBytes } from '../base/bytes.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { RESERVED } from './keys.ts'
import {
  acceptedKey, appliedKey, copyKey, fenceKey, identityKey, intactKey, isStateRecord, promiseKey, reservedEnd, viewKey
} from './layout.ts'
import type { Store } from './store.ts'

/** An error shows this much of a key. */
const SHOWN_BYTES = 64

/**
 * Whether a node has its records here. A user may have a key like that of a record, so only a valid checksum counts.
 * Several records are tried, since one may be damaged or lost.
 */
export async function hasNodeRecords (
  store: { getMany (keys: Uint8Array[]): Promise<Array<Uint8Array | undefined>> }
): Promise<boolean> {
  const values = await store.getMany([identityKey, intactKey, promiseKey, viewKey, acceptedKey, appliedKey, copyKey])
  return values.some(value => value !== undefined && isStateRecord(value))
}

/**
 * Whether an entry beside a node's records is one of them. A key of no known kind is the user's, written while the
 * database was not wrapped, unless its checksum shows a record of a newer release.
 */
export function isNodeRecord (key: Uint8Array, value: Uint8Array | undefined): boolean {
  return compareBytes(key, reservedEnd) < 0 || (value !== undefined && isStateRecord(value))
}

/** Rejects with LEVEL_RESERVED_KEY if no node has used the store, and a node would hide one of its keys. */
export async function assertNoReservedKey (store: Store): Promise<void> {
  if (await hasNodeRecords(store)) return
  for await (const chunk of store.entries({ gte: RESERVED }, 1)) {
    for (const [key, value] of chunk) {
      if (isFence(key, value)) continue
      throw new ReplicatorError(
        codes.reservedKey,
        `The database has the key ${shownKey(key)}, but keys that begin with eight 0xff bytes are reserved. ` +
          'Nothing was changed. Copy the data into a sublevel of a new database, where any key is allowed'
      )
    }
  }
}

export function shownKey (key: Uint8Array): string {
  return `0x${key.subarray(0, SHOWN_BYTES).toHex()}${key.length > SHOWN_BYTES ? '…' : ''}`
}

/** A page stores its fencing token, of eight bytes, before its node starts. */
export function isFence (key: Uint8Array, value: Uint8Array | undefined): boolean {
  return value?.length === 8 && compareBytes(key, fenceKey) === 0
}
