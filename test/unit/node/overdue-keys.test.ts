/** Keys whose deadline has passed while their deletion cannot commit. */
import { mock } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { queue } from '../../../lib/add-ons/queue/index.ts'
import { RawStore } from '../../../lib/database/raw-store.ts'
import { ExpirySweeper } from '../../../lib/node/expiry-sweeper.ts'
import { kernelParts } from '../../../lib/replicator/kernel/kernel-parts.ts'
import { isReserved } from '../../../lib/store/keys.ts'
import type { SimMachine } from '../../../lib/tools/sim/cluster.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { servedCluster } from '../../support/served.ts'
import { searchSeeds } from '../../support/tier.ts'
import { defer, errorCode, eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 120_000
const HOUR_MS = 3_600_000

type Three = [SimMachine, SimMachine, SimMachine]

/** With the default `minConsensus`, one absent member stops all writes, and the others still answer reads. */
async function started (options = {}): Promise<SimCluster> {
  const cluster = new SimCluster({ seed: 7, replicator: { minConsensus: 2 }, ...options })
  cluster.start()
  await cluster.run(() => cluster.ready, 30_000)
  return cluster
}

const pass = (cluster: SimCluster, ms: number) => cluster.run(() => false, ms)

test('in an outage, each read returns exactly the keys that are not overdue', { timeout }, async (t) => {
  for (const seed of searchSeeds(30, 3)) {
    const random = new Random(seed)
    const pick = <T>(items: readonly T[]): T => random.pick(items)
    const hasSnapshots = seed % 4 !== 0
    const cluster = await started({ seed, disk: { snapshots: hasSnapshots } })
    const [a, b, c] = cluster.machines as Three
    const names = Array.from({ length: pick([3, 40, 700]) }, (_, i) => `k${String(i).padStart(3, '0')}`)
    const shortShare = pick([0.1, 0.5, 0.99])
    const ttls = new Map(names.map(key => [key, random.chance(shortShare) ? 3000 : pick([HOUR_MS, undefined])]))
    const scope = (machine: SimMachine): any => seed % 2 === 0 ? machine.db : machine.db.sublevel('s')
    await cluster.until(scope(a).batch([...ttls].map(([key, ttlMs]) => ({ type: 'put', key, value: key, ...ttlMs && { ttlMs } }))))
    await pass(cluster, 500)
    c.kill()
    const restarts = random.chance(0.5)
    if (restarts) for (const machine of [a, b]) machine.kill()
    await pass(cluster, 3600)
    if (restarts) b.start()

    const [db, { replicator }] = [scope(b), b]
    const isLive = (key: string) => ttls.get(key) !== 3000
    const wrong: string[] = []
    const check = async (what: string, read: () => unknown, expected: unknown) => {
      const result = await cluster.until(Promise.resolve(read()))
      if (JSON.stringify(result) !== JSON.stringify(expected)) wrong.push(what)
    }
    await check('the first read', () => db.keys().all(), names.filter(isLive))
    for (let i = 0; i < 12; i++) {
      const [key, keys] = [pick(names), [pick(names), pick(names), pick(names)]]
      const valueOf = (key: string) => isLive(key) ? key : undefined
      const snapshot = hasSnapshots && random.chance(0.5) ? { snapshot: db.snapshot() } : {}
      await check('get', () => db.get(key, snapshot), valueOf(key))
      await check('getSync', () => db.getSync(key, snapshot), valueOf(key))
      await check('has', () => db.has(key, snapshot), isLive(key))
      await check('getMany', () => db.getMany(keys, snapshot), keys.map(valueOf))
      await check('hasMany', () => db.hasMany(keys, snapshot), keys.map(isLive))
      await check('timeLeft', async () => await replicator.timeLeft(key, { db }) !== null, ttls.get(key) === HOUR_MS)

      const [gte, lte] = random.chance(0.3) ? [undefined, undefined] : [pick(names), pick(names)].sort()
      const [reverse, limit] = [random.chance(0.5), pick([-1, 1, 5, 300])]
      const range = { reverse, limit, ...gte !== undefined && { gte, lte } }
      const ordered = (reverse ? [...names].reverse() : names).filter(key => gte === undefined || (key >= gte && key <= lte!))
      const expected = ordered.filter(isLive).slice(0, limit < 0 ? undefined : limit)
      await check('keys', () => db.keys({ ...range, ...snapshot }).all(), expected)
      await check('values', () => db.values({ ...range, ...snapshot }).all(), expected)
      await check('iterator', () => db.iterator({ ...range, ...snapshot }).all(), expected.map(key => [key, key]))
      const targets = [pick(ordered), pick(ordered)]
      await check('seek', async () => {
        const iterator = db.keys({ ...range, limit: -1, ...snapshot })
        const found = []
        for (const target of targets) {
          iterator.seek(target)
          found.push(await iterator.next())
        }
        await iterator.close()
        return found
      }, targets.map(target => ordered.slice(ordered.indexOf(target)).find(isLive)))
      if (hasSnapshots) {
        await check('a transaction', () => replicator.transaction(async tx =>
          [await tx.get(key, { db }), await tx.keys({ ...range, db }).all()]), [valueOf(key), expected])
      }
      await cluster.until(Promise.resolve(snapshot.snapshot?.close()))
    }
    t.deepEqual([...new Set(wrong)], [], `seed ${seed}`)
  }
})

test('a snapshot and an iterator keep a key that expires after their creation', { timeout }, async (t) => {
  const cluster = await started()
  const [a, , c] = cluster.machines as Three
  await cluster.until(a.db.batch([{ type: 'put', key: 'x', value: '1', ttlMs: 1000 }, { type: 'put', key: 'y', value: '1', ttlMs: 5000 }]))
  await pass(cluster, 500)
  c.kill()
  await pass(cluster, 2000)
  const [snapshot, iterator] = [a.db.snapshot(), a.db.keys()]
  await pass(cluster, 5000)
  t.deepEqual(await cluster.until(a.db.getMany(['x', 'y'])), [undefined, undefined])
  c.start()
  await cluster.until(a.db.put('z', '1'))
  await pass(cluster, 1000)
  t.equal(a.disk.get('x'), undefined, 'the deletion has committed')
  t.deepEqual(await cluster.until(a.db.getMany(['x', 'y'], { snapshot })), [undefined, '1'])
  t.deepEqual(await cluster.until(iterator.all()), ['y'])
})

test('a transaction does not reuse the snapshot of one that began before the deadline', { timeout }, async (t) => {
  const cluster = await started()
  const [a, , c] = cluster.machines as Three
  await cluster.until(a.db.put('x', '1', { ttlMs: 1000 }))
  await pass(cluster, 500)
  c.kill()
  void errorCode(a.replicator.transaction(() => new Promise(() => {})))
  await pass(cluster, 2000)
  t.equal(await cluster.until(a.replicator.transaction(tx => tx.get('x'))), undefined)
})

test('a wrong wall clock deletes no key, and decides no write', { timeout }, async (t) => {
  for (const isRange of [false, true]) {
    const cluster = await started()
    const [a, b, c] = cluster.machines as Three
    await cluster.until(a.db.put('lease', 'ann', { ttlMs: HOUR_MS }))
    await pass(cluster, 500)
    for (const machine of [a, b, c]) machine.kill()
    b.jumpClock(2 * HOUR_MS)
    b.start()
    const holders: unknown[] = []
    const taking = b.replicator.transaction(async tx => {
      holders.push(isRange ? (await tx.values().all())[0] : await tx.get('lease'))
      if (holders.at(-1) === undefined) tx.put('lease', 'bob')
    })
    const conditional = errorCode(b.db.put('lease', 'cy', { ifAbsent: true }))
    await cluster.run(() => holders.length > 0, 1000)
    for (const machine of [a, c]) machine.start()
    await cluster.until(taking)
    t.deepEqual([holders[0], holders.at(-1)], [undefined, 'ann'], 'the attempt that missed the key is repeated')
    t.equal(await cluster.until(conditional), 'LEVEL_CONDITION_FAILED')
    for (const machine of [a, b, c]) t.equal(await cluster.until(machine.db.get('lease')), 'ann')
  }
})

test('after a long stop, conditions and keepTtl find an expired key absent', { timeout }, async (t) => {
  const directory = await tempDirectory(t)
  const open = () => {
    const db = new ClassicLevel(directory)
    defer(t, () => db.close())
    return Replicator(db)
  }
  // The keys stay stored until each write has been tried.
  const sweeps = mock.method(ExpirySweeper.prototype, 'sweepIfDue', () => null)
  defer(t, () => { sweeps.mock.restore() })
  const first = open()
  const keys = ['lease', 'turn', 'token', 'counter']
  await first.db.batch(keys.map(key => ({ type: 'put', key, value: 'old', ttlMs: 1 })))
  await first.db.close()
  await delay(1100)
  const replicator = open()
  await replicator.ready()
  const outcomes = Promise.all([
    replicator.db.put('lease', 'new', { ifAbsent: true }),
    replicator.put('turn', 'new', { ifAbsent: true }),
    replicator.db.put('token', 'new', { ifValue: 'old' }),
    replicator.db.put('counter', 'new', { keepTtl: true, ttlMs: HOUR_MS })
  ].map(write => errorCode(write)))
  await Promise.race([outcomes, delay(500)])
  sweeps.mock.restore()
  t.deepEqual(await outcomes, ['resolved', 'resolved', 'LEVEL_CONDITION_FAILED', 'resolved'])
  t.deepEqual(await replicator.db.getMany(keys), ['new', 'new', undefined, 'new'])
})

test('behind a backlog of deletions, a write replaces an expired key, and clear() does not count it', { timeout }, async (t) => {
  const served = await servedCluster(t, { store: 'disk' })
  const observer = served.start('o', { role: 'observer', minConsensus: undefined })
  const client = served.client()
  await observer.replicator.ready()
  const sweeps = mock.method(ExpirySweeper.prototype, 'sweepIfDue', () => null)
  defer(t, () => { sweeps.mock.restore() })
  const paths: Record<string, any[]> = {
    client: [client, client], observer: [observer.db, observer.replicator], member: [served.b.db, served.b.replicator]
  }
  const writes: Record<string, (db: any, owner: any, key: string) => Promise<unknown>> = {
    increment: (_, owner, key) => owner.increment(key, 1, { ttlMs: HOUR_MS }),
    ifAbsent: (db, _, key) => db.put(key, '1', { ifAbsent: true, ttlMs: HOUR_MS }),
    keepTtl: (db, _, key) => db.put(key, '1', { keepTtl: true, ttlMs: HOUR_MS }),
    transaction: (_, owner, key) => owner.transaction(async (tx: any) => {
      const found = [await tx.get(key), await tx.timeLeft(key)]
      tx.put(key, String(found[0] === undefined && found[1] === null ? 1 : found), { keepTtl: true, ttlMs: HOUR_MS })
    })
  }
  const keys = Object.keys(paths).flatMap(path => [...Object.keys(writes), '~1'].map(way => `${path} ${way}`))
  await served.a.db.batch(keys.map(key => ({ type: 'put', key, value: '7', ttlMs: 1 })))
  await served.a.db.batch(Object.keys(paths).flatMap(path => [2, 3].map(i => ({ type: 'put', key: `${path} ~${i}`, value: '7' }))))
  await eventually(() => [observer, ...served.nodes].every(({ db }) => db.getSync('client ~1') === undefined))
  for (const [path, [db, owner]] of Object.entries(paths)) {
    for (const [way, write] of Object.entries(writes)) {
      const key = `${path} ${way}`
      // Like each step of a sweep, this advances the log's clock.
      await db.put('other', '1')
      const outcome = await errorCode(write(db, owner, key))
      await owner.sync()
      t.deepEqual([outcome, await db.get(key), await owner.timeLeft(key) > HOUR_MS / 2], ['resolved', '1', true], key)
    }
    const range = { gt: `${path} ~`, lt: `${path} ~~` }
    await db.clear({ ...range, limit: 1 })
    await owner.sync()
    t.deepEqual(await db.keys(range).all(), [`${path} ~3`], `${path} clear`)
  }
})

test("a job's result notices that an expired key was replaced by an equal value", { timeout }, async (t) => {
  const { a, b } = await servedCluster(t)
  const sweeps = mock.method(ExpirySweeper.prototype, 'sweepIfDue', () => null)
  defer(t, () => { sweeps.mock.restore() })
  const count = async (tx: any, key: string): Promise<void> => { tx.put(key, String(Number(await tx.get(key) ?? 0) + 1)) }
  const keys = ['x', 'y', 'z']
  await a.db.batch(keys.map(key => ({ type: 'put', key, value: '1', ttlMs: 1 })))
  await eventually(() => [a, b].every(({ db }) => db.getSync('x') === undefined))
  const [jobs, raced] = [queue<string>(a.replicator, 'counts'), new Set(['first'])]
  const worker = jobs.work(({ payload }) => async tx => {
    await count(tx, payload)
    if (raced.has(payload)) return
    raced.add(payload)
    await b.replicator.transaction(other => count(other, payload))
  }, { onError: error => { t.error(error) } })
  // A worker records the results of its jobs from the second one on.
  for (const key of ['first', ...keys]) {
    await jobs.add(key)
    await eventually(() => jobs.counts().then(({ waiting, running }) => waiting + running === 0))
  }
  await worker.close()
  t.deepEqual(await a.db.getMany(keys), ['2', '2', '2'])
})

test('while keys expire on time, no node looks for overdue ones', { timeout }, async (t) => {
  const cluster = await started()
  const [a] = cluster.machines as Three
  await cluster.until(a.db.batch(Array.from({ length: 300 }, (_, i) => ({ type: 'put', key: `k${i}`, value: '1', ttlMs: 2000 + 20 * i }))))
  await pass(cluster, 2000)
  let looks = 0
  for (let i = 0; i < 300; i++) {
    await pass(cluster, 30)
    for (const { db } of cluster.machines) if (kernelParts.get(db)!.runner.gate.expiryCutoff !== null) looks++
  }
  t.equal(looks, 0)
})

test('a client and an observer do not return an overdue key of classic-level', { timeout }, async (t) => {
  const served = await servedCluster(t, { store: 'disk' })
  const observer = served.start('o', { role: 'observer', minConsensus: undefined })
  const client = served.client()
  await client.put('user', 'ann')
  await observer.replicator.ready()
  // As if the sweep had a long backlog.
  const sweeps = mock.method(ExpirySweeper.prototype, 'sweepIfDue', () => null)
  defer(t, () => { sweeps.mock.restore() })
  await observer.db.put('token', 'made-up', { ttlMs: 1 })
  await eventually(() => [observer, ...served.nodes].every(({ db }) => db.getSync('token') === undefined))
  for (const [db, owner] of [[client, client], [observer.db, observer.replicator], [served.b.db, served.b.replicator]] as any[]) {
    t.deepEqual(await db.getMany(['token', 'user']), [undefined, 'ann'])
    t.deepEqual(await db.keys({ reverse: true }).all(), ['user'])
    t.equal(await owner.transaction((tx: any) => tx.has('token')), false)
  }

  let attempts = 0
  await client.transaction(async tx => {
    if (++attempts === 3) sweeps.mock.restore()
    if (!await tx.has('token')) tx.put('user', 'logged out')
  })
  t.ok(attempts >= 3, "a client's transaction commits only after the deletion")
})

test('the first reads of a sublevel after a long stop return no expired key', { timeout }, async (t) => {
  const directory = await tempDirectory(t)
  const open = () => {
    const root = new ClassicLevel(directory)
    defer(t, () => root.close())
    return { root, db: Replicator(root.sublevel('app')).db }
  }
  const first = open()
  await first.db.batch(Array.from({ length: 12_000 }, (_, i) => ({ type: 'put', key: `token${i}`, value: '1', ttlMs: 1500 })))
  await first.db.put('user', 'ann')
  await first.root.close()
  await delay(2600)
  const { db } = open()
  t.deepEqual(await Promise.all([db.keys().all(), db.get('token9999'), db.get('user')]), [['user'], undefined, 'ann'])
})

test('a range read does not scan the expiry records, among which tombstones abound', { timeout }, async (t) => {
  const { a } = await servedCluster(t, { store: 'disk' })
  const sweeps = mock.method(ExpirySweeper.prototype, 'sweepIfDue', () => null)
  defer(t, () => { sweeps.mock.restore() })
  await a.db.batch([{ type: 'put', key: 'token', value: '1', ttlMs: 1 }, { type: 'put', key: 'user', value: 'ann' }])
  await eventually(() => a.db.getSync('token') === undefined)
  const scans = mock.method(RawStore.prototype, 'iterate')
  defer(t, () => { scans.mock.restore() })
  const snapshots = mock.method(a.db, 'snapshot')
  t.deepEqual([await a.db.keys().all(), await a.replicator.transaction(tx => tx.keys().all())], [['user'], ['user']])
  t.deepEqual(scans.mock.calls.filter(({ arguments: [{ gte }] }) => gte !== undefined && isReserved(gte)), [])
  const snapshot = snapshots.mock.calls[0]?.result
  t.equal(await errorCode(a.db.get('user', { snapshot })), 'LEVEL_SNAPSHOT_NOT_OPEN', 'the read closes its snapshot')

  const open = a.db.keys()
  const reading = errorCode(open.next())
  await a.db.close()
  t.match(await reading, /^(resolved|LEVEL_\w+_NOT_OPEN)$/, 'the database closes during such a read')
})
