/** The requests to a shop, whether loops in its own process make them or HTTP callers. */
import { randomInt } from 'node:crypto'
import type { Rate } from './remote.ts'
import type { Listing, ListKind, PriceChange } from './shop-lists.ts'
import { listKinds, randomListing, randomPriceChange } from './shop-lists.ts'
import type { Visit } from './shop-pages.ts'
import { randomVisit } from './shop-pages.ts'
import type { Cart, ShopOptions } from './shop.ts'
import { randomCart } from './shop.ts'

const visits = {
  page: () => randomVisit('reviews'),
  'page by key': () => randomVisit('keyed_reviews'),
  'page without writes': () => randomVisit('reviews', false),
  'page of many products': () => randomVisit('many_reviews'),
  'uniform pages': () => randomVisit('many_reviews', false, true),
  'uniform pages, with writes': () => randomVisit('many_reviews', true, true),
  'Zipfian pages': () => randomVisit('many_reviews', false),
  'Zipfian pages, with writes': () => randomVisit('many_reviews')
}

const kinds = Object.keys(listKinds) as ListKind[]

const listings = Object.fromEntries([
  ...kinds.map(kind => [kind, () => randomListing(kind, false)]),
  ...kinds.map(kind => [`${kind}, with writes`, () => randomListing(kind, true)]),
  ['any list', () => randomListing(kinds[randomInt(kinds.length)]!, true)]
]) as Record<ListKind | `${ListKind}, with writes` | 'any list', () => Listing>

export interface ShopLoad {
  request: 'checkout' | 'a change of a price' | keyof typeof visits | keyof typeof listings
  callers: number
  /** All checkouts have one product in common. */
  isHot: boolean
  options: ShopOptions
}

export type ShopRequest = ({ cart: Cart } | { visit: Visit } | { listing: Listing } | { change: PriceChange }) & { options: ShopOptions }

export function randomRequest ({ request, isHot, options }: ShopLoad): ShopRequest {
  if (request === 'checkout') return { cart: randomCart(isHot), options }
  if (request === 'a change of a price') return { change: randomPriceChange(), options }
  if (request in listings) return { listing: listings[request as keyof typeof listings](), options }
  return { visit: visits[request as keyof typeof visits](), options }
}

/** Makes exactly `count` calls. Each caller awaits one after another. */
export async function runCount (call: () => Promise<unknown>, callers: number, count: number): Promise<Rate> {
  const begun = performance.now()
  let left = count
  await Promise.all(Array.from({ length: callers }, async () => {
    while (left-- > 0) await call()
  }))
  return { calls: count, perSecond: count / (performance.now() - begun) * 1000 }
}
