/** A page is suspended at each call of its store in turn, another page takes over, and the first comes back. */
import test from 'tape'
import type { Test } from 'tape'
import { live } from '../../../../lib/add-ons/live/index.ts'
import type { Phase, Suspension } from '../../../support/fake-site.ts'
import { FakePage, FakeSite } from '../../../support/fake-site.ts'
import { sampler } from '../../../support/tier.ts'
import { defer } from '../../../support/toolkit.ts'
import { counting, json } from './shop.ts'
import { createSite, secret, url } from './support.ts'

const timeout = 600_000
const KEYS = Array.from({ length: 6 }, (_, i) => `row ${i} ${'.'.repeat(30)}`)

async function setUp (t: Test) {
  const site = new FakeSite()
  const { db, replicator } = createSite(t)
  const rows = { ann: db.sublevel<string, any>('ann', json), bob: db.sublevel<string, any>('bob', json) }
  for (const each of Object.values(rows)) await each.batch(KEYS.map(key => ({ type: 'put', key, value: 0 })))
  const streamsWith = (secret: string) => live(replicator, { secret, devices: db.sublevel('devices') })
  const server = { streams: streamsWith(secret), takesPushes: false, forgetPositions: () => { server.streams = streamsWith('another secret of the tests') } }
  const problems: string[] = []
  const acknowledged: Array<{ user: 'ann' | 'bob', key: string }> = []

  async function open (page: FakePage, user: 'ann' | 'bob') {
    const fetch = async (url: string, init: RequestInit) => {
      if (init.method === 'POST' && !server.takesPushes) return new Response(null, { status: 503 })
      const response = await page.gate(server.streams.response(new Request(url, init), { user, db: rows[user], mutators: counting }))
      const gated = new TransformStream({ async transform (chunk, out) { out.enqueue(await page.gate(Promise.resolve(chunk))) } })
      return new Response(response.body?.pipeThrough(gated), response)
    }
    const copy = await page.exports.mirror(page.db, url, { user, mutators: counting, fetch })
    const add = async (key: string) => {
      await copy.mutate('add', key)
      acknowledged.push({ user, key })
    }
    return Object.assign(copy, { add })
  }

  /** One transaction reads all, as a page would that opens now. */
  async function checkStore (when: string) {
    const { db } = new FakePage(site)
    const stored = new Map(await db.iterator({ valueEncoding: 'utf8' }).all())
    await db.close()
    const isComplete = JSON.parse(stored.get('!live-state!state') ?? '{}').complete === true
    if (isComplete && !KEYS.every(key => stored.has(`!live!${key}`))) problems.push(`${when}, the store calls a part of the copy complete`)
  }

  async function checkCopy (copy: any, when: string) {
    const keys = copy?.complete && await copy.db.keys().all().catch(() => null)
    if (keys && copy.complete && !KEYS.every(key => keys.includes(key))) problems.push(`${when}, a complete copy lacks keys`)
  }
  return { site, db, rows, server, problems, acknowledged, open, checkStore, checkCopy }
}

type World = Awaited<ReturnType<typeof setUp>>

/** Leaves a complete copy of Ann, with a mutation that no server has. */
async function leaveCopy ({ site, open }: World): Promise<void> {
  const page = new FakePage(site)
  const copy = await open(page, 'ann')
  await copy.sync()
  await copy.add('earlier')
  await page.db.close()
}

/** Each prepares the site, and gives what the first page does while it is suspended. */
const activities: Record<string, (world: World, page: FakePage, shown: { copy?: any }) => Promise<() => Promise<unknown>>> = {
  'a first download': async (world, page, shown) => async () => (shown.copy = await world.open(page, 'ann')).sync(),
  async 'a replacement' (world, page, shown) {
    await leaveCopy(world)
    world.server.forgetPositions()
    return async () => (shown.copy = await world.open(page, 'ann')).sync()
  },
  async 'a purge' (world, page) {
    await leaveCopy(world)
    world.acknowledged.length = 0
    return () => page.exports.purge(page.db)
  },
  async 'a mutation' (world, page, shown) {
    const copy = shown.copy = await world.open(page, 'ann')
    await copy.sync()
    world.server.takesPushes = true
    return async () => {
      await copy.add('interrupted')
      await copy.sync()
    }
  }
}

/** Resolves with what went wrong, or with null if the activity has no such moment. */
async function run (t: Test, activity: string, suspension: Suspension, phase: Phase, moment: number, user: 'ann' | 'bob') {
  const world = await setUp(t)
  const { site, server, problems, rows, open } = world
  const [first, second, last] = [0, 1, 2].map(() => new FakePage(site)) as [FakePage, FakePage, FakePage]
  const shown: { copy?: any } = {}
  await first.db.open()
  const act = await activities[activity]!(world, first, shown)
  let calls = 0
  const suspended = new Promise<boolean>(resolve => {
    first.onCall = now => {
      if (now !== phase || calls++ !== moment) return
      first.suspend(suspension)
      resolve(true)
    }
  })
  const acting = act().catch((error: any) => {
    if (!['LEVEL_REPLICATOR_CLOSED', 'LEVEL_INCOMPLETE'].includes(error.code)) problems.push(`the first page: ${error.stack}`)
  })
  const isReached = await Promise.race([suspended, acting.then(() => false)])
  first.onCall = () => {}
  if (isReached) {
    server.takesPushes = false
    await world.checkStore('at the suspension')
    const copy = await site.until(open(second, user))
    await site.until(copy.sync())
    await site.until(copy.add('later'))
    await world.checkCopy(copy, 'after the takeover')
    // Half of the runs come back beside the second page, and half after it.
    if (moment % 2 === 0) await site.until(second.db.close())
    first.resume()
    await site.pass(3)
    await site.until(second.db.close())
    await site.until(acting)
    await site.pass(3)
    await world.checkCopy(shown.copy, 'after the return')
    await world.checkStore('after the return')
    await site.until(first.db.close())

    server.takesPushes = true
    const final = await open(last, user)
    do await final.sync()
    while ((await final.outbox()).pending.length > 0)
    await world.checkCopy(final, 'at the end')
    // A login deletes the outbox of the user before.
    for (const { key } of world.acknowledged.filter(each => each.user === user)) {
      const runs = await rows[user].get(key)
      if (runs !== 1) problems.push(`the write '${key}' has run ${runs ?? 0} times`)
    }
  }
  await Promise.all([first, second, last, world].map(({ db }) => db.close()))
  return isReached ? problems : null
}

const cases = [['cached', 'before'], ['cached', 'during'], ['cached', 'after'], ['stopped', 'before'], ['stopped', 'after']] as const

for (const activity of Object.keys(activities)) {
  test(`a page is suspended at each call of its store during ${activity}`, { timeout }, async (t) => {
    const isSampled = sampler(3)
    let runs = 0
    for (const [suspension, phase] of cases) {
      const problems: string[] = []
      for (let moment = 0, isOver = false; !isOver; moment++) {
        for (const user of ['ann', 'bob'] as const) {
          if (isOver || !isSampled()) continue
          const found = await run(t, activity, suspension, phase, moment, user)
          isOver = found === null
          if (!isOver) runs++
          problems.push(...found?.map(problem => `call ${moment}, then ${user}: ${problem}`) ?? [])
        }
      }
      t.deepEqual(problems, [], `${suspension} ${phase} a call`)
    }
    t.ok(runs >= cases.length, `${runs} runs`)
  })
}

test('a lock is taken only from a fenced holder that has stopped, and only by a page that is shown', { timeout }, async (t) => {
  const { site, open } = await setUp(t)
  const [first, second] = [new FakePage(site), new FakePage(site)]
  for (const { db } of [first, second]) defer(t, () => db.close())
  const holder = () => [...site.held].find(({ name }) => name === `quorum-level/live level-js-${site.location}`)?.clientId
  await (await open(first, 'ann')).sync()
  const [leader, copy] = [holder(), await open(second, 'ann')]
  const keeps = async (why: string) => {
    await site.pass(20)
    t.equal(holder(), leader, why)
  }
  await keeps('a holder that runs keeps it')
  second.document.visibilityState = 'hidden'
  first.suspend('stopped')
  await keeps('a hidden page takes none')
  second.document.visibilityState = 'visible'
  const fenced = [...site.held].filter(({ name, clientId }) => name === 'quorum-level fenced' && clientId === leader)
  for (const lock of fenced) site.held.delete(lock)
  await keeps('a holder of an earlier release keeps it')
  for (const lock of fenced) site.held.add(lock)
  const unfenced = { ...fenced[0]!, name: 'quorum-level unfenced' }
  site.held.add(unfenced)
  await keeps('so does one without a token')
  site.held.delete(unfenced)
  await site.until(copy.sync())
  t.notEqual(holder(), leader, 'any other loses it')
  first.resume()
})

test('two pages whose mutator blocks for longer than the pings last both finish', { timeout }, async (t) => {
  for (const seconds of [8, 12, 25]) {
    const { site, server, rows } = await setUp(t)
    const fetch = async (url: string, init: RequestInit) =>
      await server.streams.response(new Request(url, init), { user: 'ann', db: rows.ann, mutators: counting })
    let runs = 0
    const copies = await Promise.all([new FakePage(site), new FakePage(site)].map(async page => {
      defer(t, () => site.until(page.db.close()))
      async function add (tx: any, key: string) {
        tx.put(key, (await tx.get(key) ?? 0) + 1)
        // The limit lets the test end if the pages interrupt each other for ever.
        if (++runs > 40) return
        page.suspend('stopped')
        await new Promise<void>(resolve => {
          let left = seconds
          site.intervals.add(function tick () { if (--left === 0 && site.intervals.delete(tick)) resolve() })
        })
        page.resume()
      }
      const copy = await page.exports.mirror(page.db, url, { user: 'ann', mutators: { add }, fetch })
      await site.until(copy.sync())
      return copy
    }))
    await site.until(Promise.all(copies.map(copy => copy.mutate('add', 'n'))))
    while ((await site.until<any>(copies[0].outbox())).pending.length > 0) await site.pass(1)
    t.ok(runs <= 40, `${runs} runs of ${seconds} seconds`)
    t.equal(await rows.ann.get('n'), 2)
  }
})

test('the node of a page goes on behind a stopped one, which then writes nothing', { timeout }, async (t) => {
  const site = new FakeSite()
  const [first, second] = [0, 1].map(() => new FakePage(site, 'lib/add-ons/eventual/index.ts')) as [FakePage, FakePage]
  const start = (page: FakePage) => {
    defer(t, () => site.until(page.db.close()))
    return page.exports.Replicator(page.db).on('error', t.error)
  }
  await start(first).ready()
  await first.db.put('a', 1)
  first.suspend('cached')
  await start(second).ready()
  const stopped = new Promise<void>(resolve => {
    second.onCall = phase => {
      if (phase !== 'before') return
      second.setVisibility('hidden')
      second.suspend('stopped')
      second.onCall = () => {}
      resolve()
    }
  })
  const late = second.db.put('b', 2).catch((error: any) => error.code)
  await stopped
  first.resume()
  await site.until(first.db.put('c', 3))
  second.resume()
  t.equal(await late, 'LEVEL_STORE_FAILED')
  t.deepEqual(await first.db.keys().all(), ['a', 'c'])
})

test('a blocked page keeps its node if, and only if, it is visible', { timeout }, async (t) => {
  for (const initial of [0, 1]) {
    for (const changes of [0, 1, 2]) {
      const states = (['visible', 'hidden', 'visible', 'hidden'] as const).slice(initial, initial + changes + 1)
      const site = new FakeSite()
      const [idle, used] = [0, 1].map(() => new FakePage(site, 'lib/add-ons/eventual/index.ts')) as [FakePage, FakePage]
      await idle.exports.Replicator(idle.db).on('error', t.error).ready()
      idle.suspend('cached')
      used.setVisibility(states[0]!)
      await used.exports.Replicator(used.db).on('error', t.error).ready()
      for (const state of states.slice(1)) used.setVisibility(state)
      idle.resume()
      await site.pass(1)
      used.suspend('stopped')
      await site.pass(20)
      used.resume()
      const outcome = await site.until(used.db.put('a', 1).then(() => 'stored', error => error.code))
      t.equal(outcome, states.at(-1) === 'visible' ? 'stored' : 'LEVEL_STORE_FAILED', states.join(', then '))
      await site.until(Promise.all([idle.db.close(), used.db.close()]))
      used.setVisibility('visible')
      await site.pass(1)
      t.deepEqual([...site.held], [], 'no lock is left')
    }
  }
})

const pendingCalls: Record<string, (copy: any, id: string) => unknown> = {
  'no call': () => {},
  'sync()': copy => copy.sync(),
  'mutate()': copy => copy.mutate('add', 'pending'),
  'cancel()': (copy, id) => copy.cancel(id),
  'dismiss()': (copy, id) => copy.dismiss(id),
  'outbox()': copy => copy.outbox()
}

test('each call that is pending when its page loses the lead resolves, and the copy is live again', { timeout }, async (t) => {
  for (const [name, call] of Object.entries(pendingCalls)) {
    for (const when of ['before the dialog', 'after the dialog', 'after the first report']) {
      for (const isLate of [false, true]) {
        const { site, server, open, db } = await setUp(t)
        const [first, second] = [new FakePage(site), new FakePage(site)]
        const copy = await open(first, 'ann')
        await copy.sync()
        const [other, id] = [await open(second, 'ann'), await copy.mutate('add', 'earlier')]
        let tell = () => {}
        if (isLate) first.stealDelay = new Promise(resolve => { tell = resolve })
        let outcome = 'pending'
        const reach = (moment: string) => {
          if (moment === when) Promise.resolve(call(copy, id)).then(() => { outcome = 'resolved' }, error => { outcome = error.stack })
        }
        await site.pass(3)
        reach('before the dialog')
        first.suspend('stopped')
        server.takesPushes = true
        await site.until(other.sync())
        first.resume()
        reach('after the dialog')
        await site.pass(1)
        reach('after the first report')
        tell()
        const state = () => `${outcome}, ${copy.status}`
        let seconds = 0
        do await site.pass(1)
        while (state() !== 'resolved, live' && ++seconds < 500)
        t.equal(state(), 'resolved, live', `${name} ${when}, with ${isLate ? 'late' : 'prompt'} news of the loss`)
        await site.until(Promise.all([first.db.close(), second.db.close()]))
        await db.close()
      }
    }
  }
})
