import type { Servers } from '../checkout/systems.ts'
import { chooseServers } from '../checkout/systems.ts'
import { Child } from '../child.ts'
import type { ClusterNode } from '../cluster.ts'
import type { FootprintMethods } from '../processes/footprint.ts'
import type { ImportMethod, TicketMethods } from '../processes/tickets.ts'
import { importedAgents } from '../processes/tickets.ts'
import { mediansOf } from '../repeat.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

type Client = Child<TicketMethods & FootprintMethods>

export const bulkRowNames = { all: 'putMany()', quarter: 'putMany(), a quarter of the rows', lone: 'a lone delMany() on a node' }
const insertCallers = [64, 512]
const updateNames = { closeAll: 'update by query', closeInPages: 'update by a loop over pages' }

export const tableBulk: Scenario = {
  name: 'table-bulk',
  title: 'Bulk writes of tables',
  about: 'One client imports the rows of the scenario "tables", with both indexes, and then updates and deletes a twentieth of them by a query. ' +
    'We update by updateMany(), and by a loop over pages of 500 rows, each in a transaction. PostgreSQL has two synchronous standbys, and its COPY reads a file. ' +
    'Then the coordinator imports a new table, and deletes all of it with one delMany() over an index. Each commit of --against imports a quarter ' +
    'of the rows with concurrent calls of insert(), and then does the same as this tree if it has those calls. The systems run one after the other, ' +
    "and all counts are verified. Each figure is the median of --repeats, after a warm-up. Memory is the peak of the client's anonymous memory.",
  columns: [
    { key: 'perSecond', title: 'rows/s', digits: 0, range: true },
    { key: 'gain', title: 'x the best insert()', digits: 2, range: true },
    { key: 'megabytes', title: 'MB', digits: 0 }
  ],
  async measure (bench) {
    const rows: Row[] = []
    for (const withServers of await chooseServers(bench)) {
      await withServers(async servers => {
        const client: Client = await Child.start('table-client', servers.config)
        rows.push(...await measureSystem(bench, servers, client).finally(() => client.kill()))
      })
    }
    const inserts = rows.filter(({ name }) => name.startsWith('insert()')).map(({ values }) => values.perSecond!)
    const { values } = rows.find(({ name }) => name === bulkRowNames.all)!
    if (inserts.length > 0) values.gain = values.perSecond! / Math.max(...inserts)
    return rows
  }
}

async function measureSystem ({ settings, note }: Bench, { config, commit, cluster }: Servers, client: Client): Promise<Row[]> {
  const { bulkRows, repeats, warmUpWrites } = settings
  const isPostgres = config.system === 'pg'
  const quarter = Math.ceil(bulkRows / 4)
  /** The tables with imported rows, the newest last. */
  const tables: string[] = []
  const importRows = async (count: number, method: ImportMethod): Promise<Row['values']> => {
    const table = `bulk${tables.length}`
    tables.push(table)
    await client.call('openTickets', table, ['byAgent', 'byMail'])
    const before = await client.call('footprint')
    await client.call('watchMemory')
    const perSecond = await client.call('importRate', table, count, method)
    const megabytes = (before.anonymousBytes + (await client.call('memoryGrowth')).anonymousBytes) / 1e6
    await client.call('verifyTickets', table, count)
    return { perSecond, ...!isPostgres && { megabytes } }
  }
  const load = async (name: string, count: number, method: ImportMethod): Promise<Row> => {
    note(name)
    const [values] = await mediansOf(repeats, [() => importRows(count, method)])
    return { name, values: values! }
  }

  note('warming up')
  const rows: Row[] = []
  if (commit !== undefined) {
    await importRows(warmUpWrites, 64)
    for (const callers of insertCallers) rows.push(await load(`insert(), c=${callers}, ${commit}`, quarter, callers))
    if (!await client.call('hasBulkCalls', tables[0]!)) return rows
  }
  const suffix = isPostgres ? ', PostgreSQL' : commit === undefined ? '' : `, ${commit}`
  await importRows(warmUpWrites, 'many')
  const warmUpTable = tables.at(-1)!
  if (isPostgres) await importRows(warmUpWrites, 'copy')
  // The smaller import comes first, because a process keeps the memory of its largest one.
  rows.push(await (isPostgres ? load('COPY, PostgreSQL', bulkRows, 'copy') : load(bulkRowNames.quarter + suffix, quarter, 'many')))
  rows.push(await load(isPostgres ? 'INSERT of 1,000 rows, PostgreSQL' : bulkRowNames.all + suffix, bulkRows, 'many'))
  note('update and delete by query')
  // The warm-up updates and deletes rows of its table. Each repeat then has a table of its own.
  for (let agent = 0; agent < importedAgents; agent += 2) await queryRates(client, warmUpTable, warmUpWrites, agent)
  const [rates] = await mediansOf(repeats, [repeat => queryRates(client, tables.at(-1 - repeat)!, bulkRows, 0)])
  for (const [name, perSecond] of Object.entries(rates!)) {
    rows.push({ name: name + suffix, values: { perSecond } })
  }
  if (cluster === undefined) return rows
  note(bulkRowNames.lone)
  await deleteNewTable(cluster.coordinator, 'lone', warmUpWrites)
  const [lone] = await mediansOf(repeats, [repeat => deleteNewTable(cluster.coordinator, `lone${repeat}`, bulkRows)])
  return [...rows, { name: bulkRowNames.lone + suffix, values: lone! }]
}

/** Each way to update takes the rows of its own agent, from `agent` on. The delete takes those of `agent`. */
async function queryRates (client: Client, table: string, count: number, agent: number): Promise<Row['values']> {
  const rates: Row['values'] = {}
  for (const [i, call] of (await client.call('updateCalls', table)).entries()) {
    rates[updateNames[call]] = await client.call('queryRate', table, count, call, agent + i)
  }
  return { ...rates, 'delete by query': await client.call('queryRate', table, count, 'deleteClosed', agent) }
}

async function deleteNewTable (node: ClusterNode, table: string, count: number): Promise<Row['values']> {
  await node.call('openTickets', table, ['byAgent', 'byMail'])
  await node.call('importRate', table, count, 'many')
  const perSecond = await node.call('deleteAllRate', table, count)
  await node.call('verifyTickets', table, 0)
  return { perSecond }
}
