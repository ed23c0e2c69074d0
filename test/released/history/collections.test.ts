/** A collection beside a tab of 0.9.0, which stores no revision and sends no delta. Needs the git history. */
import { becomePage } from '../../support/fake-page.ts'
import { BrowserLevel } from 'browser-level'
import test from 'tape'
import type { Copy, Mutators } from '../../../lib/add-ons/live/client/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { currentPackage, releasedPackage } from '../../support/packages.ts'
import { eventually } from '../../support/toolkit.ts'
import { CollectionJudge, intercept } from '../../unit/add-ons/live/collection-judge.ts'
import { createShop, json, settled } from '../../unit/add-ons/live/shop.ts'
import type { Fetch } from '../../unit/add-ons/live/support.ts'
import { url } from '../../unit/add-ons/live/support.ts'

let runs = 0
/** Like one that stores the time, it writes another value at each replay. */
const mutators: Mutators = { stamp (tx, key) { tx.put(key, ++runs) } }

for (const leader of ['old', 'new'] as const) {
  test(`a collection misses no write of 0.9.0 while the ${leader} tab leads, and 0.9.0 goes on alone`, { timeout: 180_000 }, async (t) => {
    const packages = { old: await releasedPackage('0.9.0'), new: currentPackage }
    const [restore, shop] = [becomePage(), createShop(t, mutators)]
    const dbs = { old: new BrowserLevel<string, any>(leader, json), new: new BrowserLevel<string, any>(leader, json) }
    t.teardown(() => Promise.all([dbs.old.close(), dbs.new.close()]).finally(restore))
    const judge = new CollectionJudge(dbs.new, new Random(1))
    judge.record(dbs.old)
    let [takesPushes, isDeaf, pushed] = [true, false, '']
    const fetch: Fetch = async (url, init) => {
      pushed += init.body ?? ''
      return init.method === 'POST' && !takesPushes ? new Response(null, { status: 502 }) : await shop.direct(url, init)
    }
    const open = async (name: 'old' | 'new'): Promise<Copy<string, any>> => {
      const copy = await packages[name].mirror(dbs[name], url, { user: 'ann', mutators, fetch })
      await copy.sync()
      return copy
    }
    const first = await open(leader)
    const [old, current] = leader === 'old' ? [first, await open('new')] : [await open('old'), first]
    judge.watch(current, 'ann')
    intercept(current, (deliver, isDelta) => { if (isDelta || !isDeaf) deliver() })
    await old.mutate('stamp', 'first')
    await settled(old)
    takesPushes = false
    const inDoubt = await old.mutate('stamp', 'in doubt')
    await eventually(() => pushed.includes(inDoubt) && old.error)

    const writes: Record<string, () => Promise<unknown>> = {
      async 'cancelling what is in doubt' () {
        void Promise.allSettled([old.cancel(inDoubt)])
        await eventually(async () => !await old.db.has('in doubt'))
      },
      'a mutation': () => old.mutate('stamp', 'old'),
      'a remote change': () => shop.stock.put('remote', ++runs).then(() => old.sync()),
      'a replay': () => old.sync()
    }
    for (const [name, write] of Object.entries(writes)) {
      await current.mutate('stamp', 'new')
      await judge.verdict()
      isDeaf = true
      await write()
      await current.mutate('stamp', 'new')
      isDeaf = false
      await current.dismiss('')
      t.deepEqual(await judge.verdict(), [], `${name}, without its message`)
      for (const time of ['once', 'twice']) {
        await write()
        t.deepEqual(await judge.verdict(), [], `${name}, ${time} with it`)
      }
    }

    await current.mutate('stamp', 'last')
    t.match(old.status, /live|syncing/)
    await Promise.all([old.close(), current.close()])
    takesPushes = true
    const back = await packages.old.mirror(dbs.old, url, { user: 'ann', mutators, fetch })
    t.true(back.complete, '0.9.0 takes the copy as it is')
    t.deepEqual([await settled(back), await back.db.keys().all()], [[], ['first', 'last', 'new', 'old', 'remote']])
    t.deepEqual(await back.db.iterator().all(), await shop.stock.iterator().all())
  })
}
