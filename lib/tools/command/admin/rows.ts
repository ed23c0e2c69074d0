import { randomUUID } from 'node:crypto'
import type { FieldChange, FoundRow, Replies } from '../../../add-ons/http-api/protocol.ts'
import { adminLimits } from '../../../add-ons/http-api/protocol.ts'
import { counted } from '../../../add-ons/monitor/format.ts'
import type { ParsedOptions } from '../command.ts'
import { command, shutdownSignal, UsageError, wholeNumberOf } from '../command.ts'
import type { Output } from '../output.ts'
import { printableInLine, printableJson } from '../printable.ts'
import type { Row, RowFormat } from '../rows-output.ts'
import { csvOption, rowFormatOf } from '../rows-output.ts'
import { AdminClient, nodeHelp, nodeOptions } from './client.ts'
import { confirm, yesOption } from './confirm.ts'
import { readRow, setFields, unsetField } from './row-edits.ts'
import { describeWarning, printFoundRows, printReadAs, printWarnings, RowListing } from './row-listing.ts'
import type { TableAddress } from './tables.ts'
import { addressOf, describeTable, listTables, parentOption } from './tables.ts'

const queryOptions = {
  index: { value: 'NAME', once: true, what: 'the index to query (default: the primary key)' },
  eq: { value: 'VALUE', many: true, what: "the index's first field equals VALUE; repeat for its later fields" },
  gt: { value: 'VALUE', once: true, what: 'the first index field without an --eq is greater than VALUE' },
  gte: { value: 'VALUE', once: true, what: 'the first index field without an --eq is at least VALUE' },
  lt: { value: 'VALUE', once: true, what: 'the first index field without an --eq is less than VALUE' },
  lte: {
    value: 'VALUE',
    once: true,
    what: 'the first index field without an --eq is at most VALUE; a date includes the whole UTC day'
  },
  prefix: { value: 'TEXT', once: true, what: 'the first index field without an --eq begins with TEXT' },
  contains: {
    value: 'TEXT', once: true, what: 'only rows with TEXT in any field, ignoring case and accents; scans the rows'
  },
  field: { value: 'FIELD', once: true, what: 'with --contains: look only in this field' },
  reverse: { what: 'in descending order' },
  limit: { value: 'N', what: 'at most N rows (default: 100 for tabular output on a terminal, else all)' },
  after: { value: 'CURSOR', what: 'continue from this cursor, for the next page' }
} as const

const rowsOptions = {
  ...queryOptions,
  set: {
    value: 'FIELD=VALUE', many: true, what: "change a field's value, keeping its type; FIELD:=JSON sets any type"
  },
  unset: { value: 'FIELD', many: true, what: 'remove a field' },
  insert: { value: 'JSON', once: true, what: 'add this row; pass - to read it from standard input' },
  replace: { value: 'JSON', once: true, what: 'replace the whole row; pass - to read it from standard input' },
  delete: { what: 'delete the row' },
  ...parentOption,
  ...csvOption,
  ...yesOption,
  ...nodeOptions
} as const

type Options = ParsedOptions<typeof rowsOptions>

interface Session {
  readonly client: AdminClient
  readonly address: TableAddress
  readonly options: Options
  readonly output: Output
}

const wordings = {
  insert: { verb: 'adds', done: 'Added' },
  put: { verb: 'changes', done: 'Changed' },
  del: { verb: 'deletes', done: 'Deleted' }
}

const checks = {
  nothing: "The application's schema has not checked this row.",
  description: "The table's description allows this. Rules that only the application knows were not checked."
}

export const rows = command({
  summary: 'Reads the rows of a table by key, index or text; or adds, changes or deletes one, after confirmation.',
  notes: `${nodeHelp} Give one KEY argument per key field. A KEY such as 17 matches either the number or the ` +
    'string; if both exist, write 17::number or 17::string. The exit code is 1 if no row has the key.',
  words: 'NODE TABLE [KEY…]',
  options: rowsOptions,
  takesNegativeNumbers: true,
  examples: [
    ['rows db1:9000 orders 17', 'one row'],
    ['rows db1:9000 orders --index byStatus --eq open --csv > open.csv', 'for a spreadsheet'],
    ['rows db1:9000 customers --contains smith --field name', 'search for a substring'],
    ['rows db1:9000 orders 17 --set status=refunded', 'shows the change, and asks for confirmation']
  ],
  async run ([node = '', table, ...key], options, output) {
    const has = (name: string): boolean =>
      [options[name as keyof Options]].flat().some(value => value !== undefined && value !== false)
    const actions = [has('set') || has('unset'), has('insert'), has('replace'), has('delete')].filter(Boolean).length
    const isChange = actions > 0
    const query = Object.keys(queryOptions).find(has)
    if (actions > 1) throw new UsageError('Give only one of --insert, --replace, --delete, and --set with --unset')
    if (query !== undefined && (isChange || key.length > 0)) {
      throw new UsageError(`--${query} is for listing rows, and cannot be combined with a key or a change`)
    }
    if (has('field') && !has('contains')) throw new UsageError('--field needs --contains')
    if (options.contains === '' || options.field === '') throw new UsageError('--contains and --field cannot be empty')
    if (isChange && options.csv) throw new UsageError('--csv is only for reading')
    if (isChange && !has('insert') && key.length === 0) throw new UsageError('Give the key of the row')
    const format = rowFormatOf(options, output)
    const client = await AdminClient[isChange ? 'forChange' : 'of'](node, options, 'data')
    const session = { client, address: addressOf(table, options), options, output }

    if (options.insert !== undefined) return await insert(session, key, await readRow(options.insert, output))
    if (key.length === 0) return await list(session, format)
    const found = await client.call('row', { ...session.address, key: key.map(typed) })
    printReadAs(output, found.readAs)
    if (found.version === null) {
      output.note(`There is no row ${printableInLine(key.join(' '))}`)
      return false
    }
    if (isChange) return await change(session, found)
    await printFoundRows(output, format, [[{ ...found, row: rowOf(found) } as FoundRow]], false)
    return true
  }
})

function typed (text: string | undefined): object | undefined {
  return text === undefined ? undefined : { typed: text }
}

function rowOf ({ row }: Replies['row'][1]): FoundRow['row'] {
  if (row === null) throw new UsageError('The value at this key is not a JSON object: use --replace or --delete')
  return row
}

async function hasKeyFields ({ client, address }: Session): Promise<boolean> {
  return (await listTables(client, address))[0]?.key !== null
}

/** Resolves with false if a search was stopped before its end. */
async function list (session: Session, format: RowFormat): Promise<boolean> {
  const { client, address, options, output } = session
  const { index, eq, gt, gte, lt, lte, prefix, reverse, after, contains, field } = options
  const isPaged = format === 'table' && output.isTerminal
  const limit = wholeNumberOf('limit', options.limit) ?? (isPaged ? adminLimits.pageItems : Infinity)
  const showsKey = !await hasKeyFields(session)
  const listing = new RowListing(client, {
    ...{ ...address, index, reverse, after, contains, field },
    ...{ eq: eq.map(typed), gt: typed(gt), gte: typed(gte), lt: typed(lt), lte: typed(lte), prefix }
  })
  const pages = contains === undefined ? listing.list(limit) : listing.search(limit, output, shutdownSignal())
  const count = await printFoundRows(output, format, pages, showsKey)
  const { cursor, examined, readAs, warnings } = listing
  printReadAs(output, readAs)
  printWarnings(output, warnings)
  if (cursor === null) {
    const isByKey = index === undefined && [...eq, gt, gte, lt, lte, prefix].some(value => value !== undefined)
    if (count === 0) output.note(`No row matches${isByKey ? '. Without --index, the search is by the key.' : ''}`)
  } else if (count < limit) {
    output.note(`The search was stopped after ${counted(examined, 'row')}. To continue, add --after ${cursor}`)
    return false
  } else {
    output.note(`There ${contains === undefined ? 'are' : 'may be'} more rows: raise --limit, or add --after ${cursor}`)
  }
  return true
}

async function insert (session: Session, key: string[], row: Row): Promise<boolean> {
  if (key.length > 0 && await hasKeyFields(session)) throw new UsageError('Leave out the key: it is in the row')
  return await write(session, 'insert', { row, key: key.length > 0 ? key : undefined })
}

async function change (session: Session, found: Replies['row'][1]): Promise<boolean> {
  const { options, output } = session
  const seen = { key: found.key, ifVersion: found.version }
  if (options.delete) return await write(session, 'del', seen)
  const row = options.replace === undefined ? rowOf(found) : await readRow(options.replace, output)
  for (const path of options.unset) unsetField(row, path)
  const typed = setFields(row, options.set)
  return await write(session, 'put', { ...seen, row, keepTtl: true, ...typed.length > 0 && { typed } })
}

/** Shows what a dry run changes, asks, and then sends the same operation. */
async function write (
  { client, address, options, output }: Session, type: keyof typeof wordings, fields: Row
): Promise<boolean> {
  const operations = [{ type, ...address, ...fields }]
  const { results } = await client.call('write', { operations, dryRun: true })
  const { key = fields.key as unknown[], changes = [], checked, warnings = [] } = results?.[0] ?? {}
  const name = `the row ${key?.map(printableJson).join(' ')}`
  if (type === 'put' && changes.length === 0) {
    await output.print({ key, changes }, `Nothing was changed: ${name} has these values already`)
    return true
  }
  const plan = [
    `This ${wordings[type].verb} ${name} of ${describeTable(client, address)}`,
    ...changes.map(field => `  ${printableInLine(field.path)}: ${describeChange(field, type === 'put')}`),
    ...warnings.map(describeWarning),
    ...type === 'del' ? [] : [checks[checked ?? 'nothing']]
  ]
  if (!await confirm(output, plan.join('\n'), options.yes)) return false
  // Without the idempotency key, a request that a proxy repeats would fail, and wrongly report that nothing was
  // changed.
  await client.call('write', { operations, log: true, idempotencyKey: randomUUID() })
  await output.print({ key, changes }, `${wordings[type].done} ${name}`)
  return true
}

function describeChange ({ before, after, types }: FieldChange, showsBoth: boolean): string {
  const sides = [before, after].filter(value => showsBoth || value !== undefined)
    .map(value => value === undefined ? '(no such field)' : printableJson(value))
  return sides.join(' -> ') + (types === undefined ? '' : `  Warning: its type changes from ${types.join(' to ')}`)
}
