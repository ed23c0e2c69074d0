import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { decoderOf } from '../../../../lib/database/decoder.ts'
import { decodeFeedCursor, encodeFeedCursor } from '../../../../lib/replicator/feeds/feed-cursor.ts'
import type { FeedCursor } from '../../../../lib/replicator/feeds/feed-cursor.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import type { StreamOptions } from '../../../../lib/add-ons/live/index.ts'
import { allReady, createTrio, rejection, Switchboard, written } from '../../replicator/trio.ts'
import { bytesOf, createSite, eventsOf, fetchOf, fill, keysIn, open, poll, positionsIn, secret, until, url } from './support.ts'

const timeout = 60_000

test('only a position of the same user, range and secret resumes', { timeout }, async (t) => {
  const { db, replicator, streams } = createSite(t)
  const [ann, bob] = [db.sublevel('ann'), db.sublevel('bob')]
  await ann.put('a0', 'deleted before anybody looked')
  const raw = (await replicator.changes({ db: ann, live: false }).next()).value.position as string
  await ann.del('a0')
  await Promise.all([fill(ann, 'a', 9), fill(bob, 'b', 9)])
  const all = await ann.keys().all()
  const fetch = fetchOf(streams, { user: 'ann', db: ann })
  const positions = positionsIn(await eventsOf(fetch))
  const [first, last] = [positions[0], positions.at(-1)] as [string, string]
  t.deepEqual(keysIn(await eventsOf(fetch, last)), [])
  t.deepEqual(keysIn(await eventsOf(fetch, first)), all.slice(3), 'also within the first copy')
  t.notOk(/ann|616e6e/.test(Buffer.from(first, 'base64url').toString('latin1')), 'it does not show the prefix')

  const of = async (options: StreamOptions, by = streams): Promise<string> => positionsIn(await eventsOf(fetchOf(by, options)))[0] as string
  const damaged = [...Buffer.from(last, 'base64url').keys()].map(at =>
    Buffer.from(Buffer.from(last, 'base64url').map((byte, i) => i === at ? byte ^ 1 : byte)).toString('base64url'))
  const others = [
    await of({ user: 'ann', db: bob }), await of({ user: 'bob', db: ann }), await of({ user: 'ann', db: ann, lt: 'z' }),
    await of({ user: 'ann', db: ann }, live(replicator, { secret: secret + '2' })), raw, '', '%', 'A'.repeat(9000), ...damaged
  ]
  const answers = new Set<string>()
  for (const position of others) {
    const events = await eventsOf(fetch, position)
    answers.add(JSON.stringify([events[0]?.type === 'open' && events[0].resumed, events[1], keysIn(events)]))
  }
  t.deepEqual([...answers], [JSON.stringify([false, { type: 'reset' }, all])], 'all others get the range as it is now')
})

test('a position of a feed whose next key is outside its range gives the state of the range', { timeout }, async (t) => {
  const { db, replicator } = createSite(t)
  await db.put('m', '1')
  const options = { gte: 'm', lt: 'n', live: false }
  const { range } = decoderOf(db, db, options)
  const place = decodeFeedCursor((await replicator.changes(options).next()).value.position, range) as FeedCursor
  await db.batch(['a', 'x'].map(key => ({ type: 'put', key, value: 'outside' })))
  for (const next of ['', 'z']) {
    const seen = []
    const since = encodeFeedCursor({ ...place, next: Buffer.from(next) }, range)
    for await (const { entries, changes } of replicator.changes({ ...options, since })) seen.push(...entries ?? changes)
    t.deepEqual(seen, [['m', '1']])
  }
})

test('bounds, nested sublevels, clear() and expiry', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  const ann = db.sublevel('ann')
  await Promise.all([fill(ann, '', 30), ann.sublevel('notes').put('n', '1'), db.sublevel('anna').put('k', '1'), db.put('!ann"', '1')])
  for (const range of [{ gt: '004', lte: '020' }, { gte: '004', lt: '020' }, { gte: '9', lt: '0' }]) {
    const part = await open(t, new MemoryLevel(), 'ann', fetchOf(streams, { user: 'ann', db: ann, ...range }))
    await part.sync()
    t.deepEqual(await part.db.keys().all(), await ann.keys(range).all())
  }
  const copy = await open(t, new MemoryLevel(), 'ann', fetchOf(streams, { user: 'ann', db: ann }))
  await copy.sync()
  t.deepEqual([await copy.db.sublevel('notes').get('n'), (await bytesOf(copy.db)).length], ['1', 31])
  const sizes = new Set<number>()
  await ann.put('short', '1', { ttlMs: 20 })
  await ann.clear({ lt: 'a' })
  await until(copy, async () => sizes.add((await bytesOf(copy.db)).length).has(0))
  t.ok([...sizes].every(size => size <= 1 || size >= 31), 'a batch is applied whole')
})

test('a session that is deleted on any node ends its stream', { timeout }, async (t) => {
  const trio = createTrio(t, { minConsensus: 1 })
  await allReady(trio)
  const [a, b] = trio
  const streams = live(a.replicator, { secret })
  await b.db.batch([{ type: 'put', key: 'session', value: '1' }, { type: 'put', key: '!ann!a', value: '1' }])
  const local = new MemoryLevel()
  const copy = await open(t, local, 'ann', fetchOf(streams, { user: 'ann', db: a.db.sublevel('ann'), session: { db: a.db, key: 'session' } }))
  await copy.sync()
  await b.db.put('session', 'touched')
  await b.db.put('!ann!b', '2')
  await until(copy, () => copy.db.has('b'))
  t.deepEqual([copy.status, copy.error], ['live', null])
  await b.db.del('session')
  await until(copy, () => copy.status === 'failed')
  t.deepEqual([copy.error?.code, await local.sublevel('live').keys().all(), streams.size], ['LEVEL_UNAUTHORIZED', [], 0])
})

test('a node that is cut off ends its streams, and one that is behind does not take a copy back', { timeout }, async (t) => {
  const board = new Switchboard()
  const trio = createTrio(t, { minConsensus: 1, failureTimeoutMs: 400, readTimeoutMs: 200 }, board)
  await allReady(trio)
  const [a, , c] = trio
  const [onA, onC] = [a, c].map(({ db, replicator }) =>
    fetchOf(live(replicator, { secret, heartbeatMs: 20, onError: error => { t.error(error) } }), { user: '', db })) as [ReturnType<typeof fetchOf>, ReturnType<typeof fetchOf>]
  let fetch = onC
  await written(a.db, 'k', '1')
  const copy = await open(t, new MemoryLevel(), '', (url, init) => fetch(url, init))
  await copy.sync()
  let wasReplaced = false
  copy.addEventListener('change', () => { wasReplaced ||= !copy.complete && copy.status !== 'closed' })
  board.unplug(3)
  await written(a.db, 'k', '2')
  await until(copy, () => copy.status === 'syncing')
  t.equal((await onC(url, { headers: {} })).status, 503)
  fetch = onA
  await copy.sync()
  t.equal(await copy.db.get('k'), '2')
  fetch = onC
  const synced = copy.sync()
  board.plug(3)
  await synced
  t.deepEqual([await copy.db.get('k'), wasReplaced], ['2', false])
})

test('end(), signals and limits', { timeout }, async (t) => {
  const { db, streams } = createSite(t, { streamsMax: 5, streamsPerUserMax: 1 })
  const ask = (user: string, signal?: AbortSignal): Promise<Response> => streams.response(new Request(url), { user, db, signal })
  const controller = new AbortController()
  const [ann, bob] = [await ask('ann'), await ask('bob', controller.signal)]
  const statuses = []
  for (const user of ['ann', '', '', 'cy', 'dee']) statuses.push((await ask(user)).status)
  t.deepEqual(statuses, [429, 200, 200, 200, 503])
  streams.end('ann')
  await ann.text()
  t.equal(streams.size, 4)
  controller.abort()
  await bob.text()
  t.equal((await ask('bob', controller.signal)).status, 503)
  await db.close()
  t.deepEqual([streams.size, (await ask('ann')).status], [0, 503])
  await db.open()
  t.equal((await ask('ann')).status, 200, 'it serves again when the database has reopened')
})

test('a client that stops reading is disconnected, and an idle one gets heartbeats', { timeout }, async (t) => {
  const { db, streams } = createSite(t, { heartbeatMs: 2 })
  await fill(db, 'k', 50)
  const fetch = fetchOf(streams, { user: '', db })
  const stalled = await fetch(url, { headers: {} })
  await poll(() => streams.size === 0)
  t.notOk((await stalled.text()).includes('k010'), 'little was held for it')
  let beats = 0
  for await (const chunk of (await fetch(url, { headers: {} })).body as unknown as AsyncIterable<Uint8Array>) {
    if (Buffer.from(chunk).toString() === ':\n\n' && ++beats === 20) break
  }
  t.equal(beats, 20)
})

test('wrong options are refused, and errors stay on the server', { timeout }, async (t) => {
  const errors: Error[] = []
  const { db, replicator, streams } = createSite(t, { onError: error => errors.push(error) })
  t.throws(() => live(db as never, { secret }), /must be a replicator/)
  for (const wrong of [undefined, {}, { secret: 'short' }]) t.throws(() => live(replicator, wrong as never), /'secret'/)
  t.throws(() => live(replicator, { secret, heartbeatMs: 0 }), RangeError)
  t.throws(() => live(replicator, { secret, heartbeat: 1 } as never), /did you mean 'heartbeatMs'/)
  t.throws(() => { streams.end(undefined as never) }, TypeError)
  const user = 'ann'
  for (const wrong of [
    undefined, { db }, { user: 17, db }, { user }, { user, db: 'ann' }, { user, db, gte: undefined }, { user, db, lt: null },
    { user, db, prefix: 'a' }, { user, db, session: { db } }, { user, db, session: null }, { user, db, session: { key: 'k' } }
  ]) t.ok(await rejection(streams.response(new Request(url), wrong as never)) instanceof TypeError)

  const text = await (await streams.response(new Request(url), { user, db: new MemoryLevel() })).text()
  t.deepEqual([errors.map(error => (error as { code?: string }).code), text.trim().split('\n').length], [['LEVEL_NOT_SUPPORTED'], 1])
})
