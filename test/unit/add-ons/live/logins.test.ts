/** A page neither outlives its login, nor reads the logins of others. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { SessionStore } from '../../../../lib/add-ons/adapters/session.ts'
import { Stream } from '../../../../lib/add-ons/live/stream.ts'
import { eventually } from '../../../support/toolkit.ts'
import type { Fetch } from './support.ts'
import { createSite, fetchOf, open, url } from './support.ts'

const timeout = 120_000

test('a page is authenticated again without leaving the status live, and a logout ends it', { timeout }, async t => {
  const { db, streams } = createSite(t, { heartbeatMs: 2 })
  const [todos, logins] = [db.sublevel('todos'), db.sublevel('logins')]
  await logins.put('ann', 'yes')
  const requests = { plain: 0, watched: 0, public: 0 }
  let isLoggedIn = true
  const counted = (name: keyof typeof requests, fetch: Fetch): Fetch => async (url, init) => {
    requests[name]++
    return isLoggedIn ? await fetch(url, init) : new Response(null, { status: 401 })
  }
  await open(t, new MemoryLevel(), '', counted('public', fetchOf(streams, { user: '', db: todos })))
  await open(t, new MemoryLevel(), 'ann', counted('watched', fetchOf(streams, { user: 'ann', db: todos, session: { db: logins, key: 'ann' } })))
  const local = new MemoryLevel()
  const copy = await open(t, local, 'ann', counted('plain', fetchOf(streams, { user: 'ann', db: todos })))
  await eventually(() => copy.status === 'live')
  const seen = new Set<unknown>()
  copy.addEventListener('status', () => { seen.add(copy.error ?? copy.status) })
  let written = 0
  await eventually(async () => {
    await todos.put(String(written++), 'todo')
    return requests.plain > 3
  })
  await eventually(async () => (await copy.db.keys().all()).length === written)
  t.deepEqual([...seen].filter(status => status !== 'live'), [])
  t.deepEqual([requests.watched, requests.public], [1, 1], 'the other streams stay open')

  isLoggedIn = false
  await eventually(() => copy.status === 'failed')
  t.deepEqual([(copy.error as { code?: string }).code, (await local.values().all()).includes('todo')], ['LEVEL_UNAUTHORIZED', false])
})

test('a stream lasts five minutes at most, and a download twelve times as long', { timeout }, async t => {
  for (const [heartbeatMs, isReady, expected] of [[5000, true, 60], [50, true, 60], [60_000, true, 5], [5000, false, 720]] as const) {
    const stream = Object.assign(new Stream(() => ({ start () {}, write: () => true, end () {}, onDrain () {} })), { isReady })
    stream.limitLogin(heartbeatMs)
    let beats = 0
    for (; beats < 1000 && !stream.signal.aborted; beats++) stream.heartbeat()
    t.equal(beats, expected)
  }
})

test('no stream covers a session store, even one that is made later', { timeout }, async t => {
  for (const name of ['sessions', 'logins']) {
    const { db, replicator, streams } = createSite(t)
    const ask = (options: object): Promise<Response> => streams.response(new Request(url), { user: '', db, ...options })
    const earlier = (await ask({})).text()
    await new SessionStore(replicator, { name }).set('id-of-bob', { cookie: {}, user: 'bob' })
    t.doesNotMatch(await earlier, /bob/, 'the open stream has ended')
    for (const options of [{}, { lt: 'a' }, { db: db.sublevel(name) }, { db: db.sublevel(name), gte: 'id' }]) {
      t.match(await ask(options).then(String, String), /^TypeError: .*must not include the sessions/)
    }
    for (const options of [{ gte: 'a' }, { db: db.sublevel('notes') }, { db: db.sublevel(`${name}2`) }]) t.equal((await ask(options)).status, 200)
  }
})
