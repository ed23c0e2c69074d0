import test from 'tape'
import { z } from 'zod'
import type { Table } from '../../../../lib/add-ons/table/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { byEmail, caught, clean, fill, ids, onBoth, served, timeout } from './support.ts'

const all = (tab: Table): Promise<any[]> => Array.fromAsync(tab.iterate('primary'))
const range = (length: number): number[] => Array.from({ length }, (_, i) => i)
const HOUR = 3_600_000

/** A stamp that differs in each run of the schema. */
function counter (): z.ZodType<number> {
  let count = 0
  return z.number().optional().transform(() => ++count)
}

onBoth('updateMany() changes each row once, although it moves ahead in the index', async (t, { owner, users }) => {
  const tab = users({ indexes: { byRank: ['rank'], byTag: { fields: ['tags'], each: 'tags' } } })
  await tab.putMany(range(150).map(id => ({ id, rank: id, tags: ['a', `b${id}`] })))
  const raise = (row: any): void => {
    row.rank += 1000
    row.tags.push(`z${row.rank}`)
  }
  const counts = []
  for (const index of ['byRank', 'byTag', 'primary']) {
    counts.push(await tab.updateMany(index, {}, raise))
    counts.push(await owner.transaction((tx: any) => tab.updateMany(index, { tx }, async row => { raise(row) })))
  }
  t.deepEqual(counts, Array(6).fill(150))
  t.deepEqual((await all(tab)).map(({ rank }) => rank), range(150).map(id => id + 6000))
  t.deepEqual(await tab.check({ repair: false }), { rows: 150, ...clean })
})

onBoth('updateMany() writes only rows that change, and its limit counts the others too', async (t, { owner, users }) => {
  const tab = users({ indexes: { byRank: ['rank'] } })
  await tab.putMany(range(300).map(id => ({ id, rank: id })))
  let written = 0
  tab.rows.hooks.prewrite.add(() => { written++ })
  const markEven = (mark: string) => (row: any) => row.id % 2 === 0 ? { ...row, mark } : row
  const query = { gte: 50, limit: 200, reverse: true, filter: (row: any) => row.id !== 298 }
  const progress: number[] = []
  t.equal(await tab.updateMany('byRank', { ...query, onProgress: ({ rows }) => progress.push(rows) }, markEven('a')), 99)
  t.deepEqual([written, progress.length > 1, progress.at(-1)], [99, true, 99])
  t.equal(await owner.transaction((tx: any) => tab.updateMany('byRank', { ...query, tx }, markEven('b'))), 99)
  t.equal(await tab.updateMany('primary', query, markEven('b')), 0)
  t.equal(written, 198)
  t.deepEqual(ids(await tab.find('primary', { filter: row => row.mark === 'b' })), range(99).map(i => 100 + 2 * i))
})

onBoth('updateMany() keeps the TTL of each row and its entries', async (t, { owner, users }) => {
  const tab = users({ indexes: { byEmail } })
  await tab.put({ id: 0, email: 'a' })
  await tab.put({ id: 1, email: 'b' }, { ttlMs: HOUR })
  await tab.put({ id: 2, email: 'c' }, { ttlMs: 5 * HOUR })
  t.equal(await tab.updateMany('primary', {}, row => { row.email += '@x' }), 3)
  const left = await owner.transaction((tx: any) => Promise.all(range(3).map(id => tx.timeLeft(tab.keyOf(id), { db: tab.rows }))))
  t.deepEqual(left.map((ms: number | null) => ms && Math.round(ms / HOUR)), [null, 1, 5])
  t.deepEqual(await tab.check({ repair: false }), { rows: 3, ...clean })
})

onBoth('a backfill keeps all stamps, and a change keeps those in keep', async (t, { users }) => {
  const Line = z.object({ sku: z.string(), at: counter() })
  const due = z.union([z.date(), z.iso.datetime()]).pipe(z.coerce.date())
  const Old = z.object({ id: z.int(), due, updatedAt: counter(), etag: counter(), lines: z.array(Line) })
  const stamps = ['updatedAt', 'etag', 'lines.at']
  const old = await users({ schema: Old, stamps }).put({ id: 1, due: new Date(0), lines: [{ sku: 'a' }, { sku: 'b' }] })
  const lines = z.array(Line.extend({ unit: z.string().default('kg') }))
  const tab = users({ schema: Old.extend({ priority: z.number().default(3), lines }), stamps })
  const filled = { ...old, priority: 3, lines: old.lines.map((line: object) => ({ ...line, unit: 'kg' })) }
  t.deepEqual([await tab.updateMany('primary', {}, row => row), await tab.get(1)], [1, filled])
  t.equal(await tab.updateMany('primary', {}, row => row), 0, 'a second run writes nothing')
  t.equal(await tab.updateMany('primary', {}, row => ({ ...row, due: new Date(0) })), 0, 'an equal Date is no change')

  await tab.updateMany('primary', { keep: ['updatedAt', 'lines.at'] }, row => { row.priority = 1 })
  const changed = await tab.get(1)
  t.deepEqual({ ...changed, etag: changed.etag > old.etag }, { ...filled, priority: 1, etag: true })
  const moved = await caught(tab.updateMany('primary', { keep: ['lines.at'] }, row => { row.lines.reverse() }))
  t.match(moved.message, /lines: The option 'keep' cannot tell/)
  await tab.updateMany('primary', {}, row => ({ ...row, updatedAt: undefined }))
  t.ok((await tab.get(1)).updatedAt > old.updatedAt, 'the function can ask for a new stamp')
})

onBoth('updateMany() updates all other rows, and then reports the refused ones', async (t, { owner, users }) => {
  const tab = users({ schema: z.looseObject({ id: z.int(), email: z.string() }), indexes: { byEmail } })
  await tab.putMany(range(90).map(id => ({ id, email: `${id}@x` })))
  const faults: Record<number, object> = { 3: { email: 5 }, 20: { id: -1 }, 70: { email: '0@x' }, 80: { text: 'x'.repeat(20_000) } }
  const change = (row: any): object => ({ ...row, seen: true, ...faults[row.id] })
  const within = await caught(owner.transaction((tx: any) => tab.updateMany('primary', { tx, lt: 10 }, change).catch(() => {})))
  t.deepEqual([within.refused.length, within.done, await tab.count('primary', { filter: row => row.seen })], [1, 0, 0])

  tab.rows.hooks.prewrite.add(({ value }: any) => { if (value.id === 85) throw new Error('no') })
  const { code, done, refused, issues, message } = await caught(tab.updateMany('primary', {}, change))
  t.deepEqual([code, done, issues[0].path], ['LEVEL_INVALID_ROW', 85, ['email']])
  t.match(message, /Rows refused: 5.* is 3: The row is invalid: email/)
  t.deepEqual(refused.map(({ key, error }: any) => [key, error.code]), [
    [tab.keyOf(3), 'LEVEL_INVALID_ROW'], [tab.keyOf(20), 'LEVEL_INVALID_ROW'], [tab.keyOf(70), 'LEVEL_CONDITION_FAILED'],
    [tab.keyOf(80), 'LEVEL_TOO_LARGE'], [tab.keyOf(85), 'LEVEL_HOOK_ERROR']
  ])
  t.deepEqual(ids(await tab.find('primary', { filter: row => !row.seen })), [3, 20, 70, 80, 85])
}, { writeBytesMax: 16_384 })

onBoth('updateMany() lists 100 refused rows, and stops at its signal or an exception', async (t, { users }) => {
  const tab = users()
  await fill(tab, 200)
  const { refused, message } = await caught(tab.updateMany('primary', {}, row => { row.id++ }))
  t.deepEqual([refused.length, /Rows refused: 200/.test(message)], [100, true])
  const stop = new AbortController()
  const options = { signal: stop.signal, onProgress: () => { stop.abort() } }
  const aborted = await caught(tab.updateMany('primary', options, row => { row.a = true }))
  t.deepEqual([aborted.code, aborted.done, await tab.count('primary', { filter: row => row.a })], ['LEVEL_ABORTED', 64, 64])
  const thrown = await caught(tab.updateMany('primary', {}, row => { row.b = row.id === 100 ? row.no.such : true }))
  t.deepEqual([thrown.name, thrown.done, await tab.count('primary', { filter: row => row.b })], ['TypeError', 64, 64])
  t.equal(await tab.updateMany('primary', {}, row => { row.b = true }), 136, 'a repetition does the rest')
})

test('updateMany() with a slow function lets the event loop turn, and fits its batches to the timeout', { timeout }, async t => {
  const { node } = served(t)
  await node.ready()
  const tab = table(node, 'users', { key: ['id'] }) as Table
  await fill(tab, 170)
  const [cell, done] = [new Int32Array(new SharedArrayBuffer(4)), [0]]
  let [inTurn, mostInTurn] = [0, 0]
  const count = await tab.updateMany('primary', { timeoutMs: 4000, onProgress: ({ rows }) => done.push(rows) }, row => {
    if (inTurn++ === 0) setImmediate(() => { inTurn = 0 })
    mostInTurn = Math.max(mostInTurn, inTurn)
    Atomics.wait(cell, 0, 0, 10)
    row.isDone = true
  })
  t.ok(mostInTurn <= 6, 'a turn has few calls')
  t.ok(done.every((rows, i) => i === 0 || rows - (done[i - 1] as number) <= 100), 'a batch takes a quarter of the timeout')
  t.deepEqual([count, await tab.count('primary', { filter: row => row.isDone })], [170, 170])
})

onBoth('later calls of a transaction wait for updateMany()', async (t, { owner, users }) => {
  const tab = users({ indexes: { byRank: ['rank'] } })
  await tab.put({ id: 1, rank: 1 })
  const [, count, seen] = await owner.transaction((tx: any) => Promise.all([
    tab.put({ id: 2, rank: 1 }, { tx }),
    tab.updateMany('byRank', { eq: [1], tx }, row => { row.rank *= 10 }),
    tab.get(2, { tx }),
    tab.update(1, row => { row.rank++ }, { tx }),
    tab.put({ id: 3, rank: 1 }, { tx })
  ]))
  t.deepEqual([count, seen.rank, (await all(tab)).map(({ rank }) => rank)], [2, 10, [11, 10, 1]])
})

onBoth('a backfill converts the times of an index', async (t, { users }) => {
  const indexes = { byStart: ['start'] }
  await users({ indexes }).put({ id: 1, start: '2027-04-06T11:00:00+02:00' })
  const tab = users({ indexes, schema: z.object({ id: z.int(), start: z.iso.datetime({ offset: true }) }) })
  t.equal(await tab.updateMany('primary', {}, row => row), 1)
  await tab.ready()
  t.deepEqual((await tab.find('byStart', { eq: [new Date('2027-04-06T09:00Z')] })).rows, [{ id: 1, start: '2027-04-06T09:00:00.000Z' }])
})

onBoth('updateMany() refuses bad arguments, and converts no key', async (t, { users }) => {
  await users({ key: ['at'] }).put({ at: '2027-04-06T11:00:00+02:00' })
  const tab = users({ key: ['at'], schema: z.object({ at: z.iso.datetime({ offset: true }) }) })
  const same = (row: object): object => row
  const calls = [
    tab.updateMany('primary', {}, { at: 1 } as any),
    tab.updateMany('primary', { keep: ['at'] }, same),
    tab.updateMany('primary', { eq: undefined }, same),
    tab.updateMany('primary', {}, same)
  ]
  t.deepEqual(await Promise.all(calls.map(call => errorCode(call))), ['TypeError', 'TypeError', 'LEVEL_INVALID_KEY', 'LEVEL_INVALID_ROW'])
  t.deepEqual(await all(tab), [{ at: '2027-04-06T11:00:00+02:00' }])
})
