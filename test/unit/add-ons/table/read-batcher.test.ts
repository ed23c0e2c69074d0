import test from 'tape'
import type { Index } from '../../../../lib/add-ons/table/keys.ts'
import { entriesOf, EntryMatcher } from '../../../../lib/add-ons/table/row-entries.ts'
import { ReadBatcher } from '../../../../lib/add-ons/table/read-batcher.ts'
import { realEnvironment } from '../../../../lib/base/env.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'

const timeout = 10_000

/** Its store fails for the key `bad`, never answers for `stuck`, and takes `clock.readMs`. */
function batcherOf () {
  const [calls, clock] = [[] as string[][], { ms: 0, readMs: 0 }]
  const env = { ...realEnvironment, now: () => clock.ms, setTimer: (fn: () => void) => realEnvironment.setTimer(fn, 20) }
  const batcher = new ReadBatcher<string>(env, 'head', async keys => {
    calls.push([...keys])
    if (keys.includes('stuck')) await new Promise(() => {})
    if (keys.includes('bad')) throw new Error('a bad sector')
    clock.ms += clock.readMs
    return keys.map(key => key.toUpperCase())
  })
  const pages = async (count: number): Promise<number[]> => {
    await Promise.all(Array.from({ length: count }, () => batcher.read(Array(21).fill('k'))))
    return calls.splice(0).map(keys => keys.length)
  }
  return { batcher, calls, clock, pages }
}

test('the pages of one turn read their rows together, and each gets its own', { timeout }, async t => {
  const { batcher, calls } = batcherOf()
  const values = await Promise.all([['a', 'b'], [], ['c']].map(keys => batcher.read(keys)))
  t.deepEqual(values, [['HEAD', 'A', 'B'], ['HEAD'], ['HEAD', 'C']])
  t.deepEqual(await batcher.read(['d']), ['HEAD', 'D'])
  t.deepEqual(calls, [['head'], ['head', 'a', 'b', 'c'], ['head', 'd']])
})

test('a page whose rows cannot be read, or not now, holds up no other', { timeout }, async t => {
  const { batcher } = batcherOf()
  const results = await Promise.allSettled([['a'], ['bad']].map(keys => batcher.read(keys)))
  t.deepEqual(results.map(result => result.status === 'fulfilled' ? result.value : result.reason.message), [['HEAD', 'A'], 'a bad sector'])
  t.deepEqual(await Promise.race([batcher.read(['stuck']), batcher.read(['b'])]), ['HEAD', 'B'])
})

test('batches of rows shrink while the store is slow', { timeout }, async t => {
  const { clock, pages } = batcherOf()
  t.deepEqual(await pages(50), [1009, 43])
  clock.readMs = 100
  for (let i = 0; i < 4; i++) await pages(6)
  t.deepEqual(await pages(6), [64, 64])
  clock.readMs = 0
  for (let i = 0; i < 4; i++) await pages(6)
  t.deepEqual(await pages(50), [1009, 43])
})

test('EntryMatcher agrees with entriesOf()', { timeout }, async t => {
  const random = new Random(1)
  const terms = [null, true, false, 0, -1, 1.5, '', 'a', 'a\0', 'a\0sb', '/', '\uD800', undefined, {}, ['a', 0], 'x'.repeat(16_000)]
  const indexOf = (): Index => ({
    id: 12, name: 'i', fields: ['a', 'b'], unique: random.chance(0.5), each: random.chance(0.2) ? 'b' : undefined, ready: true
  })
  const found = { same: 0, other: 0, wrong: 0 }
  for (let i = 0; i < 20_000; i++) {
    const [index, row, key] = [indexOf(), { a: random.pick(terms), b: random.pick(terms) }, random.pick(['', 'k'])]
    const other = { ...row, ...random.chance(0.5) && { [random.pick(['a', 'b'])]: random.pick(terms) } }
    for (const entry of entriesOf([random.chance(0.8) ? index : indexOf()], random.pick([key, 'k']), other).keys()) {
      const has = entriesOf([index], key, row).has(entry)
      found[has !== new EntryMatcher(index).has(key, row, entry) ? 'wrong' : has ? 'same' : 'other']++
    }
  }
  t.equal(found.wrong, 0)
  t.ok(found.same > 1000 && found.other > 1000)
})
