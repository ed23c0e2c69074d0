/** Which keys `restore-range` brings back: a range of bytes, or rows of a table. */
import type { Span } from '../../../add-ons/archive/range-target.ts'
import { meaningsOf, resolveTyped } from '../../../add-ons/http-api/typed-values.ts'
import { PRIMARY } from '../../../add-ons/table/definitions.ts'
import { timeFields } from '../../../add-ons/table/indexed-times.ts'
import { decodeKey, isRowKey, rangeOf } from '../../../add-ons/table/keys.ts'
import { QueryRange } from '../../../add-ons/table/query.ts'
import { storedTable } from '../../../add-ons/table/stored-table.ts'
import { definitionsKeyOf, descriptionKeyOf } from '../../../add-ons/table/table-prefixes.ts'
import { normalTimeOf } from '../../../add-ons/table/times.ts'
import { sublevelNames } from '../../../base/sublevel-prefix.ts'
import type { ParsedOptions } from '../command.ts'
import { UsageError } from '../command.ts'
import { printableInLine, printableJson } from '../printable.ts'
import type { AdminClient } from './client.ts'
import { dataOf } from './data.ts'
import { boundOptions, keyOptions, KeySpace } from './keys.ts'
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

export function selectKeys (options: Options): Selection {
  const keys = new KeySpace(options)
  const { gte, lt } = keys.range(options)
  const span = { gte: gte.toString('latin1'), lt: lt?.toString('latin1') ?? null }
  return { span, unit: 'key', description: keys.describeRange(options), nameOf: key => keys.describe(key) }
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
  const described = await dataOf(client).get(Buffer.from(descriptionKeyOf(prefix)))
  const table = storedTable(prefix, definitions?.value as string | undefined, described?.value as string | undefined)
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
  const times = timeFields(table.description, table.key ?? [])
  const typed = { eq: options.eq.map(typed => ({ typed })) }
  const { eq } = await resolveTyped(table, PRIMARY, typed, query => hadRows(spanOf(query.eq)), (given, before) => {
    const meanings = meaningsOf(given)
    const isTime = times.includes(table.key?.[before.length] ?? '')
    const time = isTime ? normalTimeOf(meanings.at(-1)) : undefined
    return time === undefined ? { meanings } : { meanings, otherwise: () => Promise.resolve(time) }
  })
  const values = eq.map((value, i) => `${table.key?.[i] ?? 'the key'} ${printableJson(value)}`).join(' and ')
  return {
    span: spanOf(eq),
    unit: 'row',
    nameOf: key => printableJson(decodeKey(table.key, key.toString('utf8', prefix.length))),
    description: `${values && ` with ${values}`} in the table ${printableInLine(names.join(' > '))}`
  }
}
