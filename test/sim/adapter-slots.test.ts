import tape from 'tape'
import { KeyvStore } from '../../lib/add-ons/adapters/keyv.ts'
import { RateLimitStore } from '../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../lib/add-ons/adapters/session.ts'
import { searchSeeds } from '../support/tier.ts'
import { errorCode } from '../support/toolkit.ts'
import { readyCluster } from './harness/client-sockets.ts'

// The transactions of a client share its slots with those of its adapters. All times are virtual.

const timeout = 600_000

async function start (seed: number, delayMs = 1) {
  const { cluster, sockets } = await readyCluster({ seed, names: ['a'], network: { delayMinMs: delayMs } })
  const { db } = sockets.connect('app')
  const [cache, sessions, limits] = [new KeyvStore(db), new SessionStore(db), new RateLimitStore(db)]
  limits.init({ windowMs: 600_000 })
  return { cluster, db, cache, sessions, limits }
}

const times = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i))

tape('transactions that hold all slots may await any call of an adapter', { timeout }, async (t) => {
  for (const seed of searchSeeds(16, 2)) {
    const { cluster, db, cache, sessions, limits } = await start(seed, seed % 3 === 0 ? 20 : 1)
    const { random } = cluster.world
    const calls: Array<(key: string) => Promise<unknown>> = [
      key => limits.increment(key),
      key => cache.delete(key),
      key => cache.deleteMany([`${key} ${random.next()}`, `other ${random.next()}`]),
      key => Promise.all([cache.delete(key), cache.set(key, '1'), cache.get(key)]),
      key => limits.get(key),
      key => sessions.set(key, { cookie: {} } as never),
      key => sessions.get(key),
      key => sessions.destroy(key)
    ]
    const call = calls[seed % calls.length]!
    const [count, keys] = [random.pick([253, 254, 400, 1000]), random.pick([1, 10, 1000])]
    await cluster.until(Promise.all([cache.set('0', '1'), sessions.set('0', { cookie: {} } as never), limits.increment('0')]))
    const orders = times(count, i => db.transaction(async tx => {
      await tx.has(`order ${i}`)
      await call(String(i % keys))
      void tx.put(`order ${i}`, '')
    }))
    const clearing = random.chance(0.5) ? [cache.clear(), sessions.clear(), limits.resetAll()] : []
    const codes = await cluster.until(Promise.all([...orders, ...clearing].map(ending => errorCode(ending))))
    const stored = await cluster.until(db.keys({ gte: 'order ', lt: 'order!' }).all())
    t.same([[...new Set(codes)], stored.length], [['resolved'], count], `seed ${seed}: ${count} on ${keys} keys await ${String(call)}`)
  }
})

tape('a burst of the adapters does not starve the application, nor the other way round', { timeout }, async (t) => {
  const { cluster, db, limits } = await start(1, 20)
  const ofAdapter = (i: number): Promise<unknown> => limits.increment(String(i))
  const ofApplication = (i: number): Promise<unknown> => db.transaction(tx => { void tx.put(String(i), '') })
  for (const [greedy, modest] of [[ofAdapter, ofApplication], [ofApplication, ofAdapter]] as const) {
    let ended = 0
    const burst = Promise.all(times(2000, i => greedy(i).then(() => { ended++ })))
    await cluster.run(() => ended > 0)
    await cluster.until(Promise.all(times(50, modest)))
    t.ok(ended < 1200, `50 calls end after ${ended} of 2,000`)
    await cluster.until(burst)
  }
})

tape('on a node, a call of an adapter does not wait in the backlog of its callers', { timeout }, async (t) => {
  const { cluster } = await readyCluster({ seed: 1, names: ['a'], replicator: { writeTimeoutMs: 300 } })
  const { replicator } = cluster.machine('a')
  const cache = new KeyvStore(replicator)
  const orders = times(3000, i => errorCode(replicator.transaction(async tx => {
    if (!await tx.has(`order ${i}`)) await cache.get('vat')
  })))
  t.same([...new Set(await cluster.until(Promise.all([...orders, errorCode(cache.delete('vat'))])))], ['resolved'])
})
