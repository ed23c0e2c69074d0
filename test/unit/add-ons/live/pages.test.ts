/** A live copy in IndexedDB. `test/browser/suspension.test.ts` has real pages. */
import { becomePage, hidePage, showPage, turns } from '../../../support/fake-page.ts'
import { mock } from 'node:test'
import { BrowserLevel } from 'browser-level'
import test from 'tape'
import type { Test } from 'tape'
import type { Mutators } from '../../../../lib/add-ons/live/client/index.ts'
import { mirror, purge } from '../../../../lib/add-ons/live/client/index.ts'
import { pageRunning } from '../../../../lib/base/page/suspension.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { createSite, fetchOf, url } from './support.ts'

const timeout = 120_000
const mutators: Mutators = { async append (tx, text) { tx.put('text', `${await tx.get('text') ?? ''}${text}`) } }

/** A complete copy that is offline from then on. */
async function start (t: Test, location: string, own: Mutators = mutators) {
  const restore = becomePage()
  const { db, streams } = createSite(t)
  const local = new BrowserLevel(location)
  const online = await mirror(local, url, { user: 'ann', mutators: own, fetch: fetchOf(streams, { user: 'ann', db }) })
  await online.sync()
  await online.close()
  const open = () => mirror(local, url, { user: 'ann', mutators: own, fetch: () => new Promise(() => {}) })
  t.teardown(async () => {
    await local.close()
    mock.timers.reset()
    restore()
  })
  return { local, open }
}

test('a process that gets its document late, as under jsdom, hears of suspensions', { timeout }, async (t) => {
  pageRunning()
  t.teardown(becomePage())
  const running = pageRunning()
  hidePage()
  showPage()
  t.true(running.aborted)
})

test('mutations keep the order of their calls, wherever the page is suspended', { timeout }, async (t) => {
  const copy = await (await start(t, 'order')).open()
  let expected = ''
  for (let moment = 0; moment < 30; moment++) {
    const calls = [...'abc'].map(text => copy.mutate('append', text))
    await turns(moment)
    hidePage()
    await turns(moment % 3)
    showPage()
    await Promise.all(calls)
    expected += 'abc'
  }
  t.equal(await copy.db.get('text'), expected)
})

test('the deadline for the lock counts only the wait for another page', { timeout }, async (t) => {
  const { open } = await start(t, 'burst', { slow () { mock.timers.tick(4000) } })
  mock.timers.enable({ apis: ['setTimeout'] })
  const copy = await open()
  const burst = () => Promise.allSettled(Array.from({ length: 8 }, () => copy.mutate('slow', 0)))
  t.deepEqual((await burst()).filter(({ status }) => status === 'rejected'), [], 'a page waits for its own calls')

  const release = await new Promise<(value: void) => void>(resolve => {
    void navigator.locks.request('quorum-level/live level-js-burst!live-outbox!', {}, () => new Promise(resolve))
  })
  const blocked = [1, 2, 3].map(() => errorCode(copy.mutate('slow', 0)))
  await turns(5)
  mock.timers.tick(15_000)
  t.deepEqual(await Promise.all(blocked), Array(3).fill('LEVEL_TIMEOUT'), 'the deadlines do not add up')
  release()
  await copy.mutate('slow', 0)
  t.equal((await copy.outbox()).pending.length, 9)
})

test('a cached page that has missed a purge ends its mirror', { timeout }, async (t) => {
  const { open } = await start(t, 'purged')
  const other = new BrowserLevel('purged')
  t.teardown(async () => { await other.close() })
  const state = other.sublevel('live-state')
  const copy = await open()
  const whileCached = async (fn: () => Promise<void>) => {
    await turns(50)
    hidePage()
    await fn()
    showPage()
    await turns(100)
  }
  await whileCached(() => state.del('state'))
  t.equal(copy.status, 'syncing', 'a page that was left while it emptied the copy ends nothing')
  await whileCached(() => other.clear())
  t.deepEqual([copy.status, copy.error?.code], ['failed', 'LEVEL_REPLICATOR_CLOSED'])
  t.equal(await state.get('leader'), undefined, 'the next cached page can tell, too')
})

test('a purge that was suspended spares the outbox of a later login', { timeout }, async (t) => {
  for (const hasLoggedIn of [false, true]) {
    const location = `logout ${hasLoggedIn}`
    const { local, open } = await start(t, location)
    await (await open()).mutate('append', 'a')
    const other = new BrowserLevel(location)
    t.teardown(async () => { await other.close() })
    const outbox = other.sublevel<string, object>('live-outbox', { valueEncoding: 'json' })
    const release = await new Promise<(value: void) => void>(resolve => {
      void navigator.locks.request(`quorum-level/live level-js-${location}!live-outbox!`, {}, () => new Promise(resolve))
    })
    const purging = purge(local)
    await turns(50)
    hidePage()
    release()
    if (hasLoggedIn) await outbox.put('head', { owner: 'bob', last: 1 })
    showPage()
    await purging
    t.equal(await outbox.has('head'), hasLoggedIn)
  }
})
