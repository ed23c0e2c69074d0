/** Pages that are left, cached, frozen and restored while they write. See `spec/pages.md`. */
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'tape'
import { Random } from '../../lib/tools/sim/random.ts'
import { oneSeed } from '../support/seeds.ts'
import { partOf } from '../support/tier.ts'
import { canFreeze, engine } from './engines.ts'
import { goesOn, startSite } from './suspension-site.ts'

const timeout = 300_000
const locks = [
  'quorum-level level-js-notes', 'quorum-level/live level-js-counts', 'quorum-level/live level-js-counts!live-outbox!'
]

test('pages are suspended while they write', { timeout }, async (t) => {
  const { site, open } = await startSite(t)
  const tab = await open('/both')
  await goesOn(tab, 'node', 'copy')
  const hasAllRows = async (): Promise<void> => {
    const keys = JSON.stringify(await tab.evaluate('harness.live.db.keys().all()'))
    await tab.waitForFunction(`${keys}.every(key => harness.rows.get(key) === 1)`)
  }

  await tab.follow('/both?next')
  await goesOn(tab, 'node', 'copy')
  const arrival = await tab.back()
  // Other engines may drop a cached page, as when another page posts a message to it.
  if (engine === 'webkit') t.equal(arrival, 'restored', 'the page comes from the cache')
  await goesOn(tab, 'node', 'copy')
  await hasAllRows()
  t.pass('the next page writes, and so does the first after Back, whose collection catches up')

  const other = await open('/copy')
  const seed = oneSeed(1)
  const random = new Random(seed)
  const moment = () => sleep(random.below(200))
  const steps: Record<string, () => Promise<unknown>> = {
    async 'leave and come back' () {
      const path = random.pick(['/both?next', '/help'])
      await tab.follow(path)
      await (path === '/help' ? goesOn(other, 'copy') : goesOn(tab, 'node', 'copy'))
      await moment()
      await tab.back()
    },
    reload: () => tab.reload(),
    steal: () => other.evaluate(name => navigator.locks.request(name, { steal: true }, () => {}), random.pick(locks)),
    ...canFreeze && {
      async freeze () {
        await tab.freeze()
        await goesOn(other, 'copy', 'copy')
        await moment()
        await tab.resume()
      }
    }
  }
  const names = [...Object.keys(steps), ...partOf(Array.from({ length: 16 }, () => random.pick(Object.keys(steps))), 4)]
  for (const name of names) {
    await moment()
    await steps[name]!()
    await goesOn(tab, 'node', 'copy')
    await goesOn(other, 'copy')
    await hasAllRows()
  }

  for (const each of [tab, other]) await each.evaluate("(sessionStorage.setItem('stop', ''), harness.ended)")
  await tab.reload()
  await tab.waitForFunction('globalThis.harness?.ended.then(() => harness.live.outbox()).then(({ pending }) => pending.length === 0)')
  const noted = await tab.evaluate<string[]>('Object.keys(localStorage)')
  const { count, ...node } = Object.fromEntries(await tab.evaluate<any>('harness.db.iterator().all()'))
  const server = Object.fromEntries(await site.rows.ann.iterator().all())
  t.deepEqual(noted.filter(key => node[key] !== 1 && server[key] !== 1), [], `seed ${seed}: no acknowledged write is lost`)
  t.equal(count, Object.keys(node).length, 'the node had one writer')
  t.deepEqual(Object.values(server).filter(runs => runs !== 1), [], 'no mutation ran twice')
  for (const each of [tab, other]) {
    t.deepEqual(Object.fromEntries(await each.evaluate<any>('harness.live.sync().then(() => harness.live.db.iterator().all())')), server)
  }
  await other.close()

  // The next page writes a batch and dies before its message, which would make some engines drop the cached page.
  await tab.follow('/rows')
  await tab.evaluate("harness.mirror('cached', 'ann').then(copy => { harness.rows = harness.collection(copy) })")
  await tab.waitForFunction('harness.rows.getSnapshot().ready')
  await tab.follow('/silent')
  await tab.evaluate('void (BroadcastChannel.prototype.postMessage = () => {})')
  await tab.evaluate("harness.mirror('cached', 'ann').then(copy => copy.mutate('add', 'meanwhile').then(() => copy.close()))")
  const isRestored = await tab.back() === 'restored'
  // Firefox loads a page with a mirror anew.
  if (engine !== 'firefox') t.true(isRestored, 'a page with a collection comes from the cache')
  if (isRestored) await tab.waitForFunction("harness.rows.get('meanwhile') === 1")

  // A login on the next page, while the page of the last user is in the cache.
  await tab.follow('/help')
  await tab.evaluate("harness.mirror('shared', 'ann').then(copy => (harness.live = copy).sync())")
  await tab.follow('/login')
  site.refusesPushes = true
  await tab.evaluate("harness.mirror('shared', 'bob').then(async copy => { await copy.sync(); await copy.mutate('add', 'unsent') })")
  if (await tab.back() === 'restored') await tab.waitForFunction("harness.live.status === 'failed'")
  site.refusesPushes = false
  await tab.evaluate("harness.mirror('shared', 'bob').then(copy => { harness.live = copy })")
  await tab.waitForFunction('harness.live.outbox().then(({ pending }) => pending.length === 0)')
  t.equal(await site.rows.bob.get('unsent'), 1, "a restored page leaves the next user's outbox alone")

  const holder = await open('/help')
  await goesOn(holder)
  await holder.evaluate(() => Promise.all([['quorum-level frozen', 'shared'], ['quorum-level/live level-js-stolen', 'exclusive']].map(
    ([name, mode]) => new Promise(resolve => navigator.locks.request(name!, { mode } as any, () => new Promise(() => resolve(0))).catch(resolve))
  )))
  t.equal(await tab.evaluate("harness.mirror('stolen', 'bob').then(copy => copy.sync().then(() => copy.status))"), 'live', 'a frozen holder loses its lock')

  await holder.evaluate(`(async () => {
    const db = new harness.BrowserLevel('blocked')
    await db.open()
    const store = db.db.transaction('blocked', 'readwrite').objectStore('blocked')
    await new Promise(resolve => (function keepOpen () { store.get(0).onsuccess = () => { resolve(); keepOpen() } })())
  })()`)
  const error = await tab.evaluate("harness.mirror('blocked', 'bob').catch(({ code, message }) => code + ' ' + message)")
  t.match(String(error), /^LEVEL_TIMEOUT Another page/, 'a wait that cannot be ended has a deadline')
})
