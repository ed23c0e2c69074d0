import test from 'tape'
import { CoalescedReads } from '../../../lib/database/coalesced-reads.ts'
import type { Data } from '../../../lib/database/private-api.ts'

const timeout = 10_000

/** A store that cannot read the key `bad`, and what it was asked for at once. */
function store (): { reads: CoalescedReads<string>, calls: string[] } {
  const calls: string[] = []
  const read = async (keys: Data[]): Promise<string[]> => {
    calls.push(keys.join())
    if (keys.includes('bad')) throw new Error('a bad sector')
    return keys.map(key => `value of ${String(key)}`)
  }
  return { reads: new CoalescedReads(async key => (await read([key]))[0] as string, read), calls }
}

test('reads that come together go to the store together, each with its own options', { timeout }, async (t) => {
  const { reads, calls } = store()
  const snapshot = {}
  const values = await Promise.all([reads.read(['a', 'b'], { snapshot }), reads.read(['c'], { snapshot }), reads.read(['d'], { snapshot: null })])
  t.deepEqual(values, [['value of a', 'value of b'], ['value of c'], ['value of d']])
  t.deepEqual(calls, ['a,b,c', 'd'])
  await reads.read(['e'], { snapshot })
  t.deepEqual(calls.slice(2), ['e'])
})

test('where a key of one caller cannot be read, the other callers get their values', { timeout }, async (t) => {
  const { reads } = store()
  const results = await Promise.allSettled([['a'], ['b', 'bad'], ['c', 'd']].map(keys => reads.read(keys, {})))
  t.deepEqual(results.map(result => result.status === 'fulfilled' ? result.value : result.reason.message),
    [['value of a'], 'a bad sector', ['value of c', 'value of d']])
})

test('a key is its caller\'s again at once, and many are read some at a time', { timeout }, async (t) => {
  const { reads, calls } = store()
  const keys = Array.from({ length: 130 }, (_, i) => Buffer.from(`k${i}`))
  const all = Promise.all(keys.map(key => reads.read([key], {})))
  for (const key of keys) key.fill(0)
  t.deepEqual((await all)[3], ['value of k3'])
  t.equal(calls.length, 3)
})

test('a large read goes alone, so that small ones do not wait for it', { timeout }, async (t) => {
  const { reads, calls } = store()
  const large = Array.from({ length: 33 }, (_, i) => `k${i}`)
  await Promise.all([['a'], large, ['b']].map(keys => reads.read(keys, {})))
  t.deepEqual(calls, [large.join(), 'a,b'])
})
