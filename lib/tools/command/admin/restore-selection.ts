/** Which keys `restore-range` brings back: a range of bytes, or rows of a table. */
import type { Span } from '../../../add-ons/archive/range-target.ts'
import { endOf } from '../../../add-ons/http-api/protocol.ts'
import { resolveTyped } from '../../../add-ons/http-api/typed-values.ts'
import { PRIMARY } from '../../../add-ons/table/definitions.ts'
import { decodeKey, isRowKey, rangeOf } from '../../../add-ons/table/keys.ts'
import { QueryRange } from '../../../add-ons/table/query.ts'
import { storedTable } from '../../../add-ons/table/stored-table.ts'
import { definitionsKeyOf, prefixOfKey } from '../../../add-ons/table/table-prefixes.ts'
import { codes } from '../../../base/errors.ts'
import { sublevelNames } from '../../../base/sublevel-prefix.ts'
import type { AdminError, ParsedOptions } from '../command.ts'
import { UsageError } from '../command.ts'
import { printableInLine, printableJson } from '../printable.ts'
import type { AdminClient } from './client.ts'
import { dataOf } from './data.ts'
import { boundOptions, keyOptions, KeySpace } from './keys.ts'
import type { TargetTable } from './restore-target.ts'
import { addressOf } from './tables.ts'

export const selectionOptions = {
  table: {
    value: 'NAME', once: true, what: 'restore the rows of this table; --sublevel names the sublevel that contains it'
  },
  eq: { value: 'VALUE', many: true, what: 'only rows whose first key field is VALUE; repeat for later key fields' },
  ...boundOptions,
  ...keyOptions
} as const

type Options = ParsedOptions<typeof selectionOptions>

export interface Selection {
  readonly span: Span
  readonly table: TargetTable | undefined
  readonly unit: 'key' | 'row'
  /** A message suffix: empty, or like ` in the table orders`. */
  readonly description: string
  /** Formats a database key for display. */
  readonly nameOf: (key: Buffer) => string
}

/** Validates the options without contacting a node. */
export function assertSelection (options: Options): void {
  const { table, eq } = options
  new KeySpace(options).refuseEmptyBound(options, 'To restore all keys, leave it out')
  if (table === undefined) {
    if (eq.length > 0) throw new UsageError('--eq needs --table')
    return
  }
  const other = ([...Object.keys(boundOptions), 'key-encoding'] as Array<keyof Options>)
    .find(name => options[name] !== undefined)
  if (other !== undefined) throw new UsageError(`--${other} is for keys. With --table, select rows by --eq`)
  if (table === '') throw new UsageError('--table is empty')
  if (eq.includes('')) throw new UsageError('--eq is empty. To restore all rows, leave it out')
}

/** Selects a raw key range. Within a table, rows also get index entries, unless the node is too old. */
export async function selectKeys (client: AdminClient, options: Options): Promise<Selection> {
  const keys = new KeySpace(options)
  const { gte, lt } = keys.range(options)
  const span = { gte: gte.toString('latin1'), lt: lt?.toString('latin1') ?? null }
  const prefix = prefixOfKey(gte)
  const names = sublevelNames(prefix)
  const address = addressOf(names.at(-1), { sublevel: names.slice(0, -1) })
  const isWithin = prefix !== '' && lt !== undefined && lt.compare(endOf(Buffer.from(prefix)) as Buffer) <= 0
  const isTable = isWithin && await client.call('restore', { ...address, entries: [], dryRun: true }).then(
    () => true,
    (error: AdminError) => {
      if (error.code === codes.notSupported || error.code === codes.tableMismatch) return false
      throw error
    })
  const table = isTable ? { address, prefix, onRefusal: 'write' } as const : undefined
  return { span, table, unit: 'key', description: keys.describeRange(options), nameOf: key => keys.describe(key) }
}

/**
 * Selects the rows whose key begins with the `--eq` values. `hadRows` asks the archive whether `17` was a number or a
 * string, because the table may now have neither.
 */
export async function selectRows (
  client: AdminClient, options: Options, hadRows: (span: Span) => Promise<boolean>
): Promise<Selection> {
  const prefix = new KeySpace({ sublevel: [...options.sublevel, options.table as string] }).prefixed('').toString()
  const names = sublevelNames(prefix)
  const address = addressOf(names.at(-1), { sublevel: names.slice(0, -1) })
  await client.call('restore', { ...address, entries: [], dryRun: true })
  const definitions = await dataOf(client).get(Buffer.from(definitionsKeyOf(prefix)))
  const table = storedTable(prefix, definitions?.value as string | undefined, undefined)
  if (options.eq.length > (table.key?.length ?? 1)) {
    throw new UsageError(`There are more --eq than fields in the key: ${table.key?.join(', ') ?? 'one string'}`)
  }
  const spanOf = (eq: unknown): Span => {
    const { gte, lt } = new QueryRange(table, PRIMARY, { eq })
    const bytes = (key: string): string => Buffer.from(key).toString('latin1')
    return {
      gte: bytes(prefix + gte),
      lt: bytes(lt === undefined ? rangeOf(prefix).lt : prefix + lt),
      includes: key => isRowKey(key.slice(prefix.length))
    }
  }
  const typed = { eq: options.eq.map(typed => ({ typed })) }
  const { eq } = await resolveTyped(table, PRIMARY, typed, query => hadRows(spanOf(query.eq)))
  const values = eq.map((value, i) => `${table.key?.[i] ?? 'the key'} ${printableJson(value)}`).join(' and ')
  return {
    span: spanOf(eq),
    table: { address, prefix, onRefusal: 'skip' },
    unit: 'row',
    nameOf: key => printableJson(decodeKey(table.key, key.toString('utf8', prefix.length))),
    description: `${values && ` with ${values}`} in the table ${printableInLine(names.join(' > '))}`
  }
}
