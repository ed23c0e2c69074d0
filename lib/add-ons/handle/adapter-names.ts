/** The adapters whose data an exchange cannot merge between sites. It warns if two sites write the same key. */
export type AdapterKind = 'sessions' | 'rate limits'

const defaults: ReadonlyMap<string, AdapterKind> = new Map([['sessions', 'sessions'], ['rate-limit', 'rate limits']])
const names = new WeakMap<object, Map<string, AdapterKind>>()

export function noteAdapter (db: object, name: string, kind: AdapterKind): void {
  names.set(db, (names.get(db) ?? new Map(defaults)).set(name, kind))
}

/**
 * Returns the sublevel names of the session and rate-limit stores on `db`. The default names are always included,
 * because the node cannot see a store that runs on a client.
 */
export function adapterNamesOf (db: object): ReadonlyMap<string, AdapterKind> {
  return names.get(db) ?? defaults
}
