/** A table as tools see it: by its stored definitions, without the application's declaration. */
import { codes } from '../../base/errors.ts'
import type { OwnSublevel } from '../../base/own-sublevel.ts'
import { quoted } from '../../base/quoted.ts'
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import { handleOf } from '../handle/index.ts'
import type { Declaration } from './definitions.ts'
import { parseDefinitions, PRIMARY } from './definitions.ts'
import type { Description } from './schema/description.ts'
import { readDescription } from './schema/description.ts'
import { invalidKey, TableError } from './errors.ts'
import type { Index } from './keys.ts'
import { isRowKey, parseRow } from './keys.ts'
import { encodeGivenKey } from './given-key.ts'
import type { Space, TableOwner } from './storage.ts'
import { TableStorage } from './storage.ts'
import { metaPrefixOf } from './table-prefixes.ts'

export interface StoredTable extends Declaration {
  /** The prefix of its rows in the database. */
  readonly prefix: string
  readonly name: string
  readonly indexes: readonly Index[]
  /** The rows' JSON Schema. A table without a schema has none. */
  readonly description: Description | undefined
}

/** `text` is the value at `definitionsKeyOf(prefix)`, and `described` the one at `descriptionKeyOf(prefix)`. */
export function storedTable (prefix: string, text: string | undefined, described: string | undefined): StoredTable {
  const name = quoted(sublevelNames(prefix).at(-1) as string)
  if (text === undefined) throw new TableError(codes.notSupported, `There is no table ${name}`)
  const declared = { schema: undefined, defaults: false, key: parseRow(text)?.key as string[] | null, indexes: [] }
  const { key, indexes } = parseDefinitions(text, declared, name)
  const isPaths = (paths: unknown): boolean => Array.isArray(paths) && paths.every(path => typeof path === 'string')
  if ((key !== null && !isPaths(key)) || !Array.isArray(indexes) || !indexes.every(index => isPaths(index?.fields))) {
    throw new TableError(codes.tableMismatch, `The definitions of the table ${name} are damaged`)
  }
  return { ...declared, prefix, name, indexes, description: readDescription(described) }
}

export function assertIndex (table: StoredTable, index: string): void {
  const names = [PRIMARY, ...table.indexes.map(({ name }) => name)]
  if (names.includes(index)) return
  const listed = names.map(name => quoted(name)).join(', ')
  throw new TableError(codes.notSupported, `The table ${table.name} has no index ${quoted(index)}. Indexes: ${listed}`)
}

export function assertWholeKey ({ key, name }: StoredTable, values: readonly unknown[]): void {
  if (values.length === (key?.length ?? 1)) return
  throw invalidKey(`A key of the table ${name} has ${key === null ? 'one string' : `the values [${key.join(', ')}]`}`)
}

export function rowKeyOf (table: StoredTable, values: readonly unknown[]): string {
  assertWholeKey(table, values)
  const key = encodeGivenKey(table.key, values)
  if (isRowKey(key)) return key
  throw invalidKey("No row has a key that begins with '!'")
}

/** Maps row sublevels to their meta sublevels. It cannot be a field, because the base constructor calls `level()`. */
const metaLevels = new WeakMap<object, OwnSublevel<any>>()

/**
 * A storage with its own sublevels, so that `close()` frees everything. It declares no indexes, so its writes maintain
 * the stored ones and never recreate a dropped one.
 */
export class TemporaryStorage extends TableStorage {
  /** The total length of `put()`'s keys, to which a subclass adds the values that it reads. */
  size = 0

  constructor (owner: TableOwner, table: StoredTable) {
    const levelAt = (prefix: string, valueEncoding: string): OwnSublevel<any> =>
      handleOf(owner).db.sublevel(sublevelNames(prefix), { keyEncoding: 'utf8', valueEncoding }) as OwnSublevel<any>
    const rows = levelAt(table.prefix, 'json')
    metaLevels.set(rows, levelAt(metaPrefixOf(table.prefix), 'utf8'))
    super(owner, rows, { ...table, indexes: [] })
  }

  override level (space: Space): OwnSublevel<any> {
    const rows = super.level('rows')
    return space === 'rows' ? rows : metaLevels.get(rows) as OwnSublevel<any>
  }

  override put (...args: Parameters<TableStorage['put']>): Promise<void> {
    const [, [, key]] = args
    this.size += this.prefix.length + key.length
    return super.put(...args)
  }

  async open (): Promise<void> {
    await Promise.all([this.level('rows').open(), this.level('meta').open()])
  }

  async close (): Promise<void> {
    await Promise.all([this.level('rows').close(), this.level('meta').close()])
  }
}
