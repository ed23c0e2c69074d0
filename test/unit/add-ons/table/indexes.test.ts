/** The kinds of indexes, their queries, and what large rows and several builders cost. */
import { createHash } from 'node:crypto'
import test from 'tape'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { lowerCase } from '../../../../lib/add-ons/table/lower-case.ts'
import { TableStorage } from '../../../../lib/add-ons/table/storage.ts'
import { Table } from '../../../../lib/add-ons/table/table.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { caught, clean, fill, ids, json, onBoth, served, timeout } from './support.ts'

const byEmail = { fields: [{ path: 'email', lower: true }], unique: true, where: { deletedAt: null } }
const bySku = { fields: ['lines.sku', 'lines.count'], each: 'lines' }
const byTag = { fields: ['tags', 'title'], each: 'tags' }

onBoth('indexes with lower, where and each follow from their stored definitions', async (t, { users, owner, db }) => {
  await users({ indexes: { byEmail, bySku } }).ready()
  const stored = () => db.sublevel('users.table', json).get('definitions')
  const tab = new Table(new TableStorage(owner, 'users', await stored()))
  const unaware = users()
  await unaware.insert({ id: 1, email: 'Änn', lines: [{ sku: 'a', count: 1 }, { sku: 'b', count: 2 }, { sku: 'b', count: 2 }, null] })
  t.equal(await errorCode(unaware.insert({ id: 2, email: 'äNN', deletedAt: null })), 'LEVEL_CONDITION_FAILED')
  await unaware.update(1, row => { row.deletedAt = 5 })
  await unaware.insert({ id: 2, email: 'äNN' })
  t.equal(await errorCode(unaware.update(1, row => { row.deletedAt = null })), 'LEVEL_CONDITION_FAILED')
  t.deepEqual([await tab.getBy('byEmail', 'ÄNn'), await tab.getBy('byEmail', ['än'])], [{ id: 2, email: 'äNN' }, undefined])
  t.deepEqual([ids(await tab.find('bySku', { eq: ['b', 2] })), await tab.count('bySku'), await tab.check()], [[1], 2, { rows: 2, ...clean }])
  t.equal(await errorCode(tab.put({ id: 3, lines: [{ sku: {} }] })), 'LEVEL_INVALID_ROW')
  for (const values of [[], [null], undefined]) t.equal(await errorCode(tab.getBy('byEmail', values as any)), 'LEVEL_INVALID_KEY')
  t.equal(await errorCode(tab.getBy('bySku', ['b', 2])), 'TypeError')

  for (const other of [{ fields: ['email'] }, { where: { deletedAt: 1 } }]) {
    t.equal(await errorCode(users({ indexes: { byEmail: { ...byEmail, ...other } } }).ready()), 'LEVEL_TABLE_MISMATCH')
  }
  for (const wrong of [{ where: () => true }, { where: { a: undefined } }, { where: { 'lines.count': 1 } }, { each: 'line' }, { fields: [{ path: 'lines', upper: true }] }]) {
    t.equal(await errorCode(() => users({ indexes: { wrong: { ...bySku, ...wrong } } })), 'TypeError')
  }
  for (const [name, format] of [['byEmail', 2], ['bySku', 1]] as const) t.deepEqual([await tab.drop(name), (await stored()).format], [true, format])
})

test('the case mapping is fixed, and ignores the context', { timeout }, async (t) => {
  const all = Array.from({ length: 0x20000 }, (_, code) => String.fromCodePoint(code)).join(' ')
  t.equal(createHash('sha256').update(lowerCase(all)).digest('hex').slice(0, 16), '8da2459a408f7ddf')
  t.deepEqual(['ΟΔΟΣ', 'οδος', 'ẞß', 'Iı', 'ЖǅＡ𐐀'].map(lowerCase), ['οδοσ', 'οδοσ', 'ßß', 'iı', 'жǆａ𐐨'])
  const european = all.slice(0, 2 * 0x180)
  t.equal(lowerCase(european.toLowerCase()), lowerCase(european))
})

onBoth('a prefix finds the strings that begin with it, and the latest Date is a bound', async (t, { users }) => {
  const tab = users({ indexes: { byId: ['id'], byAt: ['at'] } })
  const texts = ['', '\0', '!a', '%', '%a', '&', 'a', 'a\0', 'a\x01', 'a/', 'a\uD7FF', 'a\uE000', 'a\uFFFF', 'a😀', 'a\u{10FFFF}', 'a\u{10FFFF}b', 'b', '\u{10FFFF}']
  await tab.putMany([...texts, 7].map(id => ({ id, at: new Date(0) })))
  for (const index of ['primary', 'byId']) {
    const found = await Promise.all(texts.map(async prefix => ids(await tab.find(index, { prefix }))))
    t.deepEqual(found, texts.map(prefix => texts.filter(text => text.startsWith(prefix))), index)
    t.equal(await errorCode(tab.find(index, { prefix: 7 as any })), 'LEVEL_INVALID_KEY')
  }
  const latest = new Date(8.64e15)
  t.deepEqual([await tab.count('byAt', { gte: new Date(-8.64e15), lte: latest }), await tab.count('byAt', { gt: latest })], [19, 0])
})

onBoth('a filtered page fills up or stops, and its cursor skips and repeats nothing', async (t, { users }) => {
  const tab = users()
  await fill(tab, 300)
  let seen = 0
  const filter = ({ id }: any) => ++seen > 0 && [1, 2, 3, 280].includes(id)
  const pages = []
  let after: string | undefined
  do {
    const page = await tab.find('primary', { filter, limit: 2, scanLimit: 120, after })
    pages.push(ids(page))
    after = page.cursor
  } while (after !== undefined)
  t.deepEqual([pages, seen], [[[1, 2], [3], [], [280]], 300])
  t.deepEqual([ids(await tab.find('primary', { filter, limit: 2, reverse: true })), await tab.count('primary', { filter })], [[280, 3], 4])
})

const rowOf = (length: number) => ({ id: 1, title: '日'.repeat(330), tags: Array.from({ length }, (_, i) => `${i}`) })

test('a client deletes a row whose entries exceed the limit of its node', { timeout }, async (t) => {
  const tab = table(served(t, { writeBytesMax: 65_536 }).client(), 'users', { key: ['id'], indexes: { byTag } })
  for (const del of [() => tab.del(1), () => tab.delMany('primary', {})]) {
    for (const length of [60, 120, 180]) await tab.upsert(1, () => rowOf(length))
    t.deepEqual([Number(await del()), await tab.check()], [1, { rows: 0, ...clean }])
  }
})

test('a row cannot outgrow what one transaction deletes', { timeout }, async (t) => {
  const owner = served(t, { writeBytesMax: 65_536 }).node
  const users = (options: object) => table(owner, 'users', { key: ['id'], ...options }) as Table
  const tab = users({ indexes: { byTag } })
  await tab.insert(rowOf(60))
  const { code, index, key } = await caught(tab.update(1, () => rowOf(90)))
  t.deepEqual([code, index, key], ['LEVEL_TOO_LARGE', 'byTag', '#a1'])
  const second = await caught(users({ indexes: { again: byTag } }).ready())
  t.deepEqual([second.code, second.index, second.key], ['LEVEL_TOO_LARGE', 'again', '#a1'], 'all indexes share the budget')
  t.deepEqual([await tab.del(1), await tab.drop('again'), await tab.count('byTag')], [true, true, 0])

  // A program of 0.6.0 has let a row grow beyond the budget.
  const grown = rowOf(90)
  const meta = owner.db.sublevel('users.table')
  await Promise.all([tab.rows.put('#a1', grown), ...grown.tags.map(tag => meta.put(`1/s${tag}\0s${grown.title}\0#a1`, '#a1'))])
  await tab.update(1, row => { row.note = 1 })
  t.deepEqual(await tab.check(), { rows: 1, ...clean, invalid: ['#a1'] })
  t.equal(await errorCode(owner.transaction((tx: any) => tab.del(1, { tx }))), 'LEVEL_TOO_LARGE')
  t.deepEqual([await tab.del(1), await tab.count('byTag')], [true, 0])
})

test('check() does not read a large row for each of its entries', { timeout }, async (t) => {
  const { node } = served(t)
  const tab = table(node, 'groups', { key: ['id'], indexes: { byTag } })
  const tags = Array.from({ length: 200 }, (_, i) => i)
  const rows = [1, 2, 3].map(id => ({ id, title: '', tags, text: 'x'.repeat(300_000) }))
  await tab.putMany(rows)
  await tab.rows.put('#a1', { ...rows[0], tags: tags.slice(0, -1) })
  const transaction = node.transaction.bind(node) as any
  let steps = 0
  Object.assign(node, { transaction: (...args: unknown[]) => ++steps && transaction(...args) })
  t.deepEqual(await tab.check(), { rows: 3, ...clean, stale: 1 })
  t.ok(steps <= 12, `${steps} steps`)
})

test('slow builders leave the work to one, and take over when it stops', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 } })
  await cluster.start().run(() => cluster.ready)
  const { replicator } = cluster.machine('a')
  const transaction = replicator.transaction.bind(replicator) as any
  const pause = () => new Promise<void>(resolve => { cluster.world.schedule(300, 'pause', resolve) })
  Object.assign(replicator, { transaction: (fn: any, options: object) => transaction((tx: any) => fn(tx).finally(pause), options) })
  const stepsOf = async (name: string, builders: number, stopsFirst = false) => {
    await fill(table(replicator, name, { key: ['id'] }) as Table, 200)
    const reached = new Set<number>()
    const endings = await Promise.all(Array.from({ length: builders }, () => {
      const stop = new AbortController()
      const onProgress = ({ rows }: { rows: number }) => {
        if (stopsFirst && reached.size === 1 && !reached.has(rows)) stop.abort()
        reached.add(rows)
      }
      return errorCode(table(replicator, name, { key: ['id'], indexes: { byEmail } }).ready({ onProgress, signal: stop.signal }))
    }))
    return { steps: reached.size, built: endings.filter(ending => ending === 'resolved').length }
  }
  const { steps } = await cluster.until(stepsOf('one', 1), 60_000)
  t.deepEqual(await cluster.until(stepsOf('four', 4), 60_000), { steps, built: 4 })
  t.equal((await cluster.until(stepsOf('stopped', 2, true), 60_000)).built, 1)
})

onBoth('a compound index ignores case only in its fields with lower', async (t, { users }) => {
  const words = ['Ab', 'ab', 'AB']
  const triples = words.flatMap(a => words.flatMap(b => words.map(c => [a, b, c] as const)))
  for (const [n, lower] of [[true, false, false], [false, true, false], [false, true, true]].entries()) {
    const fields = (...paths: string[]) => paths.map((path, i) => lower[i] ? { path, lower: true } : path)
    const [plain, each] = [`plain${n}`, `each${n}`]
    const tab = users({ indexes: { [plain]: { fields: fields('a', 'b', 'c') }, [each]: { fields: fields('a', 'lines.b', 'lines.c'), each: 'lines' } } })
    await tab.ready()
    await tab.putMany(triples.map(([a, b, c], id) => ({ id, a, b, c, lines: [{ b, c }] })))
    for (const eq of [['Ab'], ['AB', 'Ab'], ['Ab', 'AB', 'Ab'], ['ab', 'ab', 'AB']]) {
      const expected = triples.flatMap((triple, id) => eq.every((word, i) => lower[i] || word === triple[i]) ? [id] : [])
      for (const index of [plain, each]) {
        t.deepEqual(ids(await tab.find(index, { eq })).sort((a, b) => a - b), expected, `${index} finds the rows of ${eq}`)
      }
    }
  }
})
