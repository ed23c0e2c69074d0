/** The shop's catalog in PostgreSQL. Each list is one prepared statement, which reads the index in order. */
import type { PostgresPool } from './postgres-pool.ts'
import type { Catalog, List, ListQuery, Offer, PriceChange } from './shop-lists.ts'
import { categoryCount, offersPerPage, pageCount } from './shop-lists.ts'
import { runCalls } from './shop.ts'

/**
 * The index ends with the id, so that a page continues after the last row of the one before it without a sort or an offset. A generic
 * plan spares the planning of each statement that has a bound.
 */
const schema = `
create table offers (id int primary key, category int not null, price int not null, "inStock" boolean not null, text text not null);
create index on offers (category, price, id);
alter database postgres set plan_cache_mode = force_generic_plan;
`

export interface Statement {
  name: string
  text: string
  values: unknown[]
}

interface Postgres {
  poolOf (size: number): PostgresPool
  insertAll (tables: Record<string, object[]>): Promise<void>
  customerOf (session: string): Statement
}

function changeOf ({ id, price }: PriceChange): Statement {
  return { name: 'price', text: 'update offers set price = $2 where id = $1', values: [id, price] }
}

/** `after` is the last row of the page before. */
function statementOf ({ category, priceMin, reverse, inStock, isCount }: ListQuery, after: Offer | undefined): Statement {
  const page = (name: string, condition: string, order: string, ...values: unknown[]): Statement => ({
    name,
    text: `select * from offers where category = $1 ${condition} order by ${order} limit ${offersPerPage}`,
    values: [category, ...values]
  })
  if (isCount === true) return { name: 'count', text: 'select count(*)::int from offers where category = $1', values: [category] }
  if (after !== undefined) return page('later page', 'and (price, id) > ($2, $3)', 'price, id', after.price, after.id)
  if (priceMin !== undefined) return page('from a price', 'and price >= $2', 'price, id', priceMin)
  if (inStock !== undefined) return page('filtered', 'and "inStock" = $2', 'price, id', inStock)
  return reverse === true ? page('dearest', '', 'price desc, id desc') : page('cheapest', '', 'price, id')
}

export function postgresCatalog ({ poolOf, insertAll, customerOf }: Postgres): Catalog {
  /** By category and page. */
  const cursors: Array<Array<Offer | undefined>> = []
  const listOf = (query: ListQuery): Statement => statementOf(query, cursors[query.category]?.[query.page ?? 0])
  return {
    async fill (offers) {
      await poolOf(1).query(schema)
      await insertAll({ offers })
    },
    async loadCursors () {
      for (let category = 0; category < categoryCount; category++) {
        const ofCategory: Array<Offer | undefined> = cursors[category] = [undefined]
        for (let page = 0; page < pageCount - 1; page++) ofCategory.push((await poolOf(1).query(listOf({ category, page }))).rows.at(-1))
      }
    },
    async changePrice (change, { poolSize }) {
      await poolOf(poolSize).query(changeOf(change))
    },
    async list ({ session, query, change }, { style, poolSize }) {
      const connection = await poolOf(poolSize).connect()
      try {
        // A connection runs its statements in order, so a pipeline can begin with the update.
        const [, customer, rows] = await runCalls(style, [
          async () => change === undefined || await connection.query(changeOf(change)),
          async () => (await connection.query(customerOf(session))).rows[0],
          async () => (await connection.query(listOf(query))).rows
        ])
        return { customer, found: query.isCount === true ? (rows as [{ count: number }])[0].count : rows } as List
      } finally {
        connection.release()
      }
    },
    contents: async () => (await poolOf(1).query('select * from offers')).rows
  }
}
