/**
 * The real exchange and its couriers, while the machine of one site is rolled back with its memory: it gets an earlier
 * disk and the writer of that moment, and may write before it reaches another site.
 */
import test from 'tape'
import type { ExchangeOptions } from '../../lib/add-ons/exchange/index.ts'
import { exchange } from '../../lib/add-ons/exchange/index.ts'
import { leaveWriter, takeWriter } from '../../lib/add-ons/exchange/writer.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { MemoryFolder } from '../unit/add-ons/archive/memory-folder.ts'
import { seededStore } from './harness/seeded-store.ts'
import { hasDefaultSeeds, seedsOr } from '../support/seeds.ts'

const ROLLED_BACK = 'LEVEL_EXCHANGE_ROLLED_BACK'
const PORT = 2

/** Resolves with what has happened, or throws. `burst`: so many keys more are written after the rollback. */
async function run (seed: number, courier: 'streams' | 'folder', burst = 0): Promise<string> {
  const [errors, warnings]: [string[], string[]] = [[], []]
  const logger = { debug () {}, info () {}, error () {}, warn (text: string) { warnings.push(text) } }
  const cluster = new SimCluster({ seed, peers: { a: [], b: [], c: [] }, replicator: { name: undefined, logger }, disk: { ...seededStore(seed), snapshots: seed % 4 !== 0 } }).start()
  const random = cluster.world.random.fork()
  const [folder, keepMs, machine] = [new MemoryFolder(), random.pick([1, 1e9]), cluster.machine('a')]
  const open = (site: string, isOnline = true) => {
    const route: ExchangeOptions = courier === 'folder' ? { folder } : site === 'b' ? { port: PORT } : { peers: [{ host: 'b', port: PORT }] }
    const onError = (error: Error & { code?: string }) => { errors.push(`${site} ${error.code}`) }
    const { replicator } = cluster.machine(site)
    return exchange(replicator, { db: replicator.db, site, keepMs, onError, ...isOnline && route })
  }
  await cluster.run(() => cluster.ready)
  const others = [open('b'), open('c')]
  let sync = open('a')
  const flush = async () => { for (const each of [sync, ...others, sync]) await cluster.until(each.flush(), 120_000) }
  const contents = () => cluster.until(Promise.all(cluster.machines.map(({ db }) => db.iterator().all())))

  /** Each is put once and never deleted, so every site must end up with it. */
  const lasting: string[] = []
  const write = async (site: string, count = 1 + random.below(3)) => {
    const keys = Array.from({ length: count }, (_, i) => `${site} ${lasting.length + i}`)
    lasting.push(...keys)
    const key = `shared ${random.below(3)}`
    const shared = random.chance(0.5) ? { type: 'put', key, value: keys[0]! } as const : { type: 'del', key } as const
    await cluster.until(cluster.machine(site).db.batch([...keys.map(key => ({ type: 'put', key, value: key } as const)), shared]))
    await cluster.run(() => false, 1500)
  }
  const reopen = async (isOnline: boolean) => {
    await cluster.until(sync.close())
    sync = open('a', isOnline)
  }

  await flush()
  for (const site of ['a', 'c', 'a']) await write(site)
  await flush()
  await reopen(false)
  if (random.chance(0.3)) await write('a')
  await cluster.until(sync.close())
  const [image, writer] = [machine.image(), takeWriter(machine.db, 'default')!]

  leaveWriter(machine.db, 'default', structuredClone(writer))
  sync = open('a')
  for (let left = 1 + random.below(3); left > 0; left--) await write('a')
  await write('b')
  await flush()
  await cluster.until(sync.close())
  const elsewhere = takeWriter(machine.db, 'default')!.counter
  if (errors.length > 0 || warnings.some(text => text.includes(writer.id))) throw new Error(`a false report: ${errors} ${warnings}`)

  machine.kill()
  machine.restore(image)
  machine.start()
  await cluster.run(() => cluster.ready)
  const before = writer.counter
  leaveWriter(machine.db, 'default', writer)
  sync = open('a', false)
  for (let left = random.below(5); left > 0; left--) await write('a')
  if (burst > 0) await write('a', burst)
  // Listing the conflicts gives the writes their versions, and needs no link.
  await cluster.until(Array.fromAsync(sync.conflicts()))
  const here = writer.counter
  await reopen(true)

  await cluster.until(sync.flush(), 120_000)
  const [first] = await contents()
  await flush()
  const isProven = errors.length > 0
  if (isProven) {
    if (errors.join() !== `a ${ROLLED_BACK}`) throw new Error(`errors: ${errors}`)
    const keys = new Set(first!.map(([key]) => key))
    if (!lasting.every(key => keys.has(key))) throw new Error('the first flush() has resolved too early')
  } else {
    if (!writer.steps.has(elsewhere)) throw new Error('no error, although no step here has ended with that counter')
    if (!warnings.some(text => text.includes(writer.id))) throw new Error('nothing is reported')
    // What the manual advises.
    await cluster.until(sync.reset())
  }
  await write('a')
  await flush()
  const all = await contents()
  if (new Set(all.map(entries => JSON.stringify(entries))).size > 1) throw new Error('the sites differ')
  const keys = new Set(all[0]!.map(([key]) => key))
  if (isProven && !lasting.every(key => keys.has(key))) throw new Error('a write is lost')
  if (sync.stats().keys !== keys.size) throw new Error(`${sync.stats().keys} keys are counted, of ${keys.size}`)
  return !isProven ? 'warned' : here === before ? 'has not written' : here < elsewhere ? 'is behind' : 'has written past'
}

for (const courier of ['streams', 'folder'] as const) {
  test(`${courier}: a rolled-back site converges, or warns where it cannot know`, { timeout: 3_600_000 }, async t => {
    const outcomes = new Set<string>()
    for (const seed of seedsOr(1, 16)) {
      const outcome = await run(seed, courier).catch((error: Error) => error)
      if (outcome instanceof Error) return t.fail(`seed ${seed}: ${outcome.stack}`)
      t.pass(`seed ${seed}: ${outcome}`)
      outcomes.add(outcome)
    }
    if (hasDefaultSeeds) t.same([...outcomes].sort(), ['has not written', 'has written past', 'is behind', 'warned'])
  })
}

test('a recovery may take several steps', { timeout: 600_000 }, async t => {
  t.equal(await run(1, 'folder', 2100), 'has written past')
})
