import type { AnyLevel } from '../../base/any-level.ts'
import type { OwnSublevel } from '../../base/own-sublevel.ts'
import { ownSublevel } from '../../base/own-sublevel.ts'
import { ARCHIVE_SUBLEVEL } from '../../store/own-keys.ts'

export type OwnKeys = OwnSublevel<unknown>

/** What a restore keeps among the user's keys, and below level 3 an archive. */
export function ownKeysOf (db: AnyLevel): OwnKeys {
  return ownSublevel(db, ARCHIVE_SUBLEVEL, 'json')
}
