/** Lets the error of a conflict name the table, and the row or index, of its key. */
import type { KeyDetails } from '../../replicator/transactions/conflict-key.ts'
import { keyDescribers } from '../../replicator/transactions/conflict-key.ts'
import { prefixWithin } from '../handle/claims.ts'
import { decodeKey, entryPrefix, isRowKey } from './keys.ts'
import type { Space, TableStorage } from './storage.ts'

interface KnownSublevel {
  readonly space: Space
  readonly table: string
  readonly fields: readonly string[] | null
  /** Weak, because a program may make and drop a table for each of many tenants. */
  readonly storage: WeakRef<TableStorage>
}

/** The sublevels of the tables that were declared on one database. */
class KnownTables {
  readonly #byPrefix = new Map<string, KnownSublevel>()
  /** The lengths of the prefixes, which are few even if the tables are many. */
  readonly #lengths = new Set<number>()

  add (storage: TableStorage, space: Space): void {
    const prefix = prefixWithin(storage.handle.db, storage.level(space))
    const { path: table, declared: { key: fields } } = storage
    this.#byPrefix.set(prefix, { space, table, fields, storage: new WeakRef(storage) })
    this.#lengths.add(prefix.length)
  }

  describe (key: string): KeyDetails | undefined {
    for (const length of this.#lengths) {
      const sublevel = this.#byPrefix.get(key.slice(0, length))
      const local = key.slice(length)
      if (sublevel === undefined || !isRowKey(local)) continue
      return sublevel.space === 'rows' ? describeRow(sublevel, local) : describeEntry(sublevel, local)
    }
    return undefined
  }
}

export function describeConflicts (storage: TableStorage): void {
  const { db } = storage.handle
  const known = keyDescribers.get(db) as KnownTables | undefined ?? new KnownTables()
  known.add(storage, 'rows')
  known.add(storage, 'meta')
  keyDescribers.set(db, known)
}

function describeRow ({ table, fields }: KnownSublevel, key: string): KeyDetails {
  const values = decodeKey(fields, key)
  if (values === null) return { table }
  return { table, rowKey: values.length === 1 ? values[0] as string | number : values }
}

function describeEntry ({ table, storage }: KnownSublevel, key: string): KeyDetails {
  const index = storage.deref()?.lastDefinitions?.indexes.find(({ id }) => key.startsWith(entryPrefix(id)))
  return index === undefined ? { table } : { table, index: index.name }
}
