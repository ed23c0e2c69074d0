import type { AnyLevel } from '../base/any-level.ts'
import type { OwnSublevel } from '../lock/own-sublevel.ts'
import { ownSublevel } from '../lock/own-sublevel.ts'

const NAME = 'quorum-level-archive'
export const OWN_PREFIX = Buffer.from(`!${NAME}!`)

export type OwnKeys = OwnSublevel<unknown>

/** What archives and restores keep in the database. No application chooses that name. */
export function ownKeysOf (db: AnyLevel): OwnKeys {
  return ownSublevel(db, NAME, 'json')
}

export function isOwnKey (key: Uint8Array): boolean {
  return beginsWith(key, OWN_PREFIX)
}

export function beginsWith (key: Uint8Array, prefix: Uint8Array): boolean {
  return prefix.every((byte, i) => key[i] === byte)
}
