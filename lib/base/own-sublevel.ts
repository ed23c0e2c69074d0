import type { AbstractSublevel } from 'abstract-level'
import type { AnyLevel } from './any-level.ts'

export type OwnSublevel<Value> = AbstractSublevel<AnyLevel, any, string, Value>

const sublevels = new WeakMap<AnyLevel, Map<string, OwnSublevel<any>>>()

/** Returns a cached sublevel, because a database retains every sublevel until it closes. Replaces a closed one. */
export function ownSublevel<Value> (db: AnyLevel, name: string, valueEncoding: string): OwnSublevel<Value> {
  const all = sublevels.get(db) ?? new Map<string, OwnSublevel<Value>>()
  sublevels.set(db, all)
  const known = all.get(name)
  if (known !== undefined && known.status !== 'closing' && known.status !== 'closed') return known
  const sublevel = db.sublevel<string, Value>(name, { keyEncoding: 'utf8', valueEncoding }) as OwnSublevel<Value>
  all.set(name, sublevel)
  return sublevel
}
