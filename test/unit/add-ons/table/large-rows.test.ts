/** Runs of short and of large rows: each call gives what an array would, and takes in a few megabytes at a time. */
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import type { Table } from '../../../../lib/add-ons/table/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { metered } from '../../../support/read-meter.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { clean, ids } from './support.ts'

interface Doc { id: number, rank: number, text: string }

const timeout = 300_000
/** 4 MiB, and the row that exceeds it. */
const CHARS_MAX = 5_000_000
/** Where large rows follow short ones, a client's lookup brings all that its node sends in one answer. */
const LOOKUP_CHARS_MAX = 32 * 2 ** 20
const indexes = { byRank: ['rank'] }
const idsOf = (rows: readonly Doc[]): number[] => ids({ rows: [...rows] })

/** The index has the reverse order of the key. A table has three reads of large rows, after enough short ones for full steps. */
function docsOf (random: Random): Doc[] {
  const run = (count: number, size: () => number): string[] => Array.from({ length: count }, (_, i) => `${i % 8 === 0 ? 'é' : 'e'}${'x'.repeat(size())}`)
  const short = (): string[] => run(300 + random.below(300), () => random.below(40))
  const texts = [...short(), ...run(24 + random.below(3), () => 350_000 + random.below(100_000)), ...random.chance(0.7) ? short() : []]
  return texts.map((text, id) => ({ id, rank: -id - 1, text }))
}

for (const seed of searchSeeds(2, 2)) {
  for (const kind of ['node', 'client'] as const) {
    test(`rows of mixed sizes, on a ${kind}: seed ${seed}`, { timeout }, async (t) => {
      const random = new Random(seed)
      const { owner, within } = await metered(t, kind)
      const bounded = <Result>(name: string, work: () => Promise<Result>): Promise<Result> => within(CHARS_MAX, name, work)
      const all = docsOf(random)
      await table(owner, 'docs', { key: ['id'] }).putMany(all)
      const docs = table(owner, 'docs', { key: ['id'], indexes }) as Table
      await bounded('a build', () => docs.ready())
      t.deepEqual(await bounded('a check', () => docs.check()), { rows: all.length, ...clean })

      for (const index of ['primary', 'byRank']) {
        for (const hasTx of [false, true]) {
          const decodedMax = kind === 'client' && index === 'byRank' && !hasTx ? LOOKUP_CHARS_MAX : CHARS_MAX
          const run = <Result>(name: string, call: (tx: any) => Promise<Result>): Promise<Result> =>
            within(CHARS_MAX, `${name} of ${index}${hasTx ? ' with tx' : ''}`, () => hasTx ? owner.transaction(call) : call(undefined), decodedMax)
          const [reverse, step] = [random.chance(0.5), 1 + random.below(9)]
          const filter = ({ id }: Doc): boolean => id % step === 0
          const ordered = reverse === (index === 'primary') ? [...all].reverse() : all
          const query = { reverse, filter, limit: 1 + random.below(150), scanLimit: 100 + random.below(600) }
          const pages = await run('pages', async tx => {
            const pages: number[][] = []
            for (let after: string | undefined; pages.length === 0 || after !== undefined;) {
              const page = await docs.find(index, { ...query, after, tx })
              pages.push(ids(page))
              after = page.cursor
            }
            return pages
          })
          t.deepEqual(pages, pagesOf(ordered, query))
          t.equal(await run('a count', tx => docs.count(index, { filter, tx })), all.filter(filter).length)
          t.deepEqual(await run('iterate()', async tx => {
            const seen: boolean[] = []
            for await (const row of docs.iterate(index, { reverse, tx })) seen.push(row.text === ordered[seen.length]?.text)
            return seen
          }), all.map(() => true))
        }
      }

      const isKept = ({ id }: Doc): boolean => id % 11 === 0
      const filter = (row: Doc): boolean => !isKept(row)
      const deletions: Record<string, () => Promise<number>> = {
        'by key': () => docs.delMany('primary', { filter }),
        'by index': () => docs.delMany('byRank', { filter, reverse: true }),
        'with tx': () => owner.transaction((tx: any) => docs.delMany('byRank', { filter, tx }))
      }
      for (const [name, del] of Object.entries(deletions)) {
        t.equal(await bounded(`delMany() ${name}`, del), all.filter(filter).length)
        t.deepEqual(ids(await docs.find('primary', { limit: 10_000 })), idsOf(all.filter(isKept)))
        await docs.putMany(all.filter(filter))
      }
      const emptied = all.map(row => ({ ...row, rank: row.id, text: '' }))
      t.equal(await bounded('putMany() over large rows', () => docs.putMany(emptied)), all.length)
      t.ok(isDeepStrictEqual((await docs.find('byRank', { limit: 10_000 })).rows, emptied), 'the rows are replaced')
      t.deepEqual(await docs.check(), { rows: all.length, ...clean })
    })
  }
}

function pagesOf (rows: readonly Doc[], query: { filter: (row: Doc) => boolean, limit: number, scanLimit: number }): number[][] {
  const pages: number[][] = []
  for (let at = 0; at < rows.length;) {
    const page: Doc[] = []
    for (let seen = 0; at < rows.length && seen < query.scanLimit && page.length < query.limit; seen++, at++) {
      if (query.filter(rows[at]!)) page.push(rows[at]!)
    }
    pages.push(idsOf(page))
  }
  return pages
}

test('a full page whose last row ends both a read and the table has no cursor', { timeout }, async (t) => {
  const { owner } = await metered(t, 'node')
  const docs = table(owner, 'docs', { key: ['id'] })
  const put = (id: number): Promise<unknown> => docs.put({ id, text: 'x'.repeat(2_200_000) })
  const query = { filter: () => true, limit: 2 }
  await Promise.all([put(1), put(2)])
  t.equal((await docs.find('primary', query)).cursor, undefined)
  await put(3)
  const { cursor } = await docs.find('primary', query)
  t.deepEqual(ids(await docs.find('primary', { ...query, after: cursor })), [3])
})

for (const kind of ['node', 'client'] as const) {
  test(`after a large row, a filter gets a few short ones from one state, on a ${kind}`, { timeout }, async (t) => {
    const { owner } = await metered(t, kind)
    const docs = table(owner, 'docs', { key: ['id'], indexes }) as Table
    await docs.putMany(Array.from({ length: 31 }, (_, id) => ({ id, rank: id, text: id === 30 ? 'x'.repeat(500_000) : '' })))
    await docs.find('byRank', { eq: [30], filter: () => true })
    // The filter gets the rows of one read without a pause.
    let turn = 0
    const turns = new Set<number>()
    const filter = (): boolean => {
      if (!turns.has(turn)) queueMicrotask(() => { turn++ })
      turns.add(turn)
      return true
    }
    t.deepEqual([(await docs.find('byRank', { lt: 30, filter })).rows.length, turns.size], [30, 1])
  })
}

test('a client whose node refuses an answer as too large asks for fewer rows', { timeout }, async (t) => {
  const { owner, within } = await metered(t, 'client')
  const open = (): Table => table(owner, 'docs', { key: ['id'], indexes }) as Table
  await open().ready()
  await open().putMany(Array.from({ length: 70 }, (_, id) => ({ id, rank: id, text: 'x'.repeat(500_000) })))
  const getMany = owner._getMany
  let bytesMax = 0
  owner._getMany = async (...args: unknown[]) => {
    const values: Array<Uint8Array | undefined> = await getMany.apply(owner, args)
    bytesMax = Math.max(bytesMax, values.reduce((sum, value) => sum + (value?.length ?? 0), 0))
    return values
  }
  const filter = ({ id }: Doc): boolean => id === 69
  const docs = open()
  t.deepEqual(ids(await within(CHARS_MAX, 'a page', () => docs.find('byRank', { filter }))), [69])
  t.deepEqual(ids(await within(CHARS_MAX, 'rows that are known to be large', () => docs.find('byRank', { gte: 50, filter }))), [69])
  t.ok(bytesMax > 0 && bytesMax < 32 * 2 ** 20, `${bytesMax} bytes in one call`)
  const inTx = (): Promise<number> => owner.transaction((tx: any) => open().count('byRank', { filter, tx }))
  t.equal(await within(CHARS_MAX, 'a count with tx', inTx), 1)
})

for (const kind of ['node', 'client'] as const) {
  test(`a filter gets up to 100 large rows from one state, beside writes, on a ${kind}`, { timeout }, async (t) => {
    const { owner } = await metered(t, kind)
    const docs = table(owner, 'docs', { key: ['id'], indexes }) as Table
    const all = Array.from({ length: 80 }, (_, id) => ({ id, rank: id, text: 'x'.repeat(250_000) }))
    await docs.putMany(all)
    const stamps = (rows: readonly Doc[]): string[] => rows.map(({ id, rank }) => `${id} at ${rank}`)
    for (const index of ['primary', 'byRank']) {
      let [swap, calls] = [undefined as unknown, 0]
      const filter = (): boolean => {
        swap ??= docs.putMany([{ id: 0, rank: 79, text: '' }, { id: 79, rank: 0, text: '' }])
        return ++calls > 0
      }
      t.deepEqual([stamps((await docs.find(index, { filter, limit: 100 })).rows as Doc[]), calls], [stamps(all), all.length], index)
      await swap
      await docs.putMany([all[0]!, all[79]!])
    }
  })
}

test('a client that loses its connection within a page of large rows reads the page again', { timeout }, async (t) => {
  const { owner, disconnect } = await metered(t, 'client')
  const docs = table(owner, 'docs', { key: ['id'], indexes }) as Table
  const all = Array.from({ length: 50 }, (_, id) => ({ id, rank: id, text: 'x'.repeat(250_000) }))
  await docs.putMany(all)
  for (const index of ['primary', 'byRank']) {
    let calls = 0
    const filter = (): boolean => {
      if (++calls === 20) disconnect()
      return true
    }
    t.deepEqual(ids(await docs.find(index, { filter, limit: 100 })), idsOf(all), index)
    t.ok(calls > all.length, 'the snapshot was lost')
  }
})
