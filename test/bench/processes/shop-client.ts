/** An application process of the scenarios `checkout`, `embedded`, `lists` and `misses`. Its callers are loops of its own, or HTTP requests. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { ClassicLevel } from 'classic-level'
import type { Replicator } from '../../../index.ts'
import type { MemberConfig } from './level-shop.ts'
import { connectClient, levelShop, startMember } from './level-shop.ts'
import type { PostgresShop } from './postgres-shop.ts'
import { postgresShop } from './postgres-shop.ts'
import type { Rate } from './remote.ts'
import { measureRate } from './remote.ts'
import { serve } from './serve.ts'
import { randomOffers, verifyCatalog, verifyList } from './shop-lists.ts'
import type { ShopLoad, ShopRequest } from './shop-load.ts'
import { randomRequest, runCount } from './shop-load.ts'
import type { ReviewTable } from './shop-pages.ts'
import { fillManyReviews, fillPages, initialReviews, manyReviews, randomSessions, verifyPage } from './shop-pages.ts'
import type { Shop } from './shop.ts'
import { fillShop, orderFor, verifyShop } from './shop.ts'

/** A client of a node, or of PostgreSQL. */
export type ShopConfig =
  | { system: 'quorum-level', port: number, library?: string }
  | { system: 'pg', port: number, installed: string }

const config = JSON.parse(process.argv[2] as string) as ShopConfig | MemberConfig
let member: Replicator<any> | undefined
const shop = await openShop()
const reviewsAdded: Record<ReviewTable, number> = { reviews: 0, keyed_reviews: 0, many_reviews: 0 }

async function openShop (): Promise<Shop> {
  if (config.system === 'pg') return postgresShop(config.port, config.installed)
  if (config.system === 'quorum-level') return await levelShop(await connectClient(config.port, config.library), config.library)
  member = await startMember(config)
  return await levelShop(member, config.library)
}

/** Resolves with the body of the response. */
async function answer (request: ShopRequest): Promise<string> {
  if ('cart' in request) {
    const order = orderFor(request.cart)
    await shop.checkout(order, request.options)
    return order.id
  }
  if ('change' in request) {
    await shop.catalog.changePrice(request.change, request.options)
    return ''
  }
  if ('listing' in request) {
    const list = await shop.catalog.list(request.listing, request.options)
    verifyList(list, request.listing)
    return JSON.stringify(list)
  }
  const page = await shop.page(request.visit, request.options)
  if (request.visit.review !== undefined) reviewsAdded[request.visit.table]++
  verifyPage(page, request.visit)
  return JSON.stringify(page)
}

const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
  let body = ''
  request.setEncoding('utf8').on('data', (text: string) => { body += text }).on('end', () => {
    answer(JSON.parse(body) as ShopRequest).then(
      text => response.end(text),
      (error: Error) => {
        // After writeHead(), the response would have no Content-Length.
        response.statusCode = 500
        response.end(error.stack)
      }
    )
  })
})
await once(server.listen(0, '127.0.0.1'), 'listening')

const methods = {
  fill: (): Promise<void> => fillShop(shop),
  fillPages: (): Promise<void> => fillPages(shop),
  fillManyReviews: (): Promise<void> => fillManyReviews(shop),
  fillSessions: (): Promise<void> => shop.fillPages(randomSessions(), []),
  fillCatalog: (): Promise<void> => shop.catalog.fill(randomOffers()),
  loadCursors: (): Promise<void> => shop.catalog.loadCursors(),
  verifyCatalog: (): Promise<void> => verifyCatalog(shop.catalog),
  vacuumCatalog: async (): Promise<void> => { await (shop as PostgresShop).vacuumCatalog() },
  /** LevelDB flushes its memtable before any compaction, even that of a range without keys. */
  flushMemtable: (): Promise<void> => (member!.db as ClassicLevel).compactRange(' ', ' '),
  httpPort: (): number => (server.address() as AddressInfo).port,
  rate: (load: ShopLoad, ms: number): Promise<Rate> => measureRate(() => answer(randomRequest(load)), load.callers, ms),
  run: (load: ShopLoad, count: number): Promise<Rate> => runCount(() => answer(randomRequest(load)), load.callers, count),
  reviewsAdded: (table: ReviewTable): number => reviewsAdded[table],
  /** Undefined unless this process holds a member. */
  liveMembers: (): number | undefined => member?.stats().live.length,

  /** On a member, the length of all keys and values. */
  async dataBytes (): Promise<number> {
    if (member === undefined) return await (shop as PostgresShop).dataBytes()
    let bytes = 0
    for await (const [key, value] of (member.db as ClassicLevel).iterator()) bytes += key.length + value.length
    return bytes
  },

  async verify (checkouts: number): Promise<void> {
    verifyShop(await shop.contents(), checkouts)
  },

  async verifyReviews (table: ReviewTable, added: number): Promise<void> {
    const found = await shop.countReviews(table) - (table === 'many_reviews' ? manyReviews : initialReviews)
    if (found !== added) throw new Error(`${added} reviews were acknowledged, and ${table} has ${found} new ones`)
  }
}

export type ShopMethods = typeof methods

serve(methods)
