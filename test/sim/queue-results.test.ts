/**
 * The results of jobs that share their worker's batch: each rule on a client and on a replicator, and all of them under
 * random faults. `SEEDS=1-200` runs other seeds.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import test from 'tape'
import type { Results } from '../../lib/add-ons/queue/index.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { ClientSockets } from './harness/client-sockets.ts'
import { seededStore } from './harness/seeded-store.ts'
import { seedsOr } from '../support/seeds.ts'

const timeout = 600_000
const never = new Promise<never>(() => {})
const times = <T>(length: number, each: (i: number) => T) => Array.from({ length }, (_, i) => each(i))

async function startCluster (seed: number, limits = {}, snapshots = true) {
  const cluster = new SimCluster({ seed, disk: seededStore(seed), replicator: { minConsensus: 1, writeTimeoutMs: 1000, failureTimeoutMs: 500, ...limits } })
  for (const machine of cluster.machines) machine.behaviour.snapshots = snapshots
  const sockets = new ClientSockets(cluster)
  await cluster.start().run(() => cluster.ready)
  const sleep = (ms: number) => new Promise<void>(resolve => { cluster.world.schedule(ms, 'sleep', resolve) })
  return { cluster, sockets, sleep }
}

/** A worker that has done one job, so that it shares results. */
async function setUp (kind: string, { concurrency = 16, snapshots = true } = {}) {
  const { cluster, sockets, sleep } = await startCluster(1, { valueBytesMax: 4000 }, snapshots)
  const node = cluster.machine('a')
  // A simulated store makes snapshots even where it declares none. Real ones inherit this refusal.
  if (!snapshots) node.db.snapshot = () => { throw Object.assign(new Error('No snapshots'), { code: 'LEVEL_NOT_SUPPORTED' }) }
  const owner: any = kind === 'client' ? sockets.connect('x', { timeoutMs: 1000, peers: [{ host: 'a', port: 1 }] }).db : node.replicator
  const db = kind === 'client' ? owner : node.db
  const jobs = queue(owner, 'jobs', { attempts: 1 })
  const functions = new Map<string, Results>()
  const context = new AsyncLocalStorage<string>()
  const seen = { attempts: {} as Record<string, number[]>, errors: {} as Record<string, string>, started: [] as string[] }
  jobs.work(({ id }) => {
    seen.started.push(id)
    context.enterWith(id)
    return tx => {
      (seen.attempts[id] ??= []).push(tx.attempt)
      return functions.get(id)?.(tx)
    }
  }, { concurrency, onError (error, job) { if (job !== undefined) seen.errors[job.id] = error.code ?? error.message } })

  /** Adds a job for each function, and lets time pass. Resolves with the number of log entries. */
  async function run (results: Record<string, Results>, ms = 500): Promise<number> {
    Object.assign(seen, { attempts: {}, errors: {}, started: [] })
    for (const [id, fn] of Object.entries(results)) functions.set(id, fn)
    const before = node.replicator.stats().applied
    await cluster.until(owner.transaction((tx: any) => Promise.all(Object.keys(results).map(id => jobs.add(null, { id, tx })))))
    await cluster.until(sleep(ms))
    return node.replicator.stats().applied - before
  }
  await run({ first () {} })
  const stored = (...keys: string[]): Promise<unknown[]> => cluster.until(db.getMany(keys))
  return { cluster, node, owner, db, jobs, context, seen, run, stored, sleep }
}

const append = (key: string): Results => async tx => { tx.put(key, `${await tx.get(key) ?? ''}x`) }

for (const kind of ['client', 'replicator']) {
  test(`on a ${kind}, results share commits, and each runs once with its own context, hooks and events`, { timeout }, async (t) => {
    const { cluster, owner, db, context, seen, run } = await setUp(kind)
    const rows = table(owner, 'rows', { key: ['id'], indexes: { byCount: ['count'] } }) as any
    const ids = times(48, i => `job${i + 10}`)
    await cluster.until(rows.putMany(ids.map(id => ({ id, count: 0 }))))
    const [hooked, emitted, ahead]: [string[], string[], number[]] = [[], [], []]
    const out = db.sublevel('out')
    out.hooks.prewrite.add(({ key }: any) => hooked.push(`${key} ${context.getStore()}`))
    out.on('write', ([{ key }]: any) => emitted.push(`${key} ${context.getStore()}`))
    const entries = await run(Object.fromEntries(ids.map(id => [id, async tx => {
      ahead.push(seen.started.length - emitted.length)
      await rows.update(id, (row: any) => ({ ...row, count: row.count + 1 }), { tx })
      tx.put(id, 'done', { db: out })
    }])))
    t.ok(entries <= ids.length / 4, `${entries} entries for ${ids.length} jobs`)
    t.deepEqual([Object.values(seen.attempts), seen.errors], [ids.map(() => [1]), {}], 'each function runs once')
    t.deepEqual([hooked.sort(), emitted.sort()], times(2, () => ids.map(id => `${id} ${id}`)), 'hooks and events')
    t.equal(Math.max(...ahead), 16, 'a job keeps its slot until its results have committed')
    t.equal(await cluster.until(rows.count('byCount', { eq: [1] })), ids.length)
  })

  test(`on a ${kind}, a function that throws, hangs or is slow harms no neighbour`, { timeout }, async (t) => {
    const { cluster, db, seen, run, stored, sleep } = await setUp(kind)
    const [signals, emitted] = [{} as Record<string, AbortSignal>, [] as string[]]
    db.on('write', (operations: any[]) => emitted.push(...operations.map(({ key }) => key).filter(key => /^\w+$/.test(key))))
    await run({
      async throws (tx) {
        await tx.put('throws', 'x')
        throw new Error('planned')
      },
      async hangs (tx) {
        signals.hangs ??= tx.signal
        await tx.put('hangs', 'x')
        await never
      },
      async slow (tx) {
        await sleep(400)
        await append('slow')(tx)
      },
      async swallows (tx) {
        await tx.put('swallows', 'x')
        await tx.put('swallows', 'y', { ifAbsent: true }).catch(() => {})
      },
      async good (tx) {
        signals.good = tx.signal
        tx.put('good', String(await tx.hasMany(['throws', 'hangs', 'swallows'])))
      }
    }, 200)
    t.deepEqual(await stored('good', 'slow'), ['false,false,false', undefined], 'a quick job waits for no slow one')
    await cluster.until(sleep(1000))
    t.deepEqual([signals.hangs?.aborted, signals.good?.aborted], [true, false], 'each has its own signal')
    await cluster.until(sleep(3000))
    t.deepEqual(seen.attempts, { throws: [1], hangs: [1, 2, 3], slow: [1], swallows: [1], good: [1] })
    t.deepEqual(seen.errors, { throws: 'planned', hangs: 'LEVEL_TIMEOUT', swallows: 'LEVEL_CONDITION_FAILED' })
    t.deepEqual([await stored('throws', 'hangs', 'swallows', 'slow'), emitted], [[undefined, undefined, undefined, 'x'], ['good', 'slow']])
  })

  test(`on a ${kind}, a write that is too large fails only its job`, { timeout }, async (t) => {
    const { seen, run, stored } = await setUp(kind)
    await run({ before: append('before'), large: tx => tx.put('large', 'x'.repeat(5000)), after: append('after') })
    t.deepEqual([seen.attempts, seen.errors], [{ before: [1], large: [1], after: [1] }, { large: 'LEVEL_TOO_LARGE' }])
    t.deepEqual(await stored('before', 'large', 'after'), ['x', undefined, 'x'])
  })

  test(`on a ${kind}, only a function whose reads have changed runs again`, { timeout }, async (t) => {
    const { cluster, owner, db, seen, run, stored } = await setUp(kind)
    await cluster.until(db.put('ttl', 'same', { ttlMs: 60_000 }))
    await run({
      async value (tx) {
        await append('value')(tx)
        if (tx.attempt === 1) await db.put('value', 'other ')
      },
      async ttl (tx) {
        await tx.put('ttl', 'new', { keepTtl: true })
        if (tx.attempt === 1) await db.put('ttl', 'same')
      },
      async range (tx) {
        tx.put('range', String(await tx.keys({ gt: 'r/', lt: 'r0' }).all()))
        if (tx.attempt === 1) await db.put('r/1', '')
      },
      quietRange: async tx => tx.put('quietRange', String(await tx.keys({ gt: 'zz' }).all())),
      one: append('pair'),
      two: append('pair'),
      good: append('good')
    })
    const { one = [], two = [], ...others } = seen.attempts
    t.deepEqual(others, { value: [1, 2], ttl: [1, 2], range: [1, 2], quietRange: [1], good: [1] }, 'the runs')
    t.deepEqual([[...one, ...two].sort(), seen.errors], [[1, 1, 2], {}])
    t.deepEqual(await stored('value', 'range', 'quietRange', 'pair', 'good'), ['other x', 'r/1', '', 'xx', 'x'])
    t.equal(await cluster.until(owner.transaction((tx: any) => tx.timeLeft('ttl'))), null)
    const entries = await run(Object.fromEntries(times(8, i => [`later${i}`, append(`later${i}`)])))
    t.ok(entries > 8, 'after a range, results are not shared for a while')
  })

  test(`on a ${kind}, of two functions that read what the other writes, one sees the other`, { timeout }, async (t) => {
    const { run, stored } = await setUp(kind)
    const copy = (from: string, to: string): Results => async tx => tx.put(to, String(await tx.has(from)))
    await run({ one: copy('left', 'right'), two: copy('right', 'left') })
    t.deepEqual((await stored('left', 'right')).sort(), ['false', 'true'])
  })

  test(`on a ${kind}, a feed shows each job's write of a key`, { timeout }, async (t) => {
    const { owner, seen, run } = await setUp(kind)
    const [values, controller] = [[] as string[], new AbortController()]
    void (async () => {
      for await (const { changes = [] } of owner.changes({ gte: 'last', lte: 'last', signal: controller.signal })) {
        values.push(...changes.map(({ value }: any) => value))
      }
    })().catch(error => { if (!controller.signal.aborted) throw error })
    await run({ wait () {} })
    await run({ one: tx => tx.put('last', 'one'), two: tx => tx.put('last', 'two') })
    t.deepEqual([values, seen.attempts], [['one', 'two'], { one: [1], two: [1] }])
    controller.abort()
  })

  test(`on a ${kind}, the claims of a batch come after its results`, { timeout }, async (t) => {
    const { cluster, db, jobs, seen, run, stored } = await setUp(kind, { concurrency: 1 })
    await run({
      again: async tx => seen.started.length === 1 && await jobs.add(null, { id: 'again', tx }),
      cancels: tx => jobs.cancel('cancelled', { tx }),
      cancelled () {}
    })
    t.deepEqual(seen.started, ['again', 'cancels', 'again'], 'results see the end of their job, and claims see the results')
    let running = 0
    await run({
      async conflicts (tx) {
        await tx.get('key')
        if (tx.attempt === 1) await db.put('key', 'other')
        else ({ running } = await jobs.counts())
      },
      pauses: tx => jobs.pause({ tx }),
      waits () {}
    })
    t.deepEqual([running, seen.started], [1, ['conflicts', 'pauses']], 'a job that leaves the batch keeps its slot')
    await cluster.until(jobs.resume())
    await run({
      async lost (tx) {
        tx.put('lost', 'x')
        await db.sublevel('jobs').sublevel('running').clear()
      }
    })
    t.deepEqual([await stored('lost'), seen.errors], [[undefined], { lost: 'LEVEL_ABORTED' }], 'results need their claim')
  })

  test(`on a ${kind}, writes that keep a value as it is hold up only the job that reads it`, { timeout }, async (t) => {
    const { cluster, seen, run, stored, sleep } = await setUp(kind)
    const { db } = cluster.machine('b')
    const writing = (async () => {
      for (const until = cluster.world.now + 400; cluster.world.now < until; await sleep(0.5)) void db.put('busy', 'same')
    })()
    await cluster.until(sleep(20))
    await run({ reads: tx => tx.get('busy'), good: tx => tx.put('good', 'x') }, 300)
    t.deepEqual([await stored('good'), seen.attempts.good], [['x'], [1]])
    await cluster.until(writing)
  })

  test(`on a ${kind}, results that clear a range end, with their neighbours`, { timeout }, async (t) => {
    const { cluster, db, run, stored } = await setUp(kind)
    await cluster.until(db.put('cart/1', 'x'))
    await run({ before: append('before'), clears: tx => tx.clear({ gt: 'cart/', lt: 'cart0' }), after: append('after') })
    t.deepEqual(await stored('before', 'cart/1', 'after'), ['x', undefined, 'x'])
  })

  test(`on a ${kind}, a job that wants a contended key holds up no other`, { timeout }, async (t) => {
    const uses: Results[] = [append('total'), tx => tx.put('total', ''), async tx => tx.put('copy', await tx.get('total') ?? '')]
    for (const seed of seedsOr(0, 5)) {
      const random = new Random(seed)
      const { cluster, owner, run, stored, sleep } = await setUp(kind, { concurrency: 40 })
      const rival = seed % 6 < 3 ? owner : cluster.machine('b').replicator
      const ending = new AbortController()
      const rivals = times(2, async () => {
        while (!ending.signal.aborted) await rival.transaction((tx: any) => Promise.all([append('total')(tx), sleep(400)]), { timeoutMs: 60_000 })
      })
      const late: string[] = []
      for (let i = 0; i < 20; i++) {
        const own = times(1 + random.below(3), n => `own${i}-${n}`)
        const hot = i % 5 === 4 ? { [`hot${i}`]: uses[seed % 3]! } : {}
        await run({ ...hot, ...Object.fromEntries(own.map(key => [key, append(key)])) }, 100)
        late.push(...(await stored(...own)).flatMap((value, n) => value === 'x' ? [] : own[n]!))
      }
      ending.abort()
      await cluster.until(Promise.all(rivals))
      t.deepEqual(late, [], `seed ${seed}: each other job has ended within 100 ms`)
    }
  })
}

test('a function that swallows the error of a node does not commit, also beside a slow one', { timeout }, async (t) => {
  const { node, seen, run, stored, sleep } = await setUp('client')
  const db = node.db as any
  let isFailing = false
  for (const name of ['get', 'getMany']) {
    const read = db[name].bind(db)
    db[name] = (keys: unknown, options: unknown) => isFailing && Buffer.from([keys].flat()[0] as Uint8Array).toString() === 'flaky'
      ? Promise.reject(Object.assign(new Error('planned'), { code: 'LEVEL_IO_ERROR' }))
      : read(keys, options)
  }
  await run({
    slow: () => sleep(200),
    async swallows (tx) {
      isFailing = tx.attempt === 1
      tx.put('outcome', await tx.get('flaky').then(() => 'read', () => 'failed'))
      isFailing = false
    }
  }, 1000)
  t.deepEqual([await stored('outcome'), seen.attempts.swallows], [['read'], [1, 2]])
})

for (const [kind, slowMs] of [['client', 0], ['client', 300], ['replicator', 300]] as const) {
  test(`without snapshots, a ${kind} commits no stale read beside a function of ${slowMs} ms`, { timeout }, async (t) => {
    const { db, run, stored, sleep } = await setUp(kind, { snapshots: false })
    await run({
      slow: () => sleep(slowMs),
      async stale (tx) {
        tx.put('copy', String(await tx.has('key')))
        if (tx.attempt === 1) await db.put('key', 'x')
      }
    }, 1000)
    t.deepEqual(await stored('copy'), ['true'])
  })
}

/** Each job takes the next number of a counter, which some share. So each number must have gone to exactly one job. */
async function runSeed (seed: number) {
  const random = new Random(seed)
  const { cluster, sockets, sleep } = await startCluster(seed)
  const options = { leaseMs: 1200, attempts: 100, backoffMs: 20, backoffMaxMs: 50 }
  const count = 240
  let [clients, isTroubled] = [0, true]
  const connect = () => sockets.connect(`x${clients++}`, { timeoutMs: 1000, failureTimeoutMs: 400 })
  const problems: string[] = []
  const work = (owner: any, process: { setTimer (fn: () => void, ms: number): unknown }) => queue<number>(owner, 'jobs', options).work(async ({ payload }) => {
    await new Promise<void>(resolve => { process.setTimer(resolve, 100) })
    return async tx => {
      const counter = `counter/${payload % 7 === 0 ? 'hot' : payload % 40}`
      const number = Number(await tx.get(counter) ?? 0)
      tx.put(counter, String(number + 1))
      tx.put(`taken/${payload}`, `${await tx.get(`taken/${payload}`) ?? ''}${counter} ${number};`)
      const fate = isTroubled ? random.next() : 1
      if (fate < 0.01) await never
      if (fate < 0.08) await new Promise<void>(resolve => { process.setTimer(resolve, random.below(100)) })
      if (fate < 0.04) throw new Error('planned')
    }
  }, { concurrency: 6, onError (error) { if (error.code === undefined ? error.message !== 'planned' : /assert/i.test(error.name + error.code)) problems.push(error.stack) } })

  const { db } = connect()
  const jobs = queue<number>(db, 'jobs', options)
  await cluster.until(db.transaction(tx => Promise.all(times(count, i => jobs.add(i, { tx, ...i % 3 === 0 && { group: `g${i % 60}` } })))))
  const spawn = () => {
    const client = connect()
    work(client.db, client.process)
    return client
  }
  const workers = [spawn(), spawn()]
  work(cluster.machine('a').replicator, cluster.machine('a').process)
  sockets.faults = { stall: 0.004, stallsMs: [300, 1200], reset: 0.01 }
  return await cluster.until((async () => {
    for (let i = 0; i < 4; i++) {
      await sleep(200 + random.below(400))
      const [index, machine, fault] = [random.below(2), random.pick(cluster.machines), (seed + i) % 4]
      if (fault === 0) workers.splice(index, 1, spawn())[0]?.process.kill()
      else if (fault === 1) sockets.cutOff(workers[index]!, 2500)
      else machine[fault === 2 ? 'kill' : 'cutPower']()
      await sleep(random.below(300))
      cluster.start()
    }
    isTroubled = false
    sockets.heal()
    while (!await jobs.counts().then(({ waiting, running }) => waiting + running === 0, () => false)) await sleep(300)
    const taken = await db.values({ gt: 'taken/', lt: 'taken0' }).all()
    const counters = await db.iterator({ gt: 'counter/', lt: 'counter0' }).all()
    const given = counters.flatMap(([counter, next]) => times(Number(next), number => `${counter} ${number};`))
    return { problems, count, taken: taken.sort(), given: given.sort() }
  })(), 120_000)
}

test('under faults, results commit exactly once, and in one order', { timeout }, async (t) => {
  for (const seed of seedsOr(1, 2)) {
    const { problems, count, taken, given } = await runSeed(seed)
    t.deepEqual([problems, taken.length, taken], [[], count, given], `seed ${seed}`)
  }
})
