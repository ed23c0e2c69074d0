/** The shop's catalog in a table of quorum-level. */
import type * as Table from '../../../lib/add-ons/table/index.ts'
import type { Catalog, List, ListQuery, Offer, PriceChange } from './shop-lists.ts'
import { categoryCount, offersPerPage, pageCount } from './shop-lists.ts'
import { runCalls } from './shop.ts'

const INDEX = 'byCategory'

export const catalogOptions = { key: ['id'], indexes: { [INDEX]: ['category', 'price'] } } as const

export function levelCatalog (offers: Table.Table, customerOf: (session: string) => Promise<unknown>): Catalog {
  /** By category and page. */
  const cursors: Array<Array<string | undefined>> = []
  const changePrice = async ({ id, price }: PriceChange): Promise<void> => {
    await offers.update(id, row => ({ ...row, price }))
  }
  const pageOf = ({ category, page = 0, priceMin, reverse = false, inStock }: ListQuery) => offers.find(INDEX, {
    eq: [category],
    gte: priceMin,
    after: cursors[category]?.[page],
    reverse,
    limit: offersPerPage,
    filter: inStock === undefined ? undefined : row => (row as Offer).inStock === inStock
  })
  return {
    changePrice,
    async fill (rows) {
      await offers.ready()
      await offers.putMany(rows)
    },
    async loadCursors () {
      for (let category = 0; category < categoryCount; category++) {
        const ofCategory: Array<string | undefined> = cursors[category] = [undefined]
        for (let page = 0; page < pageCount - 1; page++) ofCategory.push((await pageOf({ category, page })).cursor!)
      }
    },
    async list ({ session, query, change }, { style }) {
      if (change !== undefined) await changePrice(change)
      const [customer, found] = await runCalls(style, [
        () => customerOf(session),
        async () => query.isCount === true ? await offers.count(INDEX, { eq: [query.category] }) : (await pageOf(query)).rows
      ])
      return { customer, found } as List
    },
    contents: async () => await Array.fromAsync(offers.iterate('primary')) as Offer[]
  }
}
