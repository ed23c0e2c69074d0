/** The `tx` of a mutator does the same in the page and on the server. */
import test from 'tape'
import type { MutatorContext, Mutators } from '../../../../lib/add-ons/live/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { createShop, offline, settled } from './shop.ts'

const timeout = 60_000

const mutators: Mutators<MutatorContext> = {
  async call (tx: any, [method, ...args]) { await tx[method](...args) },
  onServer (tx: any, [method, ...args], server) { if (server) tx[method](...args) },
  twice (tx) {
    tx.put('twice', 1, { ifValue: undefined })
    tx.put('twice', 2, { ifValue: 1, ttlMs: undefined })
  }
}

test('conditions, TTLs and encodings are honoured, and other options are refused', { timeout }, async (t) => {
  const { replicator, stock, errors, synced } = createShop(t, mutators)
  await stock.batch(['taken', 'held', 'old'].map(key => ({ type: 'put', key, value: 'bob' })), { ttlMs: 600_000 })
  const copy = await synced()
  const failing = [['put', 'taken', 'ann', { ifAbsent: true }], ['put', 'taken', 'ann', { ifValue: 'eve' }], ['del', 'none', { ifValue: 'bob' }]]
  const refused = [['put', 'a', 1, { db: {} }], ['put', 'a', 1, { ephemeral: true }], ['del', 'old', { ttlMs: 1 }], ['keys', { sublevel: {} }]]
  for (const args of failing) t.equal(await errorCode(copy.mutate('call', args)), 'LEVEL_CONDITION_FAILED')
  for (const args of [...refused, ['get', 'a', { db: {} }]]) t.match(await copy.mutate('call', args).catch(String), /^TypeError.*takes no/)
  for (const args of [...failing, ...refused]) await copy.mutate('onServer', args)
  for (const args of [
    ['put', 'new', 'ann', { ifAbsent: true, ttlMs: 60_000 }], ['put', 'held', 'robert', { keepTtl: true }],
    ['del', 'old', { ifValue: 'bob' }], ['put', '6869', '[1]', { keyEncoding: 'hex', valueEncoding: 'utf8' }]
  ]) await copy.mutate('call', args)
  await copy.mutate('twice')
  const wanted = [['held', 'robert'], ['hi', [1]], ['new', 'ann'], ['taken', 'bob'], ['twice', 2]]
  t.deepEqual(await copy.db.iterator().all(), wanted)
  t.deepEqual(await settled(copy), [...failing.map(() => 'condition failed'), ...refused.map(() => 'failed')])
  t.deepEqual([await stock.iterator().all(), errors.map(({ name }) => name)], [wanted, refused.map(() => 'TypeError')])
  const minutesLeft = async (key: string): Promise<number> => Math.ceil(Number(await replicator.timeLeft(key, { db: stock })) / 120_000) * 2
  t.deepEqual([await minutesLeft('new'), await minutesLeft('held')], [2, 10])
})

test('ranges are read alike on both sides, with pending and own writes, and within the stream', { timeout }, async (t) => {
  const random = new Random(1)
  const keys = ['a', 'b', 'c', 'cc', 'd', 'é', '😀', '\uffff', '😁']
  const inside = keys.slice(2, -1)
  const results = { page: new Map<number, unknown>(), server: new Map<number, unknown>() }
  const { stock, open, synced } = createShop(t, {
    async step (tx, { i, put, del, range }, server) {
      tx.put(put, i)
      tx.del(del)
      const values = []
      for await (const value of tx.values(range)) values.push(value)
      const side = results[server ? 'server' : 'page']
      if (!side.has(i)) side.set(i, [await tx.iterator(range).all(), await tx.keys(range).all(), values])
    }
  }, {}, { gt: 'b', lte: '😀' })
  await stock.batch(keys.map(key => ({ type: 'put', key, value: -1 })))
  await (await synced()).close()
  const copy = await open({ fetch: offline })
  await copy.mutate('step', { i: 0, put: 'cc', del: 'd', range: { lt: '\uffff' } })
  for (let i = 1; i < 60; i++) {
    const bounds = ['gt', 'gte', 'lt', 'lte'].filter(() => random.chance(0.3)).map(name => [name, random.pick(keys)])
    const range = { ...Object.fromEntries(bounds), limit: random.pick([undefined, -1, 0, 1, 2]), reverse: random.chance(0.5) }
    await copy.mutate('step', { i, put: random.pick(inside), del: random.pick(inside), range })
  }
  await copy.close()
  t.deepEqual(await settled(await open()), [])
  t.deepEqual(results.page.get(0), [[['c', -1], ['cc', 0], ['é', -1]], ['c', 'cc', 'é'], [-1, 0, -1]])
  t.deepEqual([...results.server], [...results.page])
})
