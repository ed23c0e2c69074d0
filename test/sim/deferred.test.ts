import assert from 'node:assert/strict'
import tape from 'tape'
import { acquire } from '../../lib/add-ons/lock/index.ts'
import { codes, ReplicatorError } from '../../lib/base/errors.ts'
import { kernelOf } from '../../lib/replicator/kernel/kernel.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { nodeOf } from '../support/hidden.ts'
import { carry, runSite } from '../support/sites.ts'
import { hasDefaultSeeds } from '../support/seeds.ts'
import { searchSeeds } from '../support/tier.ts'

// A node acknowledges writes before it applies them. No read may notice that.

const timeout = 240_000
const keys = [...'abcdef'].flatMap(key => [key, `!sub!${key}`]).sort()

type Model = Map<string, string>

interface Scene {
  readonly machine: SimMachine
  readonly random: Random
  /** All that was acknowledged before the probe began. */
  readonly entries: Array<[string, string]>
  readonly values: Array<string | undefined>
  /** Changes every key. */
  readonly overwrite: () => Promise<void>
}

/** The first thing that happens after a run of writes. */
const probes: Record<string, (scene: Scene) => Promise<void>> = {
  async getSync ({ machine: { db }, values, overwrite }) {
    assert.deepEqual(keys.map(key => db.getSync(key)), values)
    assert.equal(db.getSync(keys[0]!, { valueEncoding: 'view' })?.length, values[0]?.length)
    await overwrite()
  },
  async get ({ machine: { db }, values, overwrite }) {
    const [found] = await Promise.all([Promise.all(keys.map(key => db.get(key))), overwrite()])
    assert.deepEqual(found, values)
  },
  async iterator ({ machine: { db }, entries, overwrite }) {
    const iterator = db.iterator()
    await overwrite()
    assert.deepEqual(await iterator.all(), entries)
  },
  async 'short ranges' ({ machine: { db }, random, entries, overwrite }) {
    const [gte, limit] = [random.pick(keys), 1 + random.below(4)]
    const [forwards, backwards] = [db.iterator({ gte, limit }), db.keys({ reverse: true, limit })]
    await overwrite()
    assert.deepEqual(await forwards.all(), entries.filter(([key]) => key >= gte).slice(0, limit))
    assert.deepEqual(await backwards.all(), entries.map(([key]) => key).reverse().slice(0, limit))
  },
  async snapshot ({ machine: { db }, random, entries, values, overwrite }) {
    const snapshot = db.snapshot()
    const check = async (): Promise<void> => {
      const [gte, limit] = [random.pick(keys), 1 + random.below(4)]
      const from = entries.filter(([key]) => key >= gte)
      assert.deepEqual(keys.map(key => db.getSync(key, { snapshot })), values)
      assert.deepEqual(await Promise.all(keys.map(key => db.get(key, { snapshot }))), values)
      assert.deepEqual(await db.getMany(keys, { snapshot }), values)
      assert.deepEqual(await db.hasMany(keys, { snapshot }), values.map(value => value !== undefined))
      assert.deepEqual(await db.iterator({ snapshot, gte, limit }).all(), from.slice(0, limit))
      assert.deepEqual(await db.keys({ snapshot, reverse: true }).all(), entries.map(([key]) => key).reverse())
      const inSublevel = entries.filter(([key]) => key.startsWith('!')).map(([, value]) => value)
      assert.deepEqual(await db.sublevel('sub').values({ snapshot }).all(), inSublevel)
      const iterator = db.iterator({ snapshot })
      iterator.seek(gte)
      assert.deepEqual(await iterator.all(), from)
    }
    await check()
    await overwrite()
    await check()
    await db.clear({ snapshot })
    assert.deepEqual(await db.keys().all(), keys.filter((_, i) => values[i] === undefined))
    await snapshot.close()
    await overwrite()
  },
  async transaction ({ machine: { replicator }, values }) {
    assert.deepEqual(await replicator.transaction(tx => tx.getMany(keys)), values)
  },
  async 'overlapping transactions' ({ machine: { replicator }, random, entries, values, overwrite }) {
    const [gte, limit] = [random.pick(keys), 1 + random.below(4)]
    await replicator.transaction(async tx => {
      await overwrite()
      assert.equal(new Set(await replicator.transaction(later => later.getMany(keys))).size, 1)
      assert.deepEqual(await tx.getMany(keys), values)
      assert.deepEqual(await tx.hasMany(keys), values.map(value => value !== undefined))
      assert.deepEqual(await tx.iterator({ gte, limit }).all(), entries.filter(([key]) => key >= gte).slice(0, limit))
      assert.deepEqual(await tx.iterator({ reverse: true }).all(), [...entries].reverse())
    })
  },
  async stats ({ machine: { replicator } }) {
    const { applied, committed } = replicator.stats()
    assert.equal(applied, committed)
  },
  async release ({ machine: { db, replicator }, values }) {
    await replicator.release()
    assert.deepEqual(await db.getMany(keys), values)
  }
}

/** Applies take longer than a commit, at times. */
const isSlow = (seed: number): boolean => seed % 2 === 0

async function started (seed: number): Promise<SimCluster> {
  const cluster = new SimCluster({ seed, replicator: { minConsensus: 1 }, disk: { writeMs: isSlow(seed) ? 20 : 0.2 } }).start()
  await cluster.run(() => cluster.ready)
  return cluster
}

function isAhead ({ replicator }: SimMachine): boolean {
  const core = nodeOf(replicator).core!
  return core.visible > core.applied
}

/** The last write became visible while an apply was under way, and needs one of its own. */
function isAheadOfApply ({ replicator }: SimMachine): boolean {
  const core = nodeOf(replicator).core!
  return core.applied < core.applying && core.applying < core.visible
}

async function write ({ db }: SimMachine, model: Model, random: Random): Promise<void> {
  const operations = Array.from({ length: 1 + random.below(3) }, () => random.chance(0.3)
    ? { type: 'del' as const, key: random.pick(keys) }
    : { type: 'put' as const, key: random.pick(keys), value: String(random.next()) })
  await db.batch(operations)
  for (const op of operations) {
    if (op.type === 'put') model.set(op.key, op.value)
    else model.delete(op.key)
  }
}

tape('whatever reads first after deferred writes sees them, and no later write', { timeout }, async (t) => {
  const ahead = new Set<string>()
  for (const seed of searchSeeds(11, 2)) {
    const random = new Random(seed)
    const cluster = await started(seed)
    const model: Model = new Map()
    for (const [name, probe] of Object.entries(probes)) {
      // Until the last reads are forgotten.
      await cluster.run(() => false, 3500)
      const machine = random.pick(cluster.machines)
      const overwrite = async (): Promise<void> => {
        const value = String(random.next())
        await machine.db.batch(keys.map(key => ({ type: 'put', key, value })))
        for (const key of keys) model.set(key, value)
      }
      await cluster.until((async () => {
        for (let left = random.below(30); left > 0; left--) await write(random.pick(cluster.machines), model, random)
        await write(machine, model, random)
        while (isSlow(seed) && !isAheadOfApply(machine)) await write(machine, model, random)
        if (isAhead(machine)) ahead.add(name)
        const entries = keys.filter(key => model.has(key)).map((key): [string, string] => [key, model.get(key)!])
        await probe({ machine, random, entries, values: keys.map(key => model.get(key)), overwrite })
      })()).then(() => { t.pass(`seed ${seed}, ${name}`) }, (error: Error) => { t.fail(`seed ${seed}, ${name}: ${error.message}`) })
    }
  }
  if (hasDefaultSeeds) t.deepEqual([...ahead].sort(), Object.keys(probes).sort(), 'each probe has met writes that were not applied')
})

/** Runs `fn` on a node that has just applied everything, and defers its next applies. */
async function whileDeferring (fn: (machine: SimMachine, cluster: SimCluster) => Promise<void>): Promise<void> {
  const cluster = await started(1)
  const machine = cluster.machine('a')
  await cluster.until(machine.db.put('first', '', { ttlMs: 60_000 }))
  await cluster.run(() => false, 3500)
  await cluster.until(fn(machine, cluster))
}

tape('transactions that follow each other force no apply, and do not conflict', { timeout }, async (t) => {
  await whileDeferring(async ({ replicator }) => {
    const core = nodeOf(replicator).core!
    const [applied, attempts] = [new Set<number>(), new Set<number>()]
    for (let i = 0; i < 20; i++) {
      await replicator.transaction(async tx => {
        applied.add(core.applied)
        attempts.add(tx.attempt)
        await tx.put('n', String(Number(await tx.get('n') ?? 0) + 1))
      })
    }
    t.deepEqual([await replicator.db.get('n'), [...attempts]], ['20', [1]])
    t.ok(applied.size <= 5, `${applied.size} applied positions`)
  })
})

tape('a loop that polls an unapplied key does not block the event loop', { timeout }, async (t) => {
  type Poll = (machine: SimMachine, isOver: () => boolean) => Promise<unknown>
  const polls: Record<string, Poll> = {
    get: ({ replicator }) => replicator.transaction(tx => tx.get('k')),
    hasMany: ({ replicator }) => replicator.transaction(tx => tx.hasMany(['k'])),
    timeLeft: ({ replicator }) => replicator.transaction(tx => tx.timeLeft('k')),
    ifAbsent: ({ replicator }) => assert.rejects(replicator.db.put('k', '', { ifAbsent: true }), { code: codes.condition }),
    'in one transaction': ({ replicator }, isOver) => replicator.transaction(async tx => { while (!isOver()) await tx.get('k') })
  }
  for (const [name, poll] of Object.entries(polls)) {
    await whileDeferring(async machine => {
      await machine.db.put('k', 'v')
      const state = { wasAhead: isAhead(machine), polls: 0, hasTurned: false }
      kernelOf(machine.replicator)!.env.nextTurn(() => { state.hasTurned = true })
      const isOver = (): boolean => state.hasTurned || ++state.polls > 1000
      while (!isOver()) await poll(machine, isOver)
      t.ok(state.wasAhead && state.hasTurned, name)
    })
  }
})

tape('a transaction keeps the deadline of an unapplied put', { timeout }, async (t) => {
  await whileDeferring(async machine => {
    const { db, replicator } = machine
    await db.batch(['kept', 'untouched'].map(key => ({ type: 'put', key, value: '1', ttlMs: 10_000 })))
    for (let i = 0; i < 3; i++) await db.put('other', '')
    t.ok(isAhead(machine))
    await replicator.transaction(tx => tx.put('kept', '2', { keepTtl: true }))
    await replicator.sync()
    const [kept, untouched] = await replicator.transaction(tx => Promise.all([tx.timeLeft('kept'), tx.timeLeft('untouched')]))
    t.ok(kept! > 0 && kept! < 10_000)
    t.ok(Math.abs(kept! - untouched!) <= 1, `${kept} and ${untouched} ms`)
  })
})

tape('a transaction whose idempotency key is in an unapplied write does not run', { timeout }, async (t) => {
  await whileDeferring(async machine => {
    const insert = () => machine.replicator.transaction(tx => tx.put('k', 'v', { ifAbsent: true }), { idempotencyKey: 'once' })
    await insert()
    t.ok(isAhead(machine))
    t.equal(await insert(), undefined)
  })
})

tape('a feed that catches up includes a deferred write', { timeout }, async (t) => {
  const cluster = await started(1)
  const machine = cluster.machine('a')
  const read = async (since?: string): Promise<[string[], string | undefined]> => {
    const found: string[] = []
    for await (const item of machine.replicator.changes({ ...since === undefined ? {} : { since }, live: false })) {
      since = item.position
      found.push(...(item.changes ?? []).map(({ key }) => key))
    }
    return [found, since]
  }
  const [, since] = await cluster.until(read())
  await cluster.run(() => false, 3500)
  const [wasAhead, [found]] = await cluster.until(machine.db.put('k', 'v').then(async () => [isAhead(machine), await read(since)] as const))
  t.deepEqual([wasAhead, found], [true, ['k']])
})

tape('the local log includes a deferred write', { timeout }, async (t) => {
  const cluster = await started(1)
  const machine = cluster.machine('a')
  const { db, replicator } = machine
  let since = ''
  await cluster.until((async () => { for await (const { position } of replicator.changes({ live: false })) since = position })())
  await cluster.run(() => false, 3500)
  await cluster.until((async () => {
    await db.put('k', 'v')
    t.ok(isAhead(machine))
    const numbers = []
    for await (const news of replicator.log(since, { local: true })) {
      if ('late' in news) break
      numbers.push(...news.writes.map(({ number }) => number))
    }
    t.deepEqual(numbers, [replicator.stats().applied])
  })())
})

tape('a deferred write is old data to the first exchange', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, names: ['a', 'b', 'x'], peers: { a: ['b'], b: ['a'], x: [] } }).start()
  await cluster.run(() => cluster.ready)
  const [a, x] = [cluster.machine('a'), cluster.machine('x')]
  const there = runSite(x.replicator, { site: 'x' })
  await cluster.until(there.site.settle().then(() => x.db.put('k', 'edited')))
  await cluster.run(() => false, 5000)
  await cluster.until((async () => {
    await a.db.put('k', 'from an old dump')
    t.ok(isAhead(a))
    const here = runSite(a.replicator, { site: 'a' })
    await here.site.settle()
    await carry(here, there)
    await carry(there, here)
    t.deepEqual([await a.db.get('k'), await x.db.get('k')], ['edited', 'edited'])
  })())
})

for (const ending of ['is cut off', 'fails']) {
  tape(`a node that ${ending} applies what it has acknowledged before it is released`, { timeout }, async (t) => {
    const cluster = await started(2)
    const machine = cluster.machine('a')
    const { db, replicator } = machine
    const node = nodeOf(replicator)
    let expected = 0
    await cluster.until((async () => {
      while (!isAheadOfApply(machine)) await db.put('k', String(++expected))
      if (ending === 'fails') node.fail(new ReplicatorError(codes.storeFailed, 'The log could not be written'))
      else for (const peer of node.core!.connected) node.input({ type: 'down', peer })
      t.equal(node.core!.ready, false)
      await replicator.release()
      t.equal(db.getSync('k'), String(expected))
    })())
  })
}

tape('deferred writes survive a power cut of all nodes', { timeout }, async (t) => {
  const cluster = await started(3)
  const [model, random, machine] = [new Map(), new Random(3), cluster.machine('b')]
  for (let i = 0; i < 20; i++) await cluster.until(write(machine, model, random))
  t.ok(isAhead(machine))
  for (const each of cluster.machines) each.cutPower()
  for (const each of cluster.machines) each.start()
  await cluster.run(() => cluster.ready)
  for (const { db } of cluster.machines) t.deepEqual(new Map(await cluster.until(db.iterator().all())), model)
})

tape('nothing is deferred with local reads, with a change listener, or on a single node', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, replicators: { b: { reads: 'local' } } }).start()
  const single = new SimCluster({ seed: 1, names: ['a'] }).start()
  for (const each of [cluster, single]) await each.run(() => each.ready)
  cluster.machine('a').replicator.on('change', () => {})
  const isDeferred = (on: SimCluster, name: string): Promise<boolean> =>
    on.until(on.machine(name).db.put('k', 'v').then(() => isAhead(on.machine(name))))
  t.deepEqual([await isDeferred(cluster, 'a'), await isDeferred(cluster, 'b'), await isDeferred(single, 'a')], [false, false, false])
  t.ok(await isDeferred(cluster, 'c'))
})

tape('point reads, short ranges, other ranges and a quiet feed force no apply, and wait for no tick', { timeout }, async (t) => {
  const cluster = await started(1)
  const machine = cluster.machines.find(({ replicator }) => !replicator.stats().isCoordinator)!
  const { db, replicator } = machine
  const feed = replicator.changes({ gte: 'x', lt: 'y' })
  await cluster.until(feed.next())
  const change = feed.next()
  await cluster.run(() => false, 3500)
  const msOf = async (promise: Promise<unknown>): Promise<number> => {
    const { now } = cluster.world
    await promise
    return cluster.world.now - now
  }
  const applies = new Set<number>()
  await cluster.until((async () => {
    for (let i = 0; i < 100; i++) {
      await db.put('k', String(i))
      assert.deepEqual([await db.get('k'), db.getSync('k'), await db.hasMany(['k', 'k'])], [`${i}`, `${i}`, [true, true]])
      assert.deepEqual([await db.keys({ gte: 'l' }).all(), await db.values({ limit: 10 }).all()], [[], [`${i}`]])
      applies.add(nodeOf(replicator).core!.applied)
    }
    t.ok(applies.size < 40, `100 writes took ${applies.size} applies`)
    const waits = []
    for (let i = 0; i < 20; i++) {
      await db.put('k', 'v')
      waits.push(await msOf(db.keys({ lt: 'l' }).all()))
    }
    t.ok(Math.max(...waits) < 10, 'a range with unapplied writes has them applied at once')
    for (let i = 0, next = change; i < 20; i++, next = feed.next()) {
      await db.put('x', String(i))
      assert.ok(await msOf(next) < 5, 'a feed waits for a tick')
    }
    await feed.return!()
  })())
})

tape('an iterator that waits for the write of another node does not see a later put', { timeout }, async (t) => {
  const network = { delayMinMs: 0.1, delayMaxMs: 5 }
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 }, network }).start()
  await cluster.run(() => cluster.ready)
  const coordinator = cluster.machines.find(({ replicator }) => replicator.stats().isCoordinator)!
  const { db } = cluster.machines.find(machine => machine !== coordinator)!
  const state = { isOver: false }
  const writing = (async () => { while (!state.isOver) await coordinator.db.put('z', '1') })()
  const seen = []
  for (let i = 0; i < 100; i++) {
    const [values] = await cluster.until(Promise.all([db.values().all(), db.put('k', `v${i}`)]))
    if (values.includes(`v${i}`)) seen.push(i)
  }
  state.isOver = true
  await cluster.until(writing)
  t.deepEqual(seen, [])
})

tape('a read of a write that is cut from the log begins again', { timeout }, async (t) => {
  const cluster = await started(1)
  const old = cluster.machines.find(({ replicator }) => replicator.stats().isCoordinator)!
  const other = cluster.machines.find(machine => machine !== old)!
  const core = nodeOf(old.replicator).core!
  await cluster.until(old.db.put('k', 'committed'))
  for (const machine of cluster.machines.filter(machine => machine !== old)) {
    cluster.cut(old, machine)
    cluster.cut(machine, old)
  }
  const lost = old.db.put('k', 'never committed').catch(() => {})
  await cluster.run(() => core.end > core.committed)
  const reads = Promise.all([old.db.get('k'), old.db.values({ lte: 'k', limit: 10 }).all()])
  // The write is withdrawn, so that it is not submitted again.
  nodeOf(old.replicator).input({ type: 'unreachable' })
  await cluster.until(lost)
  await cluster.until(other.db.put('other', 'key'))
  cluster.heal()
  t.deepEqual(await cluster.until(reads), ['committed', ['committed']])
})

tape('a short range that is closed while it waits leaves no iterator of the store open', { timeout }, async (t) => {
  const cluster = await started(1)
  const { db, replicator } = cluster.machines.find(({ replicator }) => replicator.stats().isCoordinator)!
  const core = nodeOf(replicator).core!
  await cluster.until(db.put('k', 'first').then(() => db.get('k')))
  const put = db.put('k', 'v')
  await cluster.run(() => core.end > core.committed)
  const open = new Set<unknown>()
  const { attachResource, detachResource } = db
  db.attachResource = resource => { attachResource.call(db, resource); open.add(resource) }
  db.detachResource = resource => { detachResource.call(db, resource); open.delete(resource) }
  const iterator = db.iterator({ limit: 10 })
  t.equal(open.size, 2, 'it has one')
  await cluster.until(Promise.all([iterator.close(), put]))
  t.equal(open.size, 0)
})

tape('an owner of ephemeral keys defers its applies, and has released its keys when it has closed', { timeout }, async (t) => {
  for (const leads of [false, true]) {
    const cluster = await started(1)
    const owner = cluster.machines.find(({ replicator }) => replicator.stats().isCoordinator === leads)!
    const other = cluster.machines.find(machine => machine !== owner)!
    const core = nodeOf(owner.replicator).core!
    await cluster.until(owner.db.put('k', 'owned', { ephemeral: true }))
    t.ok(core.visible > core.applied, 'the first ephemeral put is deferred')
    await cluster.until(owner.replicator.close())
    t.equal(await cluster.until(other.db.get('k')), undefined, 'the key is gone')
  }
})

tape('an owner that defers its applies sees the end of its session at once', { timeout }, async (t) => {
  const cluster = await started(1)
  const { db, replicator } = cluster.machines.find(({ replicator }) => !replicator.stats().isCoordinator)!
  const core = nodeOf(replicator).core!
  await cluster.until(db.put('k', 'owned', { ephemeral: true }).then(() => replicator.owning()))
  await cluster.run(() => false, 3000)
  await cluster.until(db.put('plain', ''))
  const end = core.end + 1
  nodeOf(replicator).input({ type: 'resign' })
  await cluster.run(() => core.visible >= end)
  t.deepEqual([core.applied >= end, core.owns, core.ownership.isActive], [true, false, false], 'the entry that ends it is applied')
})

tape('fencing tokens rise while the holders defer their applies', { timeout }, async (t) => {
  const cluster = await started(1)
  const tokens: Array<[token: number, releasedAt: number]> = []
  let releasedAt = 0
  for (let i = 0; i < 12; i++) {
    const { replicator } = cluster.machines[(i >> 1) % 3]!
    const lock = await cluster.until(acquire(replicator, 'x'))
    tokens.push([lock.token, releasedAt])
    await cluster.until(lock.release())
    releasedAt = nodeOf(replicator).core!.visible
  }
  t.deepEqual(tokens.filter(([token, releasedAt]) => token <= releasedAt), [], 'each token lies after the previous release')
})
