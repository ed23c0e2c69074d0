import { reviewData } from '../checkout/data.ts'
import { measureRates, webColumns } from '../checkout/rates.ts'
import { embeddedRows, manyProductsRow } from '../checkout/rows.ts'
import { withWebServers } from '../checkout/systems.ts'
import { pgPackage } from '../peer-packages.ts'
import { reviewTables } from '../processes/shop-pages.ts'
import type { Scenario } from '../scenario.ts'

export const embedded: Scenario = {
  name: 'embedded',
  title: 'Whole requests on embedded members',
  about: 'Three HTTP servers that each hold a member, beside three on PostgreSQL with two synchronous standbys ' +
    `(${pgPackage}, prepared statements, the faster of two pool sizes). Both cache all data. ` +
    'A page reads a session, its customer, a product and its 20 newest reviews, and one in 20 first inserts a review. ' +
    'It finds the reviews by a secondary index. In the page by key, their key is product, time and ID, which PostgreSQL has as a covering index. ' +
    'The page of many products has 160,000 reviews of 8,000 products, whose popularity is Zipfian. ' +
    'The checkout is that of the scenario checkout. "PostgreSQL" awaits each statement, and "pipelined" sends all of a request at once. ' +
    'Rates are medians of alternating rounds, and ratios are medians of those of each round. ' +
    'Each page is verified, and so are the stock, orders, jobs and reviews on each member.',
  parts: embeddedRows.map(({ part }) => part),
  columns: webColumns,
  measure (bench) {
    const tables = reviewTables.filter(table => table !== 'many_reviews' || bench.parts.includes(manyProductsRow.part))
    return withWebServers(bench, reviewData(tables), async systems => {
      const rows = await measureRates(bench, embeddedRows.filter(({ part }) => bench.parts.includes(part)), systems)
      bench.note('verifying')
      return rows
    })
  }
}
