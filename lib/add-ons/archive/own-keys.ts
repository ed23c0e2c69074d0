import type { AnyLevel } from '../../base/any-level.ts'
import type { OwnSublevel } from '../../base/own-sublevel.ts'
import { ownSublevel } from '../../base/own-sublevel.ts'
import { ARCHIVE_SUBLEVEL } from '../../store/own-keys.ts'

export type OwnKeys = OwnSublevel<unknown>

/** Returns the visible sublevel that holds restore progress and, below protocol level 3, checkpoints. */
export function ownKeysOf (db: AnyLevel): OwnKeys {
  return ownSublevel(db, ARCHIVE_SUBLEVEL, 'json')
}
