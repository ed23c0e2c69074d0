// Below level 3, locks and archives keep their records among the user's keys.
import { beginsWith } from '../base/bytes.ts'
import { toBytes } from '../base/text.ts'

export { RESTORING } from '../core/model/restore-key.ts'

/** The name of the sublevel of archives and restores. No application chooses it. */
export const ARCHIVE_SUBLEVEL = 'quorum-level-archive'

const ARCHIVE = toBytes(`!${ARCHIVE_SUBLEVEL}!`)
const LOCKS = toBytes('!locks!')
/** The suffix of a lock ticket's key: a slash, a time and a UUID. */
const TICKET_SUFFIX = /^\/\d{16}-[\da-f-]{36}$/
const SUFFIX_BYTES = 54

/** Whether this is an archive key or a lock ticket among the user's keys. */
export function isLegacyOwnKey (key: Uint8Array): boolean {
  return isArchiveKey(key) || isLegacyLockTicket(key)
}

export function isArchiveKey (key: Uint8Array): boolean {
  return beginsWith(key, ARCHIVE)
}

/** Checks the suffix too, because the user may have a sublevel `locks`. */
export function isLegacyLockTicket (key: Uint8Array): boolean {
  if (!beginsWith(key, LOCKS) || key.length < LOCKS.length + SUFFIX_BYTES) return false
  return TICKET_SUFFIX.test(String.fromCharCode(...key.subarray(-SUFFIX_BYTES)))
}
