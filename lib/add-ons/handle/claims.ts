/**
 * The sublevels in which add-ons of this process keep their own records. A live copy must not reveal sessions, and a
 * two-way exchange cannot merge any of these kinds. Both check the existing claims, and watch for later ones.
 */
import type { AnyLevel } from '../../base/any-level.ts'

export type ClaimKind = 'sessions' | 'rate limits' | 'devices' | 'queue' | 'table indexes'

export interface Claim {
  readonly kind: ClaimKind
  /** The sublevel's prefix within the replicated database, such as `!sessions!`. */
  readonly prefix: string
}

/** Called before a claim is made. Throws to refuse it. */
export type ClaimWatcher = (claim: Claim) => void

interface Claims {
  readonly all: Map<string, Claim>
  readonly watchers: Set<ClaimWatcher>
}

const byDatabase = new WeakMap<object, Claims>()

export function claimsOf (db: object): Claims {
  const claims = byDatabase.get(db) ?? { all: new Map(), watchers: new Set() }
  byDatabase.set(db, claims)
  return claims
}

export function claim (db: object, kind: ClaimKind, prefix: string): void {
  const { all, watchers } = claimsOf(db)
  for (const watcher of watchers) watcher({ kind, prefix })
  all.set(kind + prefix, { kind, prefix })
}

/** The prefix of a sublevel within `db`, which may be a sublevel itself. */
export function prefixWithin (db: AnyLevel, sublevel: AnyLevel): string {
  return sublevel.prefixKey('', 'utf8', false).slice(db.prefixKey('', 'utf8', false).length)
}
