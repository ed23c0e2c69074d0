/** The shop in PostgreSQL, with prepared statements, at its default isolation level. */
import { postgresCatalog } from './postgres-catalog.ts'
import type { PostgresPool } from './postgres-pool.ts'
import { postgresPool } from './postgres-pool.ts'
import type { Page, ReviewTable } from './shop-pages.ts'
import { reviewsPerPage } from './shop-pages.ts'
import type { Shop } from './shop.ts'
import { runCalls } from './shop.ts'

/**
 * The free space in the pages of `products` lets an update of the stock leave the indexes alone. The key of `keyed_reviews` is a covering
 * index, which allows index-only scans.
 */
const schema = `
create table customers (id int primary key, text text);
create table products (id int primary key, category int, price int, stock int, text text) with (fillfactor = 80);
create index on products (category, price);
create table orders (id uuid primary key, customer int, items int[], status text, created_at bigint, text text);
create index on orders (customer, created_at);
create index on orders (status, created_at);
create table jobs (id bigint generated always as identity primary key, run_at timestamptz default now(), payload jsonb);
create index on jobs (run_at);
create table sessions (id text primary key, customer int, text text);
create table reviews (id uuid primary key, product int, customer int, "createdAt" float8, text text);
create index on reviews (product, "createdAt");
create table many_reviews (like reviews including indexes);
create table keyed_reviews (like reviews, primary key (product, "createdAt", id) include (customer, text));
`

const newestReviews = (table: ReviewTable): string => `select * from ${table} where product = $1 order by "createdAt" desc limit ${reviewsPerPage}`
const customerOfSession = 'select customers.* from sessions join customers on customers.id = customer where sessions.id = $1'

export interface PostgresShop extends Shop {
  vacuumCatalog (): Promise<unknown>
  /** The size of all tables, with their indexes. */
  dataBytes (): Promise<number>
}

export function postgresShop (port: number, installed: string): PostgresShop {
  const pools: Record<number, PostgresPool> = {}
  const poolOf = (size: number): PostgresPool => (pools[size] ??= postgresPool(port, installed, size))
  const rowsOf = async (text: string, values?: unknown[]): Promise<any[]> => (await poolOf(1).query(text, values)).rows
  async function insertAll (tables: Record<string, object[]>): Promise<void> {
    for (const [name, rows] of Object.entries(tables)) {
      await rowsOf(`insert into ${name} select * from json_populate_recordset(null::${name}, $1)`, [JSON.stringify(rows)])
    }
    await rowsOf('vacuum analyze')
  }
  return {
    catalog: postgresCatalog({ poolOf, insertAll, customerOf: session => ({ name: 'visitor', text: customerOfSession, values: [session] }) }),
    vacuumCatalog: () => rowsOf('vacuum offers'),
    dataBytes: async () => (await rowsOf('select sum(pg_total_relation_size(relid))::float8 from pg_stat_user_tables'))[0].sum,
    async fill (customers, products) {
      await rowsOf(schema)
      await insertAll({ customers, products })
    },
    async checkout ({ id, customer, items, status, createdAt, text }, { style, poolSize }) {
      const connection = await poolOf(poolSize).connect()
      const prepared = (name: string, sql: string, ...values: unknown[]) => () => connection.query({ name, text: sql }, values)
      try {
        // A pipeline can include the commit, because that rolls back if a statement has failed.
        await runCalls(style, [
          () => connection.query('begin'),
          prepared('customer', 'select * from customers where id = $1', customer),
          ...items.map(item => prepared('stock', 'update products set stock = stock - 1 where id = $1 returning *', item)),
          prepared('order', 'insert into orders values ($1, $2, $3, $4, $5, $6)', id, customer, items, status, createdAt, text),
          prepared('job', 'insert into jobs (payload) values ($1)', { order: id }),
          () => connection.query('commit')
        ])
      } finally {
        connection.release()
      }
    },
    contents: async () => ({
      products: await rowsOf('select id, stock from products'),
      orders: await rowsOf('select items from orders'),
      jobs: (await rowsOf('select count(*)::int from jobs'))[0].count
    }),
    fillPages: (sessions, reviews) => insertAll({ sessions, reviews, keyed_reviews: reviews }),
    fillManyReviews: reviews => insertAll({ many_reviews: reviews }),
    async page ({ table, session, product, review }, { style, poolSize }) {
      const connection = await poolOf(poolSize).connect()
      const all = async (name: string, text: string, ...values: unknown[]): Promise<any[]> => (await connection.query({ name, text }, values)).rows
      const one = async (name: string, text: string, value: unknown): Promise<any> => (await all(name, text, value))[0]
      try {
        // A connection runs its statements in order, so a pipeline can begin with the insert.
        const [, customer, productRow, reviews] = await runCalls(style, [
          async () => review === undefined || await all(`add to ${table}`, `insert into ${table} values ($1, $2, $3, $4, $5)`,
            review.id, review.product, review.customer, review.createdAt, review.text),
          () => one('visitor', customerOfSession, session),
          () => one('product', 'select * from products where id = $1', product),
          () => all(table, newestReviews(table), product)
        ])
        return { customer, product: productRow, reviews } as Page
      } finally {
        connection.release()
      }
    },
    countReviews: async table => (await rowsOf(`select count(*)::int from ${table}`))[0].count
  }
}
