import tape from 'tape'
import { KeyvStore } from '../../lib/add-ons/adapters/keyv.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { errorCode } from '../support/toolkit.ts'

// Which calls of an observer wait for a cluster that is away. All times are virtual.

const timeout = 120_000
const [PRESENT, LATE] = ['LEVEL_CONDITION_FAILED', 'LEVEL_TIMEOUT']

const schedule = ({ replicator }: SimMachine, cron = '0 3 * * *') => queue(replicator, 'q').schedule('nightly', cron, {})
const seed = ({ replicator }: SimMachine, key = 'theme') => replicator.put(key, 'light', { ifAbsent: true })

/** The observer has the schedule and the key. */
async function start () {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 }, network: { delayMinMs: 1, delayMaxMs: 1 } })
  const members = [...cluster.machines]
  const observer = cluster.addMachine('o', cluster.names, { role: 'observer', failAfter: Infinity })
  await cluster.start().run(() => cluster.ready)
  const codesOf = (...calls: Array<Promise<unknown>>) => cluster.until(Promise.all(calls.map(call => errorCode(call))))
  await cluster.until(Promise.all([schedule(observer), seed(observer)]))
  const setDelay = (ms: number): void => {
    for (const member of members) {
      cluster.slow(observer, member, ms)
      cluster.slow(member, observer, ms)
    }
  }
  const cutOff = (): void => {
    for (const member of members) {
      cluster.cut(observer, member)
      cluster.cut(member, observer)
    }
  }
  return { cluster, members, observer, codesOf, setDelay, cutOff }
}

tape('at an offline start, only an unchanged schedule and a present key are answered locally', { timeout }, async (t) => {
  const { cluster, observer, codesOf, cutOff } = await start()
  observer.kill()
  cutOff()
  observer.start()
  const { replicator } = observer
  const startedAt = cluster.world.now
  t.same(await codesOf(schedule(observer), seed(observer)), ['resolved', PRESENT])
  t.ok(cluster.world.now - startedAt < 100, 'as soon as the dials have failed')
  t.same(await codesOf(
    schedule(observer, '0 4 * * *'),
    seed(observer, 'other'),
    replicator.put('theme', 'dark', { ifValue: 'blue' }),
    queue(replicator, 'q').unschedule('absent'),
    replicator.transaction(async tx => {
      await tx.put('order', '', { ifAbsent: true })
      if (!await tx.has('stock')) throw new Error('sold out')
    })
  ), [LATE, LATE, LATE, LATE, LATE])
})

tape('dials that hang take at most half of the time of such a call, and a signal or a close ends it', { timeout }, async (t) => {
  const { observer, codesOf, setDelay } = await start()
  observer.kill()
  setDelay(100_000)
  observer.start()
  const put = (options: object) => observer.replicator.put('theme', 'light', { ifAbsent: true, ...options })
  t.same(await codesOf(schedule(observer), put({ timeoutMs: 500 }), put({ timeoutMs: Infinity })), ['resolved', PRESENT, PRESENT])
  const controller = new AbortController()
  observer.process.setTimer(() => { controller.abort() }, 100)
  t.same(await codesOf(put({ signal: controller.signal })), ['LEVEL_ABORTED'])
  observer.process.setTimer(() => { void observer.db.close() }, 100)
  t.notEqual((await codesOf(put({})))[0], LATE)
})

for (const when of ['at a start on a slow line', 'at a start with one peer of three', 'in a break of its line']) {
  tape(`an observer with stale data asks the cluster ${when}`, { timeout }, async (t) => {
    const { cluster, members: [a, b], observer, codesOf, setDelay, cutOff } = await start()
    cutOff()
    await cluster.until(Promise.all([a!.db.del('theme'), queue(a!.replicator, 'q').unschedule('nightly')]))
    if (when === 'in a break of its line') {
      await cluster.run(() => false, 8000)
      cluster.world.schedule(500, 'heals', () => { cluster.heal() })
    } else {
      observer.kill()
      cluster.heal()
      setDelay(300)
      for (const member of when.includes('one peer') ? [a!, b!] : []) {
        cluster.slow(observer, member, 1)
        cluster.cut(observer, member)
      }
      observer.start()
    }
    t.same(await codesOf(schedule(observer), seed(observer)), ['resolved', 'resolved'])
    t.equal(await cluster.until(a!.db.get('theme')), 'light')
    t.equal((await cluster.until(queue(a!.replicator, 'q').schedules())).length, 1)
  })
}

for (const outage of ['no majority', 'a silent line']) {
  tape(`with ${outage}, reads of a cache wait once, and afterwards follow writes again`, { timeout }, async (t) => {
    const { cluster, members, observer, setDelay, cutOff } = await start()
    const cache = new KeyvStore(observer.replicator)
    await cluster.until(cache.set('price', '{"value":1}'))
    if (outage === 'a silent line') cutOff()
    else for (const member of members) if (!member.replicator.stats().isCoordinator) member.kill()
    const waits = []
    for (let i = 0; i < 8; i++) {
      void errorCode(cache.set('price', '{"value":2}'))
      const calledAt = cluster.world.now
      t.equal(await cluster.until(cache.get('price')), '{"value":1}')
      if (cluster.world.now - calledAt > 100) waits.push(i)
      await cluster.run(() => false, 3000)
    }
    t.same(waits, [0])

    await cluster.run(() => false, 15_000)
    cluster.heal()
    await cluster.start().run(() => cluster.ready)
    await cluster.run(() => false, 1000)
    setDelay(700)
    t.same(await cluster.until(Promise.all([cache.delete('price'), cache.get('price')])), [true, undefined])
  })
}

tape('a read that has waited in vain leaves the order of other keys alone', { timeout }, async (t) => {
  const { cluster, members, observer } = await start()
  const cache = new KeyvStore(observer.replicator)
  await cluster.until(cache.set('b', '{"value":1}'))
  for (const member of members) if (!member.replicator.stats().isCoordinator) member.kill()
  void errorCode(cache.set('a', '{"value":1}'))
  await cluster.until(cache.get('a'))
  const calls = Promise.all([cache.delete('b'), cache.get('b')])
  t.same(await cluster.start().until(calls), [true, undefined])
})

tape('a slow DNS answer is no offline start', { timeout }, async (t) => {
  const { cluster, members, observer, codesOf } = await start()
  observer.kill()
  await cluster.until(members[0]!.db.del('theme'))
  // The members move, so the addresses that the observer remembers fail at once.
  const addresses = members.map(({ name }) => `new-${name}`)
  for (const [i, member] of members.entries()) {
    member.kill()
    Object.assign(member, { address: addresses[i], peers: addresses })
    member.start()
  }
  await cluster.run(() => false, 3000)
  cluster.dns.records.set('members', addresses)
  cluster.dns.delayMs = 2500
  Object.assign(observer, { peers: [], discovery: [{ dns: 'members', port: 1 }] })
  observer.start()
  t.same(await codesOf(seed(observer)), ['resolved'])
})
