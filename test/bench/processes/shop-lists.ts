/** The shop's lists, in the scenario `lists`: what is the same for quorum-level and PostgreSQL. */
import { deepStrictEqual } from 'node:assert'
import { randomInt } from 'node:crypto'
import { valueOf } from './entries.ts'
import { sessionOf } from './shop-pages.ts'
import type { Customer, ShopOptions } from './shop.ts'
import { customerCount, textBytes } from './shop.ts'

/** A row of the catalog, which has an index on category and price. Rows of one price are in the order of their ids. */
export interface Offer {
  id: number
  category: number
  price: number
  inStock: boolean
  text: string
}

/** A list of one category, the cheapest first unless `reverse` is set. */
export interface ListQuery {
  category: number
  /** The number of the page, from 0. A later page begins at the cursor of the one before it. */
  page?: number
  priceMin?: number
  reverse?: boolean
  /** A filter that half of the rows pass, and that no index covers. */
  inStock?: boolean
  /** Asks for the number of rows, in place of a page. */
  isCount?: boolean
}

export type PriceChange = Pick<Offer, 'id' | 'price'>

/** A request for a list. */
export interface Listing {
  session: string
  query: ListQuery
  /** The price is changed before the list is read. */
  change?: PriceChange
}

export interface List {
  customer: Customer
  found: Offer[] | number
}

export interface Catalog {
  fill (offers: Offer[]): Promise<void>
  /** Fetches and keeps the cursors of each category's pages. A visitor would send them with the request. */
  loadCursors (): Promise<void>
  changePrice (change: PriceChange, options: ShopOptions): Promise<void>
  /** Changes the price, if the listing has one. Then reads the session, its customer and the list. */
  list (listing: Listing, options: ShopOptions): Promise<List>
  /** All rows, read by their primary key. */
  contents (): Promise<Offer[]>
}

export const offersPerPage = 20
export const categoryCount = 50
export const pageCount = 6
const offerCount = 10_000
const priceLimit = 1000
/** Four tenths of a category's 200 rows are dearer than this, so that every page is full. */
const priceMinLimit = 600
const requestsPerChange = 20

/** What each kind of list adds to its category. */
export const listKinds = {
  'a first page': () => ({}),
  'one of six pages': () => ({ page: randomInt(pageCount) }),
  'from a random price': () => ({ priceMin: randomInt(priceMinLimit) }),
  'cheapest or dearest first': () => ({ reverse: randomInt(2) === 0 }),
  'with a filter': () => ({ inStock: true }),
  'a count': () => ({ isCount: true })
} satisfies Record<string, () => Omit<ListQuery, 'category'>>

export type ListKind = keyof typeof listKinds

export function randomOffers (): Offer[] {
  return Array.from({ length: offerCount }, (_, id) => ({
    id,
    category: id % categoryCount,
    price: randomInt(priceLimit),
    inStock: Math.floor(id / categoryCount) % 2 === 0,
    text: valueOf(textBytes)
  }))
}

export function randomPriceChange (): PriceChange {
  return { id: randomInt(offerCount), price: randomInt(priceLimit) }
}

export function randomListing (kind: ListKind, mayWrite: boolean): Listing {
  const session = sessionOf(randomInt(customerCount))
  const query = { category: randomInt(categoryCount), ...listKinds[kind]() }
  if (mayWrite && randomInt(requestsPerChange) === 0) return { session, query, change: randomPriceChange() }
  return { session, query }
}

function byPrice (a: Offer, b: Offer): number {
  return a.price - b.price || a.id - b.id
}

function matches (offer: Offer, { category, priceMin = 0, inStock = offer.inStock }: ListQuery): boolean {
  return offer.category === category && offer.price >= priceMin && offer.inStock === inStock
}

/** Throws unless the list has the visitor, and the category's count or a full page of matching rows in order. Holds beside writes. */
export function verifyList ({ customer, found }: List, listing: Listing): void {
  const fail = (problem: string): never => { throw new Error(`the list for ${JSON.stringify(listing)} ${problem}`) }
  const { session, query } = listing
  if (sessionOf(customer.id) !== session) fail(`has customer ${customer.id}`)
  if (typeof found === 'number' || query.isCount === true) {
    if (query.isCount !== true || found !== offerCount / categoryCount) fail(`has the count ${JSON.stringify(found)}`)
    return
  }
  const direction = query.reverse === true ? -1 : 1
  if (found.length !== offersPerPage) fail(`has ${found.length} rows`)
  if (!found.every(offer => matches(offer, query))) fail('has a row that does not match')
  if (found.some((offer, i) => i > 0 && direction * byPrice(found[i - 1]!, offer) >= 0)) fail('has its rows out of order')
  if (found.some(({ text }) => text.length !== textBytes)) fail('has an incomplete text')
}

/** The answer to a query, computed from all rows. */
export function expectedList (offers: readonly Offer[], query: ListQuery): List['found'] {
  const sorted = offers.filter(offer => matches(offer, query)).sort(byPrice)
  if (query.isCount === true) return sorted.length
  if (query.reverse === true) sorted.reverse()
  const start = (query.page ?? 0) * offersPerPage
  return sorted.slice(start, start + offersPerPage)
}

/** Throws unless each kind of list, in each category, has exactly the rows that the table has. Nothing may write meanwhile. */
export async function verifyCatalog (catalog: Catalog): Promise<void> {
  const options: ShopOptions = { style: 'concurrent', poolSize: 1 }
  const offers = await catalog.contents()
  if (offers.length !== offerCount) throw new Error(`the catalog has ${offers.length} of ${offerCount} rows`)
  await catalog.loadCursors()
  for (let category = 0; category < categoryCount; category++) {
    for (const kind of Object.values(listKinds)) {
      const query = { category, ...kind() }
      const { found } = await catalog.list({ session: sessionOf(0), query }, options)
      deepStrictEqual(found, expectedList(offers, query), `the list ${JSON.stringify(query)} differs from the table`)
    }
  }
}
