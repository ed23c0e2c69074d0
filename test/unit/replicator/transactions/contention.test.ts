import { AsyncLocalStorage } from 'node:async_hooks'
import test from 'tape'
import { sleep } from '../../../../lib/base/wait.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import type { SimMachine } from '../../../../lib/tools/sim/index.ts'
import { Random } from '../../../support/check/random.ts'
import { hasDefaultSeeds, seedsOr } from '../../../support/seeds.ts'
import { scaled } from '../../../support/tier.ts'
import { allReady, createTrio, verdict } from '../trio.ts'

const timeout = 120_000
/** As spec/corner-cases.md#contention promises for a single key, where no plain write interferes. */
const RUNS_MAX = 5

async function started (seed: number, options = {}): Promise<[SimCluster, SimMachine, SimMachine, SimMachine]> {
  const cluster = new SimCluster({ seed, replicator: { minConsensus: 1, ...options } })
  cluster.start()
  await cluster.run(() => cluster.ready, 30_000)
  return [cluster, ...cluster.machines as [SimMachine, SimMachine, SimMachine]]
}

/** Adds one to each key, and takes `ms` for it. Resolves with the number of its runs. */
function count (machine: SimMachine, keys: string[], ms = 0, options = {}): Promise<number> {
  return machine.replicator.transaction(async tx => {
    const values = await tx.getMany(keys)
    if (ms > 0) await sleep(machine.process, ms)
    keys.forEach((key, i) => { void tx.put(key, String(Number(values[i] ?? 0) + 1)) })
    return tx.attempt
  }, options)
}

test('whatever contends, each transaction commits once, after a few runs', { timeout }, async (t) => {
  for (const seed of seedsOr(1, scaled(8))) {
    const random = new Random(seed)
    const [cluster, ...machines] = await started(seed, { writeTimeoutMs: 60_000 })
    const keys = Array.from({ length: random.pick([1, 1, 3, 20]) }, (_, i) => `k${i}`)
    const durations = random.pick([[0], [25], [0, 0, 0, 5, 25], [0, 0, 0, 0, 0, 0, 0, 0, 0, 300]])
    const [width, keyed] = [random.pick([1, 1, 2]), random.pick([0, 0.3, 1])]
    const expected = new Map(keys.map(key => [key, 0]))
    const runs = (await cluster.until(Promise.all(Array.from({ length: random.pick([6, 60]) }, async (_, caller) => {
      const machine = random.pick(machines)
      const own: number[] = []
      for (let i = 0; i < 3; i++) {
        const mine = random.sample(keys, width)
        for (const key of mine) expected.set(key, expected.get(key)! + 1)
        const options = random.next() < keyed ? random.pick([{ idempotencyKey: `${caller}/${i}` }, { timeoutMs: 30_000 + 1000 * caller }]) : {}
        own.push(await count(machine, mine, random.pick(durations), options))
      }
      return own
    })), 120_000)).flat()
    const found = await cluster.until(machines[0].db.getMany(keys))
    const story = `seed ${seed}: ${runs.length} calls on ${keys.length} keys, ${width} each, of ${durations.join()} ms`
    t.deepEqual(found.map(value => Number(value ?? 0)), [...expected.values()], story)
    // With several keys, a few calls may need more runs. With the default seeds, none does.
    const allowed = Math.min(width, keys.length) > 1 && !hasDefaultSeeds ? Math.ceil(runs.length / 10) : 0
    const { length } = runs.filter(count => count > RUNS_MAX)
    t.ok(length <= allowed, `seed ${seed}: ${length} calls had more than ${RUNS_MAX} runs, and at most ${Math.max(...runs)}`)
  }
})

test('200 callers whose function takes 25 ms run twice each, or little more', { timeout }, async (t) => {
  const [cluster, ...machines] = await started(1)
  const runs = await cluster.until(Promise.all(Array.from({ length: 200 }, (_, i) => count(machines[i % 3]!, ['n'], 25))))
  t.ok(runs.reduce((a, b) => a + b) < 450, `${runs.reduce((a, b) => a + b)} runs`)
  t.equal(machines[0].replicator.stats().rejectedWrites.LEVEL_CONFLICT, undefined)
})

test('a long transaction commits beside short ones, which wait for it', { timeout }, async (t) => {
  for (const ms of [1500, 6000]) {
    const [cluster, ...machines] = await started(2)
    const [a] = machines
    const state = { isOver: false, short: 0 }
    const payers = Promise.all(machines.map(async machine => {
      for (; !state.isOver; await sleep(machine.process, 50)) await count(machine, [`accounts/${state.short++ % 10}`])
    }))
    const runs = await cluster.until(a.replicator.transaction(async tx => {
      const accounts = await tx.iterator({ gte: 'accounts/', lt: 'accounts0' }).all()
      await sleep(a.process, ms)
      void tx.put('sum', String(accounts.length))
      return tx.attempt
    }, { timeoutMs: 20_000 }))
    state.isOver = true
    await cluster.until(payers)
    t.ok(runs <= 3, `${runs} runs of ${ms} ms, beside ${state.short} short ones`)
  }
})

test('a function that hangs, awaits another transaction or dies holds up the others for a moment only', { timeout }, async (t) => {
  const ways: Record<string, (machine: SimMachine) => Promise<unknown>> = {
    hangs: () => new Promise(() => {}),
    nests: machine => count(machine, ['n']),
    dies: machine => { machine.kill(); return new Promise(() => {}) }
  }
  for (const [name, misbehave] of Object.entries(ways)) {
    const [cluster, ...machines] = await started(3, { failureTimeoutMs: 500 })
    const [a, b, c] = machines.sort((x, y) => Number(x.replicator.stats().isCoordinator) - Number(y.replicator.stats().isCoordinator))
    const state = { isOver: false, longestMs: 0, misbehaved: 0 }
    const others = Promise.all((name === 'dies' ? [b, c] : [a, b, c]).map(async machine => {
      while (!state.isOver) {
        const began = cluster.world.now
        await count(machine, ['n'])
        state.longestMs = Math.max(state.longestMs, cluster.world.now - began)
      }
    }))
    void verdict(a.replicator.transaction(async tx => {
      const n = await tx.get('n')
      await sleep(a.process, 30)
      if (tx.attempt > 1) {
        state.misbehaved++
        await misbehave(a)
      }
      void tx.put('n', n ?? '0')
    }, { timeoutMs: 2000 }))
    await cluster.run(() => false, 2500)
    state.isOver = true
    await cluster.until(others)
    t.ok(state.misbehaved > 0 && state.longestMs < (name === 'dies' ? 1500 : 400), `${name}: ${Math.round(state.longestMs)} ms`)
  }
})

test('transactions with keys or timeouts of their own share round trips, and have their own outcomes', { timeout }, async (t) => {
  const took: number[] = []
  for (const optionsOf of [() => ({}), (i: number) => ({ idempotencyKey: `key ${i}` }), (i: number) => ({ timeoutMs: 5000 * 1.01 ** (i * 7 % 300) })]) {
    const [cluster, a, b] = await started(4)
    const began = cluster.world.now
    await cluster.until(Promise.all(Array.from({ length: 300 }, (_, i) => count(a, ['n'], 0, optionsOf(i)))))
    took.push(Math.round(cluster.world.now - began))
    const again = await cluster.until(Promise.all([1, 299].map(i => count(b, ['n'], 0, optionsOf(i)))))
    const isKeyed = 'idempotencyKey' in optionsOf(0)
    t.deepEqual([await cluster.until(b.db.get('n')), again.includes(undefined as never)], isKeyed ? ['300', true] : ['302', false])
  }
  t.ok(Math.max(...took) < 2 * took[0]!, `${took.join(', ')} ms of virtual time`)
})

test('one with little time does not cut short those in its group', { timeout }, async (t) => {
  const [cluster, a, b, c] = await started(5, { minConsensus: 2 })
  const calls = [10_000, 10_000, Infinity, 400, 10_000].map((timeoutMs, i) => verdict(a.replicator.transaction(async tx => {
    void tx.put('n', String(Number(await tx.get('n') ?? 0) + 1))
    if (i === 4 && tx.attempt === 2) for (const other of [b, c]) other.pause()
  }, { timeoutMs })))
  await cluster.run(() => false, 1000)
  for (const other of [b, c]) other.resume()
  t.deepEqual(await cluster.until(Promise.all(calls)), ['resolved', 'resolved', 'resolved', 'LEVEL_TIMEOUT unknown', 'resolved'])
})

test('a key that plain writes keep changing does not hold up transactions that do not read it', { timeout }, async (t) => {
  const [cluster, a, b] = await started(6)
  const state = { isOver: false }
  const flood = (async () => { while (!state.isOver) await b.db.put('flooded', '1') })()
  const doomed = verdict(count(a, ['n', 'flooded'], 20, { timeoutMs: 3000 }))
  const began = cluster.world.now
  await cluster.until(Promise.all(Array.from({ length: 10 }, () => count(a, ['n'], 20))))
  t.ok(cluster.world.now - began < 2500, `${Math.round(cluster.world.now - began)} ms`)
  t.equal(await cluster.until(doomed), 'LEVEL_CONFLICT aborted')
  state.isOver = true
  await cluster.until(flood)
})

test('one that awaits another on contended keys commits between the turns of others', { timeout }, async (t) => {
  const [cluster, a] = await started(10)
  const state = { isOver: false }
  const others = Promise.all([1, 2, 3].map(async () => {
    for (; !state.isOver; await sleep(a.process, 20)) await count(a, ['n', 'sequence'])
  }))
  const outer = await cluster.until(verdict(a.replicator.transaction(async tx => {
    await count(a, ['sequence'])
    void tx.put('n', String(Number(await tx.get('n') ?? 0) + 1))
  })))
  state.isOver = true
  await cluster.until(others)
  t.equal(outer, 'resolved')
})

test('a conflict does not make those queue that only read the same range', { timeout }, async (t) => {
  const [cluster, a] = await started(7)
  const update = (key: string): Promise<number> => a.replicator.transaction(async tx => {
    await tx.iterator({ gte: 'settings/', lt: 'settings0' }).all()
    const value = await tx.get(key)
    await sleep(a.process, 25)
    void tx.put(key, `${value}!`)
    return tx.attempt
  })
  const colliding = Promise.all(Array.from({ length: 10 }, () => update('shared')))
  const runs = await cluster.until(Promise.all(Array.from({ length: 10 }, async (_, i) => [await update(`own ${i}`), await update(`own ${i}`), await update(`own ${i}`)])))
  t.deepEqual([new Set(runs.flat()), Math.max(...await cluster.until(colliding))], [new Set([1]), 2])
})

test('one that is aborted while the others of its group run is not written', { timeout }, async (t) => {
  const [cluster, a] = await started(8)
  const controller = new AbortController()
  const verdicts = await cluster.until(Promise.all([0, 1, 2, 3].map(i => verdict(a.replicator.transaction(async tx => {
    void tx.put('list', `${await tx.get('list') ?? ''}${i}`)
    if (i === 3 && (await tx.get('list')).includes('2')) controller.abort()
  }, i === 2 ? { signal: controller.signal } : {})))))
  t.deepEqual([verdicts[2], [...await cluster.until(a.db.get('list')) ?? ''].sort()], ['LEVEL_ABORTED aborted', ['0', '1', '3']])
})

test('without snapshots, one that throws does not use up its idempotency key', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 9, names: ['a'], disk: { snapshots: false } })
  cluster.start()
  const [{ db, replicator }] = cluster.machines as [SimMachine]
  const options = { idempotencyKey: 'order 1' }
  await cluster.until(verdict(replicator.transaction(async tx => { await tx.get('a'); throw new Error('not yet') }, options)))
  await cluster.until(replicator.transaction(tx => { void tx.put('a', '1') }, options))
  t.equal(await cluster.until(db.get('a')), '1')
})

test('each run, and the hooks and events of its writes, are in the async context of its caller', { timeout }, async (t) => {
  const trio = createTrio(t)
  await allReady(trio)
  const customer = new AsyncLocalStorage<string>()
  const wrong: string[] = []
  for (const { db } of trio) {
    const check = ({ key, value }: any): void => { if (key.startsWith('invoices/') && value !== customer.getStore()) wrong.push(key) }
    db.hooks.prewrite.add(check)
    db.on('write', operations => { operations.forEach(check) })
  }
  const runs = await Promise.all(Array.from({ length: 60 }, (_, i) => customer.run(`customer ${i}`, () => trio[i % 3]!.replicator.transaction(async tx => {
    if (customer.getStore() !== `customer ${i}`) wrong.push(`run ${tx.attempt} of ${i}`)
    const number = Number(await tx.get('last') ?? 0) + 1
    void tx.put('last', String(number))
    void tx.put(`invoices/${number}`, `customer ${i}`)
    return tx.attempt
  }))))
  t.deepEqual([wrong, await trio[0].db.get('last'), Math.max(...runs) > 1], [[], '60', true])
})
