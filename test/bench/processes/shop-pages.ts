/** The shop's page of a product, in the scenario `embedded`: what is the same for quorum-level and PostgreSQL. */
import { randomInt, randomUUID } from 'node:crypto'
import { valueOf } from './entries.ts'
import type { Customer, Product, Shop } from './shop.ts'
import { customerCount, textBytes } from './shop.ts'
import { zipf } from './zipf.ts'

export interface Session {
  id: string
  customer: number
  text: string
}

export interface Review {
  id: string
  product: number
  customer: number
  createdAt: number
  text: string
}

/**
 * The reviews are stored twice. `reviews` has the key `id`, and a secondary index on product and time. `keyed_reviews` has product, time
 * and `id` as its key. `many_reviews` is like `reviews`, but larger, and is filled only for the rows that read it.
 */
export const reviewTables = ['reviews', 'keyed_reviews', 'many_reviews'] as const
export type ReviewTable = typeof reviewTables[number]

/** A request for a page. */
export interface Visit {
  table: ReviewTable
  session: string
  product: number
  /** It is inserted before the page is read. */
  review?: Review
}

export interface Page {
  customer: Customer
  product: Product
  /** The newest first. */
  reviews: Review[]
}

export const reviewsPerPage = 20
export const initialReviews = 10_000
/** Only these products are visited, so that every page is full. */
const reviewedProducts = 400
const visitsPerReview = 20
export const manyReviews = 160_000
const manyProducts = manyReviews / reviewsPerPage
const popularProduct = zipf(manyProducts)

export const sessionOf = (customer: number): string => `session-${customer}`

function reviewOf (product: number, customer: number, createdAt: number): Review {
  return { id: randomUUID(), product, customer, createdAt, text: valueOf(textBytes) }
}

function randomProduct (table: ReviewTable, isUniform: boolean): number {
  if (table !== 'many_reviews') return randomInt(reviewedProducts)
  return isUniform ? randomInt(manyProducts) : popularProduct(Math.random())
}

/** The products of `many_reviews` have a Zipfian popularity, unless `isUniform` is set. */
export function randomVisit (table: ReviewTable, mayWrite = true, isUniform = false): Visit {
  const customer = randomInt(customerCount)
  const product = randomProduct(table, isUniform)
  const visit = { table, session: sessionOf(customer), product }
  return mayWrite && randomInt(visitsPerReview) === 0 ? { ...visit, review: reviewOf(product, customer, Date.now()) } : visit
}

export function randomSessions (): Session[] {
  return Array.from({ length: customerCount }, (_, customer) => ({ id: sessionOf(customer), customer, text: valueOf(textBytes) }))
}

export function fillPages (shop: Shop): Promise<void> {
  const reviews = Array.from({ length: initialReviews }, (_, i) => reviewOf(i % reviewedProducts, i % customerCount, i))
  return shop.fillPages(randomSessions(), reviews)
}

export function fillManyReviews (shop: Shop): Promise<void> {
  return shop.fillManyReviews(Array.from({ length: manyReviews }, (_, i) => reviewOf(i % manyProducts, i % customerCount, i)))
}

/** Throws unless the page has the visitor, the product, and a full list of its reviews in order, with the visitor's new one. */
export function verifyPage ({ customer, product, reviews }: Page, visit: Visit): void {
  const fail = (problem: string): never => { throw new Error(`the page for ${JSON.stringify(visit)} ${problem}`) }
  if (sessionOf(customer.id) !== visit.session) fail(`has customer ${customer.id}`)
  if (product.id !== visit.product) fail(`has product ${product.id}`)
  if (reviews.length !== reviewsPerPage) fail(`has ${reviews.length} reviews`)
  if (reviews.some(review => review.product !== visit.product)) fail('has a review of another product')
  if (reviews.some((review, i) => i > 0 && review.createdAt > reviews[i - 1]!.createdAt)) fail('has its reviews out of order')
  if ([customer, product, ...reviews].some(({ text }) => text.length !== textBytes)) fail('has an incomplete text')
  if (visit.review !== undefined && !reviews.some(({ id }) => id === visit.review!.id)) fail('lacks the new review')
}
