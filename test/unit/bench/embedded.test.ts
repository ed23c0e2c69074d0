import { once } from 'node:events'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { setImmediate as turn } from 'node:timers/promises'
import test from 'tape'
import { httpConnection } from '../../bench/processes/http-connection.ts'
import { expectedList, offersPerPage, randomOffers, verifyList } from '../../bench/processes/shop-lists.ts'
import type { ListQuery, Offer } from '../../bench/processes/shop-lists.ts'
import { reviewsPerPage, verifyPage } from '../../bench/processes/shop-pages.ts'
import { textBytes } from '../../bench/processes/shop.ts'

const timeout = 30_000

test('the verification of a page finds what is wrong or missing', { timeout }, async (t) => {
  const text = 'x'.repeat(textBytes)
  const reviews = Array.from({ length: reviewsPerPage }, (_, i) => ({ id: `r${i}`, product: 7, customer: 1, createdAt: 100 - i, text }))
  const right = { customer: { id: 1, text }, product: { id: 7, category: 0, price: 1, stock: 1, text }, reviews }
  const visit = { table: 'reviews' as const, session: 'session-1', product: 7, review: reviews[0]! }
  const withLast = (change: object) => ({ ...right, reviews: [...reviews.slice(0, -1), { ...reviews.at(-1)!, ...change }] })
  t.doesNotThrow(() => verifyPage(right, visit))
  t.throws(() => verifyPage(right, { ...visit, session: 'session-2' }), /has customer 1/)
  t.throws(() => verifyPage(right, { ...visit, product: 8 }), /has product 7/)
  t.throws(() => verifyPage({ ...right, reviews: reviews.slice(0, -1) }, visit), /has 19 reviews/)
  t.throws(() => verifyPage(withLast({ product: 8 }), visit), /another product/)
  t.throws(() => verifyPage(withLast({ createdAt: 100 }), visit), /out of order/)
  t.throws(() => verifyPage(withLast({ text: '' }), visit), /incomplete text/)
  t.throws(() => verifyPage(right, { ...visit, review: { ...visit.review, id: 'new' } }), /lacks the new review/)
})

test('the verification of a list finds what is wrong or missing', { timeout }, async (t) => {
  const offers = randomOffers()
  const pageOf = (query: Omit<ListQuery, 'category'>): Offer[] => expectedList(offers, { category: 7, ...query }) as Offer[]
  const verifying = (found: Offer[] | number, query: Partial<ListQuery> = {}, customer = 1) => () =>
    verifyList({ customer: { id: customer, text: '' }, found }, { session: 'session-1', query: { category: 7, ...query } })
  for (const query of [{}, { page: 5 }, { priceMin: 500 }, { reverse: true }, { inStock: true }]) t.doesNotThrow(verifying(pageOf(query), query))
  t.doesNotThrow(verifying(200, { isCount: true }))
  t.throws(verifying(199, { isCount: true }), /has the count 199/)
  t.throws(verifying(200), /has the count 200/)
  t.throws(verifying(pageOf({}), {}, 2), /has customer 2/)
  t.throws(verifying(pageOf({}).slice(1)), new RegExp(`has ${offersPerPage - 1} rows`))
  t.throws(verifying(pageOf({}), { category: 8 }), /does not match/)
  t.throws(verifying(pageOf({}), { priceMin: 500 }), /does not match/)
  t.throws(verifying(pageOf({ inStock: false }), { inStock: true }), /does not match/)
  t.throws(verifying(pageOf({}), { reverse: true }), /out of order/)
  t.throws(verifying(pageOf({}).map(offer => ({ ...offer, text: '' }))), /incomplete text/)
})

test('an HTTP request counts only with a whole response of status 200', { timeout }, async (t) => {
  const server = createServer({ noDelay: true }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const [post, [peer]] = await Promise.all([httpConnection((server.address() as AddressInfo).port), once(server, 'connection')])
  t.teardown(() => {
    peer.destroy()
    server.close()
  })
  async function outcomeOf (response: string, isLast = false): Promise<string> {
    const outcome = post('{}').then(() => 'answered', (error: Error) => error.message)
    await once(peer, 'data')
    for (const character of response) {
      peer.write(character)
      await turn()
    }
    if (isLast) peer.end()
    return await outcome
  }
  t.equal(await outcomeOf('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok'), 'answered')
  t.match(await outcomeOf('HTTP/1.1 500 Error\r\nContent-Length: 6\r\n\r\nbroken'), /500 Error.*broken/s)
  t.match(await outcomeOf('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\no', true), /has closed/)
  t.match(await post('{}').then(() => 'answered', (error: Error) => error.message), /has closed/)
})
