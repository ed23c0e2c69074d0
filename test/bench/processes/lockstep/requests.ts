/** The counted requests: those of the shop, with seeded data. */
import type * as Queue from '../../../../lib/add-ons/queue/index.ts'
import type * as Table from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import type { ShopOwner } from '../level-shop.ts'
import { levelShop } from '../level-shop.ts'
import { addOnOf } from '../remote.ts'
import type { Review } from '../shop-pages.ts'
import { reviewsPerPage, verifyPage } from '../shop-pages.ts'
import { initialStock, textBytes } from '../shop.ts'

export const requestNames = ['page', 'checkout', 'insert', 'job'] as const
export type RequestName = typeof requestNames[number]

export interface Requests extends Record<RequestName, () => Promise<unknown>> {
  fill (): Promise<void>
  /** Ends the worker that `job()` has started. */
  rest (): Promise<void>
}

const customers = 50
const reviewedProducts = 5
const options = { style: 'concurrent', poolSize: 1 } as const

const random = new Random(2)
const times = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i))
const pool = Buffer.from(times(30_000, () => random.below(256))).toString('hex')
let clock = 1.8e12

function text (length = textBytes): string {
  const from = random.below(pool.length - length)
  return pool.slice(from, from + length)
}

/** As long as a UUID. */
const newId = (): string => `${text(23)}${++clock}`
const newReview = (product: number): Review => ({ id: newId(), product, customer: random.below(customers), createdAt: clock, text: text() })

/** `name` distinguishes the owner's own queue. */
export async function requestsOn (owner: ShopOwner, name: string, library: string, products: number): Promise<Requests> {
  const { queue } = await import(addOnOf('queue', library)) as typeof Queue
  const { table } = await import(addOnOf('table', library)) as typeof Table
  const shop = await levelShop(owner, library)
  const reviews = table(owner, 'reviews', { key: ['id'], indexes: { byProduct: ['product', 'createdAt'] } })
  const jobs = queue(owner, `mail-${name}`)
  let worker: ReturnType<typeof jobs.work> | undefined
  let onJob = (): void => {}
  return {
    async fill () {
      await shop.fill(
        times(customers, id => ({ id, text: text() })),
        times(products, id => ({ id, category: id % 50, price: random.below(1000), stock: initialStock, text: text() }))
      )
      await shop.fillPages(
        times(customers, customer => ({ id: `session-${customer}`, customer, text: text() })),
        times(reviewedProducts * (reviewsPerPage + 5), i => newReview(i % reviewedProducts))
      )
    },
    async page () {
      const visit = { table: 'reviews', session: `session-${random.below(customers)}`, product: random.below(reviewedProducts) } as const
      verifyPage(await shop.page(visit, options), visit)
    },
    checkout () {
      const items = new Set<number>()
      while (items.size < 3) items.add(random.below(products))
      return shop.checkout({ id: newId(), customer: random.below(customers), items: [...items], status: 'new', createdAt: clock, text: text() }, options)
    },
    insert: () => reviews.insert(newReview(reviewedProducts + random.below(products))),
    job () {
      worker ??= jobs.work(() => { onJob() })
      return Promise.all([new Promise<void>(resolve => { onJob = resolve }), jobs.add({ order: newId() })])
    },
    async rest () {
      await worker?.close()
      worker = undefined
    }
  }
}
