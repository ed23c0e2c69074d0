/** The requests to a shop, whether loops in its own process make them or HTTP callers. */
import type { Rate } from './remote.ts'
import type { Visit } from './shop-pages.ts'
import { randomVisit } from './shop-pages.ts'
import type { Cart, ShopOptions } from './shop.ts'
import { randomCart } from './shop.ts'

const visits = {
  page: () => randomVisit('reviews'),
  'page by key': () => randomVisit('keyed_reviews'),
  'page without writes': () => randomVisit('reviews', false),
  'page of many products': () => randomVisit('many_reviews')
}

export interface ShopLoad {
  request: 'checkout' | keyof typeof visits
  callers: number
  /** All checkouts have one product in common. */
  isHot: boolean
  options: ShopOptions
}

export type ShopRequest = ({ cart: Cart } | { visit: Visit }) & { options: ShopOptions }

export function randomRequest ({ request, isHot, options }: ShopLoad): ShopRequest {
  if (request === 'checkout') return { cart: randomCart(isHot), options }
  return { visit: visits[request](), options }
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
