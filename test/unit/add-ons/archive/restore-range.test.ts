import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive, restoreRange } from '../../../../lib/add-ons/archive/index.ts'
import type { RestoredRange } from '../../../../lib/add-ons/archive/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { secrets, servedCluster } from '../../../support/served.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { scaled } from '../../../support/tier.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { rejection, verdict } from '../../replicator/trio.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone, contents, round } from './one-node.ts'

const timeout = 60_000
const hex = { keyEncoding: 'hex', valueEncoding: 'hex' } as const
const countsOf = ({ missing, changed, same, written }: RestoredRange): number[] => [missing, changed, same, written]

test('any range comes back byte for byte, with any memory and write limit', { timeout }, async (t) => {
  for (const seed of seedsOr(1, scaled(20))) {
    const random = new Random(seed)
    const { db, replicator } = alone(t, { writeBytesMax: 2000 })
    const folder = new MemoryFolder()
    const anyKey = (): string => random.pick(['00', '41', '80', 'fe']) + random.pick(['', '00', '22', '7f', 'c3', 'ff'])
    const change = async (): Promise<void> => {
      for (let i = 0; i < 20; i++) await (random.chance(0.3) ? db.del(anyKey(), hex) : db.put(anyKey(), anyKey().repeat(random.below(200)), hex))
    }
    for (let i = 0; i < 3; i++) await round(replicator, folder, change)
    const range = { [random.pick(['gt', 'gte'])]: random.pick(['00', '0022', '41']), [random.pick(['lt', 'lte'])]: random.pick(['80', '80ff', 'feff']) }
    const old = await db.iterator({ ...range, ...hex }).all()
    await change()
    const now = new Map(await db.iterator(hex).all())
    const overwrite = random.chance(0.5)
    const missing = old.filter(([key]) => !now.has(key))
    const changed = old.filter(([key, value]) => now.has(key) && now.get(key) !== value)
    const written = overwrite ? [...missing, ...changed] : missing
    const counts = [missing.length, changed.length, old.length - missing.length - changed.length, written.length]
    const bounds = Object.fromEntries(Object.entries(range).map(([bound, key]) => [bound, Buffer.from(key, 'hex')]))
    const options = { folder, into: replicator, ...bounds, overwrite, memoryBytes: random.pick([1, 3000, 1e9]) }

    const { applied } = replicator.stats()
    t.deepEqual([countsOf(await restoreRange({ ...options, dryRun: true })), replicator.stats().applied], [counts, applied], `seed ${seed}: dry run`)
    let operations = 0
    db.on('write', (batch: unknown[]) => { operations += batch.length })
    t.deepEqual([countsOf(await restoreRange(options)), operations], [counts, written.length], 'no earlier value is written')
    t.deepEqual(new Map(await db.iterator(hex).all()), new Map([...now, ...written]))
  }
})

test('a sublevel with JSON values, TTLs and ephemeral keys', { timeout }, async (t) => {
  const outer = new MemoryLevel<string, unknown>({ valueEncoding: 'json' })
  const db = outer.sublevel<string, unknown>('shop', { valueEncoding: 'json' })
  const replicator = Replicator(db)
  t.teardown(async () => { await replicator.close() })
  const orders = db.sublevel<string, unknown>('orders', { valueEncoding: 'json' })
  const folder = new MemoryFolder()
  const backup = archive(replicator, folder)
  await backup.flush()
  await orders.put('a', { total: 1 })
  await orders.put('b', 'text', { ttlMs: 100_000 })
  await orders.put('c', 1, { ephemeral: true })
  await db.sublevel('orders2').put('a', '1')
  await backup.checkpoint('before')
  await db.clear()
  await backup.close()
  t.deepEqual(countsOf(await restoreRange({ folder, into: replicator, to: 'before', db: orders, gt: 'a' })), [1, 0, 0, 1])
  t.deepEqual(countsOf(await restoreRange({ folder, into: replicator, to: 'before', db: orders })), [1, 0, 1, 1])
  t.deepEqual(await db.iterator().all(), [['!orders!a', { total: 1 }], ['!orders!b', 'text']])
  t.ok((await replicator.timeLeft('!orders!b') ?? 0) > 50_000)
  for (const wrong of [{ db: outer.sublevel('other') }, { db: 'orders' }, { into: db }, { dryrun: true }, { dryRun: 'yes' }]) {
    t.ok(await rejection(restoreRange({ folder, into: replicator, ...wrong as object })) instanceof TypeError, Object.keys(wrong).join())
  }
})

test('what the application writes meanwhile stays, and a damaged archive writes nothing', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  for (const key of ['a', 'b', 'c']) await round(replicator, folder, () => db.put(key, 'old'))
  await db.clear()
  const transaction: typeof replicator.transaction = async fn => {
    await db.put('a', 'new')
    return await replicator.transaction(fn)
  }
  t.deepEqual(countsOf(await restoreRange({ folder, into: { db, sync: () => replicator.sync(), transaction } })), [3, 0, 0, 2])
  t.equal(await contents(db), 'a=new b=old c=old')
  await db.clear()
  folder.files.set(folder.names('log').at(-1) as string, new Uint8Array(3))
  t.equal(await verdict(restoreRange({ folder, into: replicator })), 'LEVEL_ARCHIVE_DAMAGED -')
  t.equal(await contents(db), '')
})

test('a client that is limited to a sublevel is refused before it writes', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  const folder = new MemoryFolder()
  await a.db.batch(['!app!key', '!other!key'].map(key => ({ type: 'put', key, value: 'old' })))
  const backup = archive(a.replicator, folder)
  await backup.checkpoint('before')
  await backup.close()
  await a.db.clear()
  const into = client({ secret: secrets.sublevel })
  for (const options of [{}, { overwrite: true }, { dryRun: true }, { db: into.sublevel('other') }]) {
    t.equal(await errorCode(restoreRange({ folder, to: 'before', into, ...options })), 'LEVEL_UNAUTHORIZED')
  }
  const reading = client({ secret: secrets.reading })
  t.equal((await restoreRange({ folder, to: 'before', into: reading, dryRun: true })).missing, 2)
  t.deepEqual(await a.db.keys().all(), [])
  const whole = client()
  await restoreRange({ folder, to: 'before', into: whole, db: whole.sublevel('app') })
  t.deepEqual(await a.db.keys().all(), ['!app!key'])
})
