import type { AnyLevel } from '../../base/any-level.ts'
import { claim, prefixWithin } from '../handle/claims.ts'
import { describeConflicts } from './conflicts.ts'
import { declarationOf } from './definitions.ts'
import type { TableOwner } from './storage.ts'
import { TableStorage } from './storage.ts'
import { Table } from './table.ts'
import type { IndexDeclaration, KeyFields, Stored, TableOptions } from './types.ts'

export { TableError } from './errors.ts'
export type { OwnSublevel } from '../../base/own-sublevel.ts'
export type { TableOwner } from './storage.ts'
export type { Table } from './table.ts'
export type * from './types.ts'

/**
 * A table of JSON rows in the sublevel `where`, on a replicator or a client. See `docs/tables.md`.
 * @example
 * const users = table(db, 'users', { schema: User, key: ['id'], indexes: { byCity: ['address.city', 'name'] } })
 * await users.ready()
 */
export function table<
  Input = Record<string, any>,
  Output = Input,
  const Fields extends KeyFields<Stored<Output>> = undefined,
  const Indexes extends Record<string, IndexDeclaration<Stored<Output>>> = Record<never, never>
> (
  owner: TableOwner, where: string | AnyLevel, options: TableOptions<Input, Output, Fields, Indexes> = {}
): Table<Stored<Output>, Input, Fields, Indexes> {
  const storage = new TableStorage(owner, where, declarationOf(options))
  const { db } = storage.handle
  if (Object.keys(options.indexes ?? {}).length > 0) claim(db, 'table indexes', prefixWithin(db, storage.level('meta')))
  describeConflicts(storage)
  return new Table(storage)
}
