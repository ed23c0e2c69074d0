/** The shop in tables and a queue of quorum-level, through a client or on a member. */
import { z } from 'zod'
import type { Replicator, ReplicatorOptions } from '../../../index.ts'
import type * as Client from '../../../lib/add-ons/client/index.ts'
import type * as Queue from '../../../lib/add-ons/queue/index.ts'
import type * as Table from '../../../lib/add-ons/table/index.ts'
import { catalogOptions, levelCatalog } from './level-catalog.ts'
import { addOnOf, clientSecret } from './remote.ts'
import type { Page, ReviewTable, Session } from './shop-pages.ts'
import { reviewsPerPage } from './shop-pages.ts'
import type { Order, Product, Shop, ShopContents } from './shop.ts'
import { runCalls } from './shop.ts'

export type ShopOwner = Table.TableOwner & Queue.QueueOwner

export interface MemberConfig {
  system: 'member'
  location: string
  port: number
  replicator: ReplicatorOptions
  /** The URL of another build's index.js. */
  library: string | undefined
  /** By default, LevelDB's block cache holds all data, as the buffers of PostgreSQL do. */
  blockCacheBytes: number | undefined
}

const rowsPerFill = 250
const roomyCacheBytes = 256 * 1024 * 1024

const schemas = {
  customers: z.object({ id: z.int(), text: z.string() }),
  products: z.object({ id: z.int(), category: z.int(), price: z.int().min(0), stock: z.int().min(0), text: z.string() }),
  orders: z.object({
    id: z.uuid(), customer: z.int(), items: z.array(z.int()), status: z.enum(['new', 'paid']), createdAt: z.number(), text: z.string()
  })
}

/** `library` is the URL of another build's index.js. */
export async function connectClient (port: number, library: string | undefined): Promise<ShopOwner> {
  const { connect } = await import(addOnOf('client', library)) as typeof Client
  return connect({ peers: [{ host: '127.0.0.1', port }], secret: clientSecret, timeoutMs: 60_000 })
}

/** Resolves when the member is ready, for which the others must be starting too. */
export async function startMember ({ location, port, replicator, library, blockCacheBytes }: MemberConfig): Promise<Replicator<any>> {
  // Loaded here, so that the process of a client has neither.
  const [{ ClassicLevel }, { Replicator }] = await Promise.all([import('classic-level'), library === undefined ? import('../../../index.ts') : import(library)])
  const member = Replicator(new ClassicLevel(location, { cacheSize: blockCacheBytes ?? roomyCacheBytes }), replicator)
  await member.listen({ host: '127.0.0.1', port })
  await member.ready()
  return member
}

/** `library` is the URL of the index.js that `db` comes from. Default: this tree. */
export async function levelShop (db: ShopOwner, library?: string): Promise<Shop> {
  const { queue } = await import(addOnOf('queue', library)) as typeof Queue
  const { table } = await import(addOnOf('table', library)) as typeof Table
  const declare = (optionsFor: (schema: z.ZodType<any, any>) => object) => ({
    customers: table(db, 'customers', { ...optionsFor(schemas.customers), key: ['id'] }),
    products: table(db, 'products', { ...optionsFor(schemas.products), key: ['id'], indexes: { byCategory: ['category', 'price'] } }),
    orders: table(db, 'orders', {
      ...optionsFor(schemas.orders), key: ['id'], indexes: { byCustomer: ['customer', 'createdAt'], byStatus: ['status', 'createdAt'] }
    })
  })
  const plain = declare(() => ({}))
  const strict = library === undefined ? declare(schema => ({ schema })) : undefined
  const { customers, products, orders } = plain
  const payments = queue(db, 'payments')
  const sessions = table(db, 'sessions', { key: ['id'] })
  const reviews = table(db, 'reviews', { key: ['id'], indexes: { byProduct: ['product', 'createdAt'] } })
  const keyedReviews = table(db, 'keyed_reviews', { key: ['product', 'createdAt', 'id'] })
  const manyReviews = table(db, 'many_reviews', { key: ['id'], indexes: { byProduct: ['product', 'createdAt'] } })
  const reviewsIn: Record<ReviewTable, { reviews: Table.Table, index: string }> = {
    reviews: { reviews, index: 'byProduct' },
    keyed_reviews: { reviews: keyedReviews, index: 'primary' },
    many_reviews: { reviews: manyReviews, index: 'byProduct' }
  }
  for (const each of [...Object.values(plain), ...Object.values(strict ?? {}), sessions, reviews, keyedReviews]) await each.ready()
  const customerOf = async (session: string): Promise<unknown> => await customers.get((await sessions.get(session) as Session).customer)
  return {
    catalog: levelCatalog(table(db, 'offers', catalogOptions), customerOf),
    async fill (customerRows, productRows) {
      await insertAll(customerRows, row => customers.insert(row))
      await insertAll(productRows, row => products.insert(row))
    },
    async checkout (order, { style, isStrict = false }) {
      const { customers, products, orders } = isStrict ? strict! : plain
      await db.transaction(tx => runCalls(style, [
        () => customers.get(order.customer, { tx }),
        ...order.items.map(id => () => products.update(id, row => ({ ...row, stock: (row as Product).stock - 1 }), { tx })),
        () => orders.insert(order, { tx }),
        () => payments.add({ order: order.id }, { tx })
      ]))
    },
    async contents () {
      const contents: ShopContents = { products: [], orders: [], jobs: (await payments.counts({ exact: true })).waiting }
      for await (const row of products.iterate('primary')) contents.products.push(row as Product)
      for await (const row of orders.iterate('primary')) contents.orders.push({ items: (row as Order).items })
      return contents
    },
    async fillPages (sessionRows, reviewRows) {
      await insertAll(sessionRows, row => sessions.insert(row))
      for (const each of [reviews, keyedReviews]) await insertAll(reviewRows, row => each.insert(row))
    },
    async fillManyReviews (rows) {
      await manyReviews.ready()
      await manyReviews.putMany(rows)
    },
    async page (visit, { style }) {
      const { reviews, index } = reviewsIn[visit.table]
      if (visit.review !== undefined) await reviews.insert(visit.review)
      const [customer, product, newest] = await runCalls(style, [
        () => customerOf(visit.session),
        () => products.get(visit.product),
        async () => (await reviews.find(index, { eq: [visit.product], reverse: true, limit: reviewsPerPage })).rows
      ])
      return { customer, product, reviews: newest } as Page
    },
    countReviews: name => reviewsIn[name].reviews.count(reviewsIn[name].index)
  }
}

async function insertAll<Row> (rows: Row[], insert: (row: Row) => Promise<unknown>): Promise<void> {
  for (let i = 0; i < rows.length; i += rowsPerFill) await Promise.all(rows.slice(i, i + rowsPerFill).map(insert))
}
