/** The shop of the scenarios `checkout` and `embedded`: what is the same for quorum-level and PostgreSQL. */
import { randomInt, randomUUID } from 'node:crypto'
import { valueOf } from './entries.ts'
import type { Catalog } from './shop-lists.ts'
import type { Page, Review, ReviewTable, Session, Visit } from './shop-pages.ts'

export interface Customer {
  id: number
  text: string
}

export interface Cart {
  customer: number
  /** Product IDs in ascending order, so that the row locks of PostgreSQL cannot deadlock. */
  items: number[]
}

export interface Order extends Cart {
  id: string
  status: string
  createdAt: number
  text: string
}

export interface Product {
  id: number
  category: number
  price: number
  stock: number
  text: string
}

/** Whether a request awaits each call before the next, or makes all of them at once. */
export type Style = 'sequential' | 'concurrent'

export interface ShopOptions {
  style: Style
  /** The connections of this process to PostgreSQL. A client of quorum-level has one. */
  poolSize: number
  /** The same tables are declared as strict, with schemas of zod. Only this tree takes it. */
  isStrict?: boolean
}

export interface ShopContents {
  products: Array<Pick<Product, 'id' | 'stock'>>
  orders: Array<Pick<Order, 'items'>>
  jobs: number
}

export interface Shop {
  readonly catalog: Catalog
  fill (customers: Customer[], products: Product[]): Promise<void>
  /** One transaction: reads the customer, takes each item from the stock, inserts the order, and adds a job. */
  checkout (order: Order, options: ShopOptions): Promise<void>
  contents (): Promise<ShopContents>
  fillPages (sessions: Session[], reviews: Review[]): Promise<void>
  fillManyReviews (reviews: Review[]): Promise<void>
  /** Inserts the visit's review, if it has one. Then reads the session, its customer, the product and its newest reviews. */
  page (visit: Visit, options: ShopOptions): Promise<Page>
  countReviews (table: ReviewTable): Promise<number>
}

export const productCount = 10_000
export const initialStock = 1_000_000_000
export const customerCount = 1000
export const textBytes = 100
const itemsPerCart = 3

/** Every hot cart has the last product. */
export function randomCart (isHot: boolean): Cart {
  const items = new Set(isHot ? [productCount - 1] : [])
  while (items.size < itemsPerCart) items.add(randomInt(productCount))
  return { customer: randomInt(customerCount), items: [...items].sort((a, b) => a - b) }
}

export function orderFor ({ customer, items }: Cart): Order {
  return { id: randomUUID(), customer, items, status: 'new', createdAt: Date.now(), text: valueOf(textBytes) }
}

export function fillShop (shop: Shop): Promise<void> {
  const customers = Array.from({ length: customerCount }, (_, id) => ({ id, text: valueOf(textBytes) }))
  const products = Array.from({ length: productCount }, (_, id) =>
    ({ id, category: id % 50, price: randomInt(1000), stock: initialStock, text: valueOf(textBytes) }))
  return shop.fill(customers, products)
}

/** Resolves with the results of the calls. */
export async function runCalls (style: Style, calls: ReadonlyArray<() => Promise<unknown>>): Promise<unknown[]> {
  if (style === 'concurrent') return await Promise.all(calls.map(call => call()))
  const results = []
  for (const call of calls) results.push(await call())
  return results
}

/** Throws unless each acknowledged checkout has one order and one job, and each product's stock matches the orders. */
export function verifyShop ({ products, orders, jobs }: ShopContents, checkouts: number): void {
  if (orders.length !== checkouts || jobs !== checkouts) {
    throw new Error(`${checkouts} checkouts were acknowledged, and there are ${orders.length} orders and ${jobs} jobs`)
  }
  if (products.length !== productCount) throw new Error(`there are ${products.length} of ${productCount} products`)
  const ordered = new Uint32Array(productCount)
  for (const { items } of orders) for (const id of items) ordered[id]!++
  for (const { id, stock } of products) {
    const taken = initialStock - stock
    if (taken !== ordered[id]) throw new Error(`product ${id} is in ${ordered[id]} orders, and its stock has fallen by ${taken}`)
  }
}
