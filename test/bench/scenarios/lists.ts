import { catalogData } from '../checkout/data.ts'
import { measureRates, webColumns } from '../checkout/rates.ts'
import { listRows } from '../checkout/rows.ts'
import { withWebServers } from '../checkout/systems.ts'
import { pgPackage } from '../peer-packages.ts'
import type { Scenario } from '../scenario.ts'

export const lists: Scenario = {
  name: 'lists',
  title: 'Lists on embedded members',
  about: 'Three HTTP servers that each hold a member, beside three on PostgreSQL with two synchronous standbys ' +
    `(${pgPackage}, pipelined prepared statements with generic plans, a vacuum before each round, the faster of two pool sizes). ` +
    'Both cache all data. A request reads a session, its customer, and 20 of 10,000 products in 50 categories, by an index on ' +
    'category and price. With writes, one request in 20 first changes a price. ' +
    'Rates are medians of alternating rounds, and ratios are medians of those of each round. ' +
    'Each list is verified, and at the end each member\'s lists are compared with its rows.',
  parts: listRows.map(({ part }) => part),
  columns: webColumns.filter(({ key }) => !key.startsWith('postgres')),
  measure: bench => withWebServers(bench, catalogData, async systems => {
    const rows = await measureRates(bench, listRows.filter(({ part }) => bench.parts.includes(part)), systems)
    bench.note('verifying')
    return rows
  })
}
