import { Readable } from 'node:stream'
import test from 'tape'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { errorCode, eventually } from '../../../support/toolkit.ts'
import { byEmail, caught, clean, ids, onBoth, served, timeout } from './support.ts'

const rowsOf = (length: number) => Array.from({ length }, (_, id) => ({ id, email: `${id}@x` }))

onBoth('putMany() stops at the row that fails, with all before it stored', async (t, { users }) => {
  const tab = users({ indexes: { byEmail } })
  const failures = {
    LEVEL_CONDITION_FAILED: () => ({ id: 900, email: '70@x' }),
    LEVEL_INVALID_ROW: () => ({}),
    LEVEL_TOO_LARGE: () => ({ id: 900, text: 'x'.repeat(20_000) }),
    EIO: () => { throw Object.assign(new Error('unreadable'), { code: 'EIO' }) }
  }
  for (const [wanted, fail] of Object.entries(failures)) {
    const source = function * () {
      for (const row of rowsOf(100)) yield row.id === 77 ? fail() : { ...row, text: 'x'.repeat(400) }
    }
    const { code, done, position } = await caught(tab.putMany(source()))
    t.deepEqual([code, done, position, await tab.count('byEmail'), await tab.delMany('primary', {})], [wanted, 77, 77, 77, 77])
  }
  t.equal(await tab.putMany([{ id: 1, email: 'a' }, { id: 1, email: 'b' }, { id: 2, email: 'a' }], { ttlMs: 60_000 }), 3)
  t.deepEqual([ids(await tab.find('byEmail')), await tab.check(), await tab.putMany([])], [[2, 1], { rows: 2, ...clean }, 0])
  await tab.putMany(rowsOf(3), { ttlMs: 1 })
  await eventually(async () => await tab.count('byEmail') + await tab.count('primary') === 0)
  for (const rows of ['text', null, { id: 1 }]) t.equal(await errorCode(tab.putMany(rows as any)), 'TypeError')
}, { writeBytesMax: 16_384 })

onBoth('putMany() reads little ahead, waits for no full piece, and ends at its signal', async (t, { users }) => {
  const tab = users({ key: undefined })
  for (const isStalled of [true, false]) {
    const stop = new AbortController()
    const state = { read: 0, isClosed: false }
    const source = async function * () {
      try {
        const count = isStalled ? 3 : Infinity
        while (state.read < count) yield { id: state.read++ }
        await new Promise(() => {})
      } finally {
        state.isClosed = true
      }
    }
    const onProgress = () => setImmediate(() => { stop.abort() })
    const { code, done } = await caught(tab.putMany(source(), { key: ({ id }) => `k${id}`, signal: stop.signal, onProgress }))
    t.deepEqual([code, done >= 3, state.read - done <= 2048, await tab.count('primary')], ['LEVEL_ABORTED', true, true, done])
    await eventually(() => isStalled || state.isClosed)
  }
})

onBoth('delMany() deletes the rows of its query, and no others', async (t, { users }) => {
  const tab = users({ indexes: { byTag: { fields: ['tags'], each: 'tags' } } })
  await tab.putMany(rowsOf(200).map(row => ({ ...row, tags: ['a', 'b'] })))
  for (const query of [{ eq: undefined }, { eq: [undefined] }, { lt: undefined }]) t.equal(await errorCode(tab.delMany('byTag', query as any)), 'LEVEL_INVALID_KEY')
  for (const query of [undefined, { filter: async () => false }]) t.equal(await errorCode(tab.delMany('byTag', query as any)), 'TypeError')
  t.equal(await tab.delMany('byTag', { filter: row => row.id % 2 === 1 }), 100, 'a row counts once')
  t.equal(await tab.delMany('primary', { reverse: true, limit: 33 }), 33)
  const stop = new AbortController()
  const { code, done } = await caught(tab.delMany('primary', { signal: stop.signal, onProgress: () => { stop.abort() } }))
  t.deepEqual([code, done, ids(await tab.find('primary')), await tab.check()], ['LEVEL_ABORTED', 64, [128, 130, 132], { rows: 3, ...clean }])
})

test('with tx, bulk calls are atomic, and read together', { timeout }, async (t) => {
  const { client, server } = served(t)
  const db = client()
  const tab = table(db, 'users', { key: ['id'], indexes: { byEmail } })
  await tab.ready()
  const error = await caught(db.transaction(tx => caught(tab.putMany([...rowsOf(5), { id: 9, email: '1@x' }], { tx }))))
  t.deepEqual([error.code, error.position, error.done, await tab.count('primary')], ['LEVEL_CONDITION_FAILED', 5, 0, 0])
  for (const call of [(tx: any) => tab.putMany(rowsOf(200), { tx }), (tx: any) => tab.delMany('byEmail', { tx })]) {
    const before = server.stats().calls
    t.equal(await db.transaction(call), 200)
    t.ok(server.stats().calls - before <= 12, `${server.stats().calls - before} calls`)
  }

  await tab.putMany(rowsOf(3))
  const [, , deleted] = await db.transaction(tx => Promise.all([
    ...['kept', '1@y'].map((email, id) => tab.update(id, async row => ({ ...row, email, other: await tab.getBy('byEmail', 'none', { tx }) }), { tx })),
    tab.delMany('byEmail', { lt: 'a', tx })
  ])) ?? []
  t.deepEqual([deleted, ids(await tab.find('primary'))], [2, [0]], 'a row that an earlier update moves out of the range stays')
})

onBoth('putMany() refuses a source that an earlier run of its transaction has used up', async (t, { owner, db, users }) => {
  const tab = users()
  const importing = (source: () => any) => owner.transaction(async (tx: any) => {
    await tx.get('imports')
    const count = await tab.putMany(source(), { tx })
    await tx.put('imports', 'one more')
    if (tx.attempt === 1) await db.put('imports', 'another')
    return count
  })
  for (const source of [rowsOf(5).values(), Readable.from(rowsOf(5))]) {
    t.deepEqual([await errorCode(importing(() => source)), await tab.count('primary')], ['LEVEL_NOT_SUPPORTED', 0])
  }
  const [empty, iterable] = [[].values(), { [Symbol.iterator]: () => rowsOf(5).values() }]
  t.deepEqual([await importing(() => empty), await importing(() => iterable), await importing(() => rowsOf(6).values())], [0, 5, 6])
})
