import type { IndexReport, TableReport } from '../../../add-ons/http-api/protocol.ts'
import { counted, decimal } from '../../../add-ons/monitor/format.ts'
import type { CheckReport } from '../../../add-ons/table/types.ts'
import { command, UsageError } from '../command.ts'
import type { Output } from '../output.ts'
import { printableInLine, printableJson } from '../printable.ts'
import type { Row } from '../rows-output.ts'
import { csvOption, printRows, rowFormatOf } from '../rows-output.ts'
import { AdminClient, nodeHelp, nodeOptions } from './client.ts'
import { confirm, yesOption } from './confirm.ts'

export interface TableAddress {
  readonly table: string | undefined
  readonly sublevel?: readonly string[]
}

export const parentOption = {
  sublevel: { value: 'NAME', many: true, what: 'the sublevel that contains the table; repeat for a nested sublevel' }
} as const

export const tables = command({
  summary: 'Lists the tables with their keys and indexes; or checks or repairs the indexes of one table.',
  notes: `${nodeHelp} The exit code is 1 if --check finds a problem, or if one remains after --repair.`,
  words: 'NODE [TABLE]',
  options: {
    check: { what: 'compare the rows with the indexes, and change nothing' },
    repair: { what: 'add missing index entries and delete stale ones, after confirmation' },
    ...parentOption,
    ...csvOption,
    ...yesOption,
    ...nodeOptions
  },
  examples: [
    ['tables db1:9000', 'all tables'],
    ['tables db1:9000 orders --repair', 'after a put, del or load has bypassed the table']
  ],
  async run ([node = '', table], options, output) {
    const { check, repair } = options
    const address = addressOf(table, options)
    const format = rowFormatOf(options, output)
    if (!check && !repair) {
      const reports = await listTables(await AdminClient.of(node, options, 'data'), address)
      const rows = reports.flatMap(report => format === 'json' ? { ...report } : indexRows(report))
      if (await printRows(output, format, [rows]) === 0) output.note('There is no table')
      for (const advice of reports.flatMap(adviceOnFailures)) output.note(advice)
      return true
    }
    if (table === undefined) throw new UsageError('Give the table to check or repair')
    if (options.csv) throw new UsageError('--csv is only for listing')
    const client = await (repair ? AdminClient.forChange(node, options) : AdminClient.of(node, options))
    // Reject a wrong name before asking for confirmation.
    await listTables(client, address)
    const plan = `This repairs the indexes of ${describeTable(client, address)}. It changes no row`
    if (repair && !await confirm(output, plan, options.yes)) return false
    const report = await client.call('check', { ...address, repair }, ({ rows, entries }) => {
      output.count(() => `checked: ${decimal(entries)} index entries, ${counted(rows, 'row')}`)
    })
    return await printReport(report, repair, output)
  }
})

export function addressOf (table: string | undefined, { sublevel }: { sublevel: readonly string[] }): TableAddress {
  return { table, ...sublevel.length > 0 && { sublevel } }
}

export function describeTable (client: AdminClient, { table, sublevel = [] }: TableAddress): string {
  return `the table ${printableInLine([...sublevel, table].join(' > '))} on ${client.label}`
}

export async function listTables (client: AdminClient, address: TableAddress): Promise<TableReport[]> {
  const reports: TableReport[] = []
  await client.call('tables', address, report => { reports.push(report) })
  return reports
}

function indexRows ({ name, sublevel = [], key, indexes = [], unreadable }: TableReport): Row[] {
  const table = [...sublevel, name].join(' > ')
  return [
    { table, index: 'primary', fields: key?.join(', ') ?? null, options: 'unique', state: unreadable ?? 'ready' },
    ...indexes.map(index => ({ table, ...describeIndex(index) }))
  ]
}

function describeIndex (index: IndexReport): Row {
  const { name, fields, unique, each, lower, where, missing } = index
  const options = [
    unique && 'unique',
    each && `each ${each}`,
    where && `where ${JSON.stringify(where)}`,
    missing && `missing ${JSON.stringify(missing)}`
  ]
  return {
    index: name,
    fields: fields.map(field => lower?.includes(field) === true ? `lower(${field})` : field).join(', '),
    options: options.filter(Boolean).join(', '),
    state: stateOf(index)
  }
}

/** Includes the last step's time, since nothing else distinguishes a killed build from a running one. */
function stateOf ({ ready, rows = 0, lastStepAt, failure }: IndexReport): string {
  if (ready) return 'ready'
  if (failure !== undefined) return `failed: ${failure.message}`
  const when = lastStepAt === undefined ? '' : `, last step at ${new Date(lastStepAt).toISOString()}`
  return `not built: ${counted(rows, 'row')} so far${when}`
}

function adviceOnFailures ({ name, sublevel = [], indexes = [] }: TableReport): string[] {
  return indexes.filter(({ failure }) => failure !== undefined).map(index => printableInLine(
    `The build of the index ${index.name} of ${[...sublevel, name].join(' > ')} has stopped: ` +
    `${index.failure?.message}. Correct that, and let the application call ready() again; or drop the index` +
    (index.unique ? '. Until then, it refuses writes of the values that it already has' : '')))
}

/** Resolves with whether no fault is left. */
async function printReport (report: CheckReport, isRepaired: boolean, output: Output): Promise<boolean> {
  const { rows, missing, stale, duplicates, invalid, otherTimeForms = [] } = report
  const faults = [
    ...!isRepaired && missing + stale > 0 ? ['To correct the entries, use --repair'] : [],
    ...duplicates.map(({ index, values, keys }) =>
      `The rows ${keys.map(printableJson).join(' and ')} both have ${printableJson(values)} in the unique index ` +
      `${printableInLine(index)}: change one, and repair again`),
    ...invalid.map(key =>
      `The value at ${printableJson(key)} is not a JSON object, is stored under the wrong key, or cannot be indexed`)
  ]
  const [lacking, surplus] = isRepaired ? ['added', 'deleted'] : ['missing', 'stale']
  const entries = `${decimal(missing)} ${lacking}, ${decimal(stale)} ${surplus}`
  await output.print(report, [`Checked ${counted(rows, 'row')}. Index entries: ${entries}`, ...faults].join('\n'))
  if (otherTimeForms.length > 0) {
    output.note('These rows have an indexed time in another form than 2026-01-31T09:30:00.000Z, so a query can miss ' +
      `them, and a unique time can be taken twice: ${otherTimeForms.map(printableJson).join(', ')}`)
  }
  return faults.length === 0
}
