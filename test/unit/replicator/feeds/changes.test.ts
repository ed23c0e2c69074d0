import { execFile } from 'node:child_process'
import { getEventListeners } from 'node:events'
import { promisify } from 'node:util'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import type { DatabaseReplicator } from '../../../../index.ts'
import type { Changed, Piece } from '../../../../lib/replicator/feeds/changes.ts'
import { allReady, createMember, createTrio, rejection, Switchboard, verdict } from '../trio.ts'
import { compileText } from '../../../support/cluster/compile.ts'

const timeout = 60_000

type Json = MemoryLevel<string, any>
type News = Changed<string, any> | Piece<string, any>

function alone (t: Test, options = {}): { db: Json, replicator: DatabaseReplicator<Json> } {
  const db: Json = new MemoryLevel({ valueEncoding: 'json' })
  const replicator = Replicator(db, options)
  t.teardown(async () => {
    await replicator.close()
    await db.close()
  })
  return { db, replicator }
}

async function next (feed: AsyncIterator<News>): Promise<News> {
  const { value, done } = await feed.next()
  if (done === true) throw new RangeError('the feed has ended')
  return value
}

/** The next that tells something. */
async function nextChange (feed: AsyncIterator<News>): Promise<string> {
  for (;;) {
    const news = await next(feed)
    if (news.entries !== undefined) return `state ${JSON.stringify(news.range)} ${news.entries.map(entry => entry.join('=')).join(' ')}`
    if (news.changes.length > 0) return news.changes.map(change => change.type === 'put' ? `${change.key}=${change.value}` : `-${change.key}`).join(' ')
  }
}

/** What a consumer has made of it. */
class Mirror {
  readonly entries = new Map<string, any>()
  position: string | undefined
  pieces = 0

  take (news: News): void {
    if (news.entries !== undefined) {
      this.pieces++
      const { gt, gte, lt, lte } = news.range
      for (const key of [...this.entries.keys()]) {
        if ((gt === undefined || key > gt) && (gte === undefined || key >= gte) && (lt === undefined || key < lt) && (lte === undefined || key <= lte)) this.entries.delete(key)
      }
      for (const [key, value] of news.entries) this.entries.set(key, value)
    } else {
      for (const change of news.changes) {
        if (change.type === 'put') this.entries.set(change.key, change.value)
        else this.entries.delete(change.key)
      }
    }
    this.position = news.position
  }

  get sorted (): Array<[string, any]> {
    return [...this.entries].sort(([a], [b]) => a < b ? -1 : 1)
  }
}

test('the state comes first, then each write as one', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.batch([{ type: 'put', key: 'a', value: 1 }, { type: 'put', key: 'b', value: 2 }])
  const feed = replicator.changes()
  const first = await next(feed) as Piece<string, number>
  t.deepEqual([first.range, first.entries], [{}, [['a', 1], ['b', 2]]])
  t.ok(Math.abs(first.time - Date.now()) < 60_000, 'with a time')
  await db.put('c', 3)
  await db.batch([{ type: 'del', key: 'a' }, { type: 'put', key: 'd', value: 4 }])
  await db.del('x')
  t.equal(await nextChange(feed), 'c=3')
  t.equal(await nextChange(feed), '-a d=4')
  t.equal(await nextChange(feed), '-x', 'a write is told as it is')
  const waiting = nextChange(feed)
  await db.put('e', 5)
  t.equal(await waiting, 'e=5', 'one that waits is woken')
})

test('a range, in the encodings of a sublevel', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const users = db.sublevel<string, { age: number }>('users', { valueEncoding: 'json' })
  await users.batch([{ type: 'put', key: 'ann', value: { age: 1 } }, { type: 'put', key: 'zoe', value: { age: 2 } }])
  await db.put('other', 1)
  const feed = replicator.changes({ db: users, gte: 'a', lt: 'm' })
  const first = await next(feed) as Piece<string, { age: number }>
  t.deepEqual([first.range, first.entries], [{ gte: 'a', lt: 'm' }, [['ann', { age: 1 }]]])
  await db.put('ann', 7)
  await users.put('zoe', { age: 3 })
  await db.batch([{ type: 'put', key: 'other', value: 2 }, { type: 'put', key: 'bob', value: { age: 4 }, sublevel: users }])
  const change = await next(feed) as Changed<string, { age: number }>
  t.deepEqual(change.changes, [{ type: 'put', key: 'bob', value: { age: 4 } }])
  t.ok(await rejection(replicator.changes({ since: 'nonsense' }).next()) instanceof TypeError)
  t.equal(await verdict(replicator.changes({ db: new MemoryLevel() as never }).next()), 'LEVEL_NOT_SUPPORTED aborted')
})

test('how long keys last comes with them', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.batch([
    { type: 'put', key: 'a', value: 1, ttlMs: 100_000 },
    { type: 'put', key: 'b', value: 1, ephemeral: true },
    { type: 'put', key: 'c', value: 1, ttlMs: 100_000 },
    { type: 'put', key: 'd', value: 1 }
  ])
  await db.put('c', 2)
  const feed = replicator.changes()
  const { entries } = await next(feed) as Piece<string, number>
  const left = entries[0]?.[2]?.ttlMs ?? 0
  t.ok(left > 50_000 && left <= 100_000, `${left} ms are left`)
  t.deepEqual(entries.slice(1), [['b', 1, { ephemeral: true }], ['c', 2], ['d', 1]])
  await db.put('d', 2, { ttlMs: 70_000 })
  t.deepEqual((await next(feed) as Changed<string, number>).changes, [{ type: 'put', key: 'd', value: 2, ttlMs: 70_000 }])
})

test('what comes has a number and the name of its history', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.put('a', 1)
  const feed = replicator.changes()
  const state = await next(feed)
  t.equal(state.number, replicator.stats().applied)
  await db.put('b', 1)
  const { number, line } = await next(feed)
  t.equal(number, replicator.stats().applied)
  const lineage = replicator.lineage()
  t.match(line, /^[0-9a-f]{16}$/)
  t.deepEqual(lineage.map(({ line }) => line), [line])
  t.ok((lineage[0]?.from ?? Infinity) <= state.number)
})

test('it goes on behind a position, on any node', { timeout }, async (t) => {
  const trio = createTrio(t)
  await allReady(trio)
  const [a, b, c] = trio
  const feed = a.replicator.changes()
  await next(feed)
  await a.db.batch([{ type: 'put', key: 'a', value: '1' }, { type: 'put', key: 'b', value: '2' }])
  const { position } = await next(feed)
  await Promise.all(['c', 'd', 'e'].map(key => c.db.put(key, key)))
  await feed.return?.()
  for (const { replicator } of [b, c]) {
    const more = replicator.changes({ since: position })
    t.deepEqual([await nextChange(more), await nextChange(more), await nextChange(more)].sort(), ['c=c', 'd=d', 'e=e'])
    await more.return?.()
  }
  const other = b.replicator.changes({ since: position, gt: 'b' })
  t.match(await nextChange(other), /^state {"gt":"b"} c=c/, 'of another range, it begins anew')
})

test('a state that takes long comes in pieces, with the changes to what was given', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const value = 'x'.repeat(20_000)
  const keys = Array.from({ length: 60 }, (_, i) => `k${i + 10}`)
  await db.batch(keys.map(key => ({ type: 'put', key, value })))
  const feed = replicator.changes()
  const mirror = new Mirror()
  let resumed: AsyncIterableIterator<News> = feed
  for (let i = 0; mirror.pieces < 5; i++) {
    mirror.take(await next(resumed))
    // Before, and behind, what was given.
    if (i % 3 === 0) await db.batch([{ type: 'put', key: 'k105', value: i }, { type: 'put', key: 'k685', value: i }, { type: 'del', key: keys[i] as string }])
    if (i % 7 === 5) {
      await resumed.return?.()
      resumed = replicator.changes({ since: mirror.position })
    }
  }
  await db.put('z', 'end')
  while (!mirror.entries.has('z')) mirror.take(await next(resumed))
  t.ok(mirror.pieces >= 5 && mirror.pieces < 9, `${mirror.pieces} pieces, none twice`)
  t.deepEqual(mirror.sorted, await db.iterator().all())
})

test('a consumer keeps up with many writers', { timeout }, async (t) => {
  const trio = createTrio(t)
  await allReady(trio)
  const mirrors = trio.map(() => new Mirror())
  const done = trio.map(async ({ replicator }, i) => {
    const mirror = mirrors[i] as Mirror
    for await (const news of replicator.changes()) {
      mirror.take(news)
      if (mirror.entries.has('zz')) return
    }
  })
  await Promise.all(trio.map(async ({ db }, writer) => {
    for (let i = 0; i < 100; i++) {
      const key = `k${(i * 7 + writer) % 20}`
      await (i % 5 === 4 ? db.del(key) : db.put(key, `${writer}-${i}`))
    }
  }))
  await trio[0].db.put('zz', 'end')
  await Promise.all(done)
  const expected = await trio[0].db.iterator().all()
  for (const mirror of mirrors) t.deepEqual(mirror.sorted, expected)
})

test('where the log does not reach back, the state comes again, and no deletion is missed', { timeout }, async (t) => {
  const { db, replicator } = alone(t, { logBytesMax: 65_536 })
  await db.batch([{ type: 'put', key: 'a', value: 1 }, { type: 'put', key: 'b', value: 2 }])
  const feed = replicator.changes()
  const mirror = new Mirror()
  mirror.take(await next(feed))
  await db.del('a')
  const value = 'x'.repeat(5000)
  const { logStart } = replicator.stats()
  for (let i = 0; replicator.stats().logStart === logStart || i < 100; i++) await db.put('c', `${i}${value}`)
  await db.put('d', 1)
  while (!mirror.entries.has('d')) mirror.take(await next(feed))
  t.equal(mirror.pieces, 2)
  t.deepEqual(mirror.sorted, await db.iterator().all())
})

test('a quiet feed gives positions, so that the log does not leave it behind', { timeout }, async (t) => {
  const { db, replicator } = alone(t, { logBytesMax: 65_536 })
  const feed = replicator.changes({ gte: 'x' })
  const mirror = new Mirror()
  mirror.take(await next(feed))
  const following = (async () => { while (!mirror.entries.has('x')) mirror.take(await next(feed)) })()
  const value = 'x'.repeat(5000)
  for (let i = 0; i < 200; i++) await db.put('a', `${i}${value}`)
  await db.put('x', 1)
  await following
  t.equal(mirror.pieces, 1, 'the state came once')
})

test('many short feeds of a quiet range, each after the last, are not left behind', { timeout }, async (t) => {
  const { db, replicator } = alone(t, { logBytesMax: 65_536 })
  const mails = db.sublevel<string, any>('mails', { valueEncoding: 'json' })
  await mails.put('a', 1)
  const read: Array<{ since: string | undefined, pieces: number }> = [true, false].map(() => ({ since: undefined, pieces: 0 }))
  const { applied } = replicator.stats()
  for (let i = 0; replicator.stats().logStart <= applied + 20; i++) {
    await db.put('b', 'x'.repeat(5000))
    for (const [live, reader] of read.entries()) {
      const feed = replicator.changes({ db: mails, since: reader.since, live: live === 1 })
      for await (const { position, entries } of feed) {
        reader.since = position
        if (entries !== undefined) reader.pieces++
        if (live === 1) break
      }
    }
  }
  t.deepEqual(read.map(({ pieces }) => pieces), [1, 1])
})

test('a feed that goes on from the newest position waits, and lets others work', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.put('a', 1)
  const { position } = await next(replicator.changes())
  const feed = replicator.changes({ since: position })
  const change = nextChange(feed)
  await new Promise(resolve => { setTimeout(resolve, 10) })
  await db.put('a', 2)
  t.equal(await change, 'a=2')
})

test('a feed that is not live ends, however fast others write', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.put('a', 0)
  const { position } = await next(replicator.changes())
  for (let i = 1; i <= 5; i++) await db.put('a', i)
  for (const since of [undefined, position]) {
    const values: number[] = []
    for await (const { entries, changes } of replicator.changes({ since, live: false })) {
      values.push(entries?.[0]?.[1] ?? (changes?.[0] as { value: number }).value)
      await db.put('a', values.at(-1) as number + 1)
      if (values.length > 20) break
    }
    t.ok(values.length <= 10, values.join())
  }
})

test('it ends with its loop, its signal, and the database', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  let seen = 0
  for await (const news of replicator.changes()) {
    t.equal('entries' in news, seen === 0)
    if (++seen === 2) break
    await db.put('x', 1)
  }
  const controller = new AbortController()
  const feed = replicator.changes({ signal: controller.signal })
  await next(feed)
  const waiting = verdict(feed.next())
  controller.abort()
  t.equal(await waiting, 'LEVEL_ABORTED aborted')
  t.equal(await verdict(replicator.changes({ signal: controller.signal }).next()), 'LEVEL_ABORTED aborted')
  const ended = replicator.changes()
  await next(ended)
  const pending = ended.next()
  await ended.return?.()
  t.deepEqual(await pending, { done: true, value: undefined }, 'one that waits')
  const last = replicator.changes()
  await next(last)
  const closed = verdict(last.next())
  await db.close()
  t.equal(await closed, 'LEVEL_REPLICATOR_CLOSED -')
  await db.open()
  await db.put('a', 1)
  t.equal(await nextChange(replicator.changes()), 'state {} a=1 x=1', 'and begins anew when it is open again')
})

test('an observer follows, too', { timeout }, async (t) => {
  const board = new Switchboard()
  const member = createMember(t, board, 1, [])
  await member.replicator.ready()
  await member.db.put('a', '1')
  const observer = createMember(t, board, 2, [1], { role: 'observer' })
  await observer.replicator.ready()
  const feed = observer.replicator.changes()
  t.equal(await nextChange(feed), 'state {} a=1')
  await member.db.put('b', '2')
  t.equal(await nextChange(feed), 'b=2')
})

test('a feed waits for its cluster, and ends at once if its caller says so', { timeout }, async (t) => {
  const board = new Switchboard()
  const options = { minConsensus: 1, readTimeoutMs: 50 }
  const [a, b] = [createMember(t, board, 1, [2], options), createMember(t, board, 2, [1], options)]
  board.unplug(2)
  const controller = new AbortController()
  const aborted = verdict(a.replicator.changes({ signal: controller.signal }).next())
  const feed = a.replicator.changes() as AsyncIterator<News>
  const first = nextChange(feed)
  const unwanted = a.replicator.changes()
  const over = unwanted.next()
  t.equal(await verdict(a.replicator.changes({ live: false }).next()), 'LEVEL_TIMEOUT -', 'a look at the state does not')
  controller.abort()
  t.equal(await aborted, 'LEVEL_ABORTED aborted')
  await unwanted.return?.()
  t.equal((await over).done, true)
  board.plug(2)
  t.equal(await first, 'state {} ')
  await b.db.put('x', '1')
  t.equal(await nextChange(feed), 'x=1')
  await feed.return?.()
})

test('a feed that has ended leaves nothing on the signal of its caller', { timeout }, async (t) => {
  const { replicator } = alone(t)
  const { signal } = new AbortController()
  for (let i = 0; i < 3; i++) for await (const { position } of replicator.changes({ live: false, signal })) t.ok(position)
  t.equal(getEventListeners(signal, 'abort').length, 0)
  t.throws(() => replicator.changes({ from: 'a' } as never), /no option 'from'/)
})

test('a feed that goes on from a position ends with its database', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.put('a', 1)
  let since: string | undefined
  for await (const news of replicator.changes({ live: false })) since = news.position
  const feed = replicator.changes({ since })
  const closing = db.close()
  t.equal(await verdict(feed.next()), 'LEVEL_REPLICATOR_CLOSED -')
  await closing
})

test('a feed waits for its database to open again', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.put('a', 1)
  await db.close()
  t.equal(await verdict(replicator.changes().next()), 'LEVEL_REPLICATOR_CLOSED -')
  const opening = db.open()
  const ended = replicator.changes()
  const first = ended.next()
  const feed = replicator.changes()
  t.deepEqual(await ended.return?.(), { done: true, value: undefined })
  t.deepEqual(await first, { done: true, value: undefined }, 'or ends at once')
  t.equal(await nextChange(feed), 'state {} a=1')
  await opening
})

test('a feed hears that its database cannot be opened', { timeout }, async (t) => {
  const db = new MemoryLevel()
  Object.assign(db, { _open: async () => { throw new Error('no disk') } })
  const replicator = Replicator(db)
  replicator.on('error', () => {})
  for (const when of ['while it opens', 'later']) {
    t.equal(await verdict(replicator.changes().next()), 'LEVEL_STORE_FAILED -', when)
  }
})

test('a position that is damaged gives the state, and ends the log', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.put('a', 1)
  let since: string | undefined
  for await (const news of replicator.changes({ live: false })) since = news.position
  // Called at once, so that they are one group of the log.
  await Promise.all(Array.from({ length: 20 }, (_, i) => db.put(`k${i}`, i)))
  const { position } = await next(replicator.changes({ since }))
  // After a format, a digest and the name of the log: the first position of the group, and how many entries to skip.
  const at = 2 + 8 + 16
  const inside = (Number.parseInt(position.slice(at, at + 2), 16) + 1).toString(16).padStart(2, '0')
  const damaged = `${position.slice(0, at)}${inside}0000`
  t.equal((await next(replicator.changes({ since: damaged }))).entries?.length, 21)
  const groups = []
  for await (const group of replicator.log(damaged)) groups.push(group)
  t.deepEqual(groups, [])
})

test('a feed gives nothing after its end', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.put('a', 1)
  let since: string | undefined
  for await (const news of replicator.changes({ live: false })) since = news.position
  await Promise.all([1, 2, 3].map(i => db.put(`k${i}`, i)))
  const returned = replicator.changes({ since })
  await returned.next()
  await returned.return?.()
  t.equal((await returned.next()).done, true)
  const unused = replicator.changes({ since })
  await unused.return?.()
  t.equal((await unused.next()).done, true)
})

test('what cannot be decoded has the code that reads give', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  await db.put('a', '{', { valueEncoding: 'utf8' })
  t.equal(await verdict(db.get('a')), 'LEVEL_DECODE_ERROR -')
  t.equal(await verdict(replicator.changes().next()), 'LEVEL_DECODE_ERROR -')
})

test('a feed that its signal has ended does not keep the process alive', { timeout }, async (t) => {
  const program = `
    import { MemoryLevel } from 'memory-level'
    import { Replicator } from './index.ts'
    const controller = new AbortController()
    const feed = Replicator(new MemoryLevel()).changes({ signal: controller.signal })
    await feed.next()
    controller.abort()
    console.log('aborted')`
  const args = [compileText(program)]
  const { stdout } = await promisify(execFile)(process.execPath, args)
  t.equal(stdout.trim(), 'aborted')
})
