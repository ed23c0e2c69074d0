/** Lets the error of a conflict name the table, and the row or index, of its key. */
import type { KeyDetails } from '../../replicator/transactions/conflict-key.ts'
import { keyDescribers } from '../../replicator/transactions/conflict-key.ts'
import { prefixWithin } from '../handle/claims.ts'
import { decodeKey, entryPrefix, isRowKey } from './keys.ts'
import { cached } from './schema/cached.ts'
import type { TableStorage } from './storage.ts'

/** Describes a key of one sublevel, given without its prefix. */
type Describer = (key: string) => KeyDetails

/** The describers of each database, by the prefix of their sublevel. */
const byDatabase = new WeakMap<object, Map<string, Describer>>()

export function describeConflicts (storage: TableStorage): void {
  const { db } = storage.handle
  const describers = cached(byDatabase, db, () => new Map())
  describers.set(prefixWithin(db, storage.level('rows')), key => describeRow(storage, key))
  describers.set(prefixWithin(db, storage.level('meta')), key => describeEntry(storage, key))
  keyDescribers.set(db, key => {
    for (const [prefix, describe] of describers) {
      if (key.startsWith(prefix) && isRowKey(key.slice(prefix.length))) return describe(key.slice(prefix.length))
    }
    return undefined
  })
}

function describeRow ({ path: table, declared }: TableStorage, key: string): KeyDetails {
  const values = decodeKey(declared.key, key)
  if (values === null) return { table }
  return { table, rowKey: values.length === 1 ? values[0] as string | number : values }
}

function describeEntry ({ path: table, lastDefinitions }: TableStorage, key: string): KeyDetails {
  const index = lastDefinitions?.indexes.find(({ id }) => key.startsWith(entryPrefix(id)))
  return index === undefined ? { table } : { table, index: index.name }
}
