/** Compares the writes of an observer that lags behind another writer with those of a member. */
import { EventEmitter } from 'node:events'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { queue } from '../../../lib/add-ons/queue/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { seedsOr } from '../../support/seeds.ts'
import { methodsOf } from './methods.ts'
import type { Case } from './observer-cases.ts'
import { cases, withoutCase } from './observer-cases.ts'
import { Place, Site } from './transaction-site.ts'
import { codeOf } from './transaction-steps.ts'

const timeout = 600_000

/** The call stands alone, or is in a transaction, or in the results of a job. */
type Way = 'alone' | 'transaction' | 'results'
const ways: Record<Case['tx'], Way[]> =
  { never: ['alone'], optional: ['alone', 'transaction', 'results'], always: ['transaction', 'results'] }

async function addObserver (site: Site): Promise<Place> {
  const machine = site.cluster.addMachine('o', ['a'], { role: 'observer' })
  machine.start()
  await site.within('the copy', machine.replicator.ready())
  return new Place(machine.db, machine.replicator)
}

/** Runs `before` as the handler of a job, and `fn` as its results. Settles like the last run of `fn`. */
async function inResults (place: Place, before: () => Promise<void>, fn: (tx: unknown) => Promise<unknown>): Promise<unknown> {
  const jobs = queue(place.owner, 'carrier', { attempts: 1 })
  const errors: unknown[] = []
  let result: unknown
  // A worker shares the commits of results from its second job on.
  for (const isSecond of [false, true]) await jobs.add(isSecond, { group: 'g' })
  await new Promise<void>(resolve => {
    const worker = jobs.work(async ({ payload: isSecond }) => {
      if (isSecond === false) return async () => {}
      await before()
      resolve(worker.close())
      return async (tx: unknown) => { result = await fn(tx) }
    }, { concurrency: 4, onError: error => { errors.push(error) } })
  })
  if (errors.length > 0) throw errors[0]
  return result
}

/** Nothing reaches the observer from before the missed write until its call has had time to end on the stale state. */
async function run (site: Site, place: Place, { known, missed, call }: Case, way: Way): Promise<unknown> {
  const { cluster, node } = site
  await known(node)
  await place.owner.sync()
  let healed: Promise<void> | undefined
  const miss = async (): Promise<void> => {
    if (place !== node) cluster.cut('a', 'o')
    await missed(node)
    if (place === node) return
    if (place.owner.stats().applied >= node.owner.stats().committed) throw new RangeError('The observer does not lag')
    healed = site.sleep(50).then(() => { cluster.heal() })
  }
  const inTx = (tx: unknown): Promise<unknown> => call(place, { tx })
  const result = await (way === 'results'
    ? inResults(place, miss, inTx)
    : miss().then(() => way === 'alone' ? call(place, {}) : place.owner.transaction(inTx))
  ).catch((error: unknown) => {
    if (!['LEVEL_CONDITION_FAILED', 'LEVEL_NOT_A_NUMBER'].includes(codeOf(error))) throw error
    return codeOf(error)
  })
  await healed
  return { result, ...await site.stored() }
}

test('each write method has a case on a lagging observer', { timeout }, async t => {
  const site = await Site.start(1, false)
  const { db, owner, rows, jobs } = site.node
  const tx = await site.within<object>('a transaction', owner.transaction((tx: object) => tx))
  // The simulated store has methods of its own, so only those that wrapping adds are taken from it.
  const objects = { db: [new MemoryLevel(), { ...db }], replicator: [owner], tx: [tx], table: [rows], queue: [jobs] }
  for (const [name, all] of Object.entries(objects)) {
    const missing = all.flatMap(methodsOf)
      .filter(method => !(method in EventEmitter.prototype) && !cases.some(each => each.method === `${name}.${method}`))
    t.deepEqual([...new Set(missing)].sort(), [...withoutCase[name as keyof typeof objects]].sort(), name)
  }
  await site.close()
})

for (const seed of seedsOr(1, 1)) {
  test(`seed ${seed}: a write on a lagging observer does what it does on a member`, { timeout }, async t => {
    const random = new Random(seed)
    const [reference, site] = [await Site.start(seed, false), await Site.start(seed, false)]
    const observer = await addObserver(site)
    const steps = cases.flatMap(each => ways[each.tx].map(way => ({ each, way, order: random.next() })))
    for (const { each, way } of steps.sort((a, b) => a.order - b.order)) {
      const name = `${each.method}, ${way}, case ${cases.indexOf(each)}`
      const wanted = await reference.within(name, run(reference, reference.node, each, way))
      t.deepEqual(await site.within(name, run(site, observer, each, way)), wanted, name)
    }
  })
}

test('offline, an observer reads, and a write that finds nothing to do fails', { timeout }, async t => {
  const site = await Site.start(1, false)
  await site.within('a put', site.node.rows.put({ id: 1, owner: 'ann', rank: 0 }))
  const { owner, rows } = await addObserver(site)
  site.cluster.machine('a').kill()
  await site.within('ready()', rows.ready())
  t.equal(await site.within('a query', rows.count('byOwner')), 1)
  t.equal(await site.within('a transaction', owner.transaction((tx: unknown) => rows.count('byOwner', { tx }))), 1)
  t.equal(await site.within('del()', rows.del(2).catch(codeOf)), 'LEVEL_TIMEOUT')
})

test('idle workers, and writes of members and clients that find nothing to do, add nothing to the log', { timeout }, async t => {
  const site = await Site.start(1, true)
  const worker = (await addObserver(site)).jobs.work(() => {})
  await site.within('a pause', site.sleep(1000))
  const { committed } = site.node.owner.stats()
  for (const { db, rows, jobs } of [site.node, site.place]) {
    const calls = [rows.del(1), jobs.cancel('job0'), db.del('k0', { ifValue: 'text' }).catch(codeOf)]
    t.deepEqual(await site.within('the calls', Promise.all(calls)), [false, false, 'LEVEL_CONDITION_FAILED'])
  }
  await site.within('a pause', site.sleep(30_000))
  t.equal(site.node.owner.stats().committed, committed)
  await site.within('close()', worker.close())
})

test('a condition fails on an observer, however often its key is written', { timeout }, async t => {
  const site = await Site.start(1, false)
  await site.within('a put', site.node.db.put('k0', 'taken'))
  const { db } = await addObserver(site)
  site.cluster.slow('a', 'o', 100)
  const stop = new AbortController()
  const writing = (async () => {
    while (!stop.signal.aborted) await Promise.all([site.node.db.put('k0', 'taken'), site.sleep(20)])
  })()
  t.equal(await site.within('the call', db.put('k0', 'mine', { ifAbsent: true }).catch(codeOf)), 'LEVEL_CONDITION_FAILED')
  stop.abort()
  await site.within('the writer', writing)
})
