/**
 * Each holder of a lock, lease or turn is frozen before each of its writes, until its successor has finished and the
 * application has gone on. The late write must change nothing. `spec/late-writes.md` lists the holders.
 */
import test from 'tape'
import { MemoryLevel } from 'memory-level'
import { archive, restore, restoreIfEmpty, verify } from '../../lib/add-ons/archive/index.ts'
import { exchange } from '../../lib/add-ons/exchange/index.ts'
import { runActive } from '../../lib/add-ons/lock/index.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { kernelParts } from '../../lib/replicator/kernel/kernel-parts.ts'
import { requireKernel } from '../../lib/replicator/kernel/kernel.ts'
import type { SimMachine } from '../../lib/tools/sim/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { simulatedClients } from '../unit/add-ons/handle/support.ts'
import { backupOn, KEYS, makeBackup, RECORD } from './harness/backup.ts'
import { Freezer } from './harness/freezer.ts'
import { folderOf } from './harness/share.ts'

const timeout = 300_000
const ignore = (): void => {}
const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }
const quiet = { onError: ignore }

async function setUp (number: number) {
  const scene = await simulatedClients({ seed: number, replicator: { minConsensus: 1, logger } })
  const freezer = new Freezer(scene.cluster, scene.a)
  /** Starts the holder's work, and resolves with whether it was frozen before it ended. */
  async function freeze (work: () => Promise<unknown>): Promise<boolean> {
    let hasEnded = false
    freezer.freezeBeforeWrite(number)
    work().then(() => { hasEnded = true }, ignore)
    if (!await scene.cluster.run(() => hasEnded || freezer.isFrozen)) throw new Error('The holder has failed, or hangs')
    // The others exclude it meanwhile.
    if (freezer.isFrozen) await scene.pass(5000)
    return freezer.isFrozen
  }
  const sleep = ({ process }: SimMachine, ms: number) => new Promise<void>(resolve => { process.setTimer(resolve, ms) })
  return { ...scene, freezer, freeze, sleep }
}

/** `run` resolves with what it has found and what it expects, or with null if the holder has made fewer writes. */
function beforeEachWrite (
  name: string, writesMin: number, run: (scene: Awaited<ReturnType<typeof setUp>>) => Promise<[unknown, unknown] | null>
): void {
  test(name, { timeout }, async t => {
    for (let number = 1; ; number++) {
      const result = await run(await setUp(number))
      if (result === null) return t.ok(number > writesMin, `${number - 1} writes`)
      t.deepEqual(result[0], result[1], `write ${number}`)
    }
  })
}

const backup = makeBackup(6)

for (const isRepeated of [false, true]) {
  beforeEachWrite(isRepeated ? 'a restore that starts over' : 'a restore', isRepeated ? 13 : 10, async scene => {
    const { a, b, until, freeze, freezer } = scene
    const files = await backup
    const optionsOn = ({ process, replicator }: SimMachine) => ({ folder: backupOn(process, files), into: replicator })
    if (isRepeated) {
      // With another `ttl`, the next restore first clears what this one has written.
      const onProgress = ({ files, of }: { files: number, of: number }) => { if (files === of) throw new Error('cut') }
      await until(restore({ ...optionsOn(a), ttl: false, onProgress }).catch(ignore))
    }
    if (!await freeze(() => restoreIfEmpty(optionsOn(a)))) return null
    await until(restoreIfEmpty(optionsOn(b)))
    const restored = await until(b.db.keys().all())
    const [deleted, ...changed] = KEYS as [string, ...string[]]
    await until(b.db.batch([{ type: 'del', key: deleted }, ...changed.map(key => ({ type: 'put', key, value: 'new' } as const))]))
    await until(requireKernel(b.replicator).hidden.write([{ type: 'put', key: RECORD, value: Buffer.from('new') }]))
    await freezer.thaw()
    const entries = await until(b.db.iterator().all().catch(({ code }) => code))
    const record = await until(kernelParts.get(b.db)!.runner.interception.store.get(RECORD))
    return [[restored, entries, Buffer.from(record ?? []).toString()], [KEYS, changed.map(key => [key, 'new']), 'new']]
  })
}

beforeEachWrite('the writer of an archive', 5, async ({ a, b, until, freeze, freezer }) => {
  const folder = folderOf(new Map())
  const first = archive(a.replicator, freezer.folder(folder), quiet)
  const isFrozen = await freeze(async () => {
    await first.flush()
    for (const key of 'xy') await a.db.put(`${key} of a`, 'old').then(() => first.flush())
  })
  if (!isFrozen) return null
  const second = archive(b.replicator, folder, quiet)
  await until(b.db.batch([...'xy'].map(key => ({ type: 'put', key, value: 'new' }))).then(() => second.flush()))
  await freezer.thaw()
  await until(b.db.put('z', 'new').then(() => second.flush()))
  await until(Promise.all([first.close(), second.close()]))
  const into = new MemoryLevel()
  await restore({ folder, into })
  const { problems, forked } = await verify(folder)
  return [[problems, forked, await into.iterator().all()], [[], false, await until(b.db.iterator().all())]]
})

beforeEachWrite('the steps and uploads of an exchange', 4, async ({ a, b, until, freeze, freezer }) => {
  const folder = folderOf(new Map())
  const other = new SimCluster({ seed: 1, names: ['x'], replicator: { logger } }).start()
  const x = other.machine('x')
  const open = ({ replicator }: SimMachine, site: string, through = folder) =>
    exchange(replicator, { db: replicator.db, site, folder: through, ...quiet })
  const remote = open(x, 'remote')
  await other.until(x.db.batch(['from x', 'deleted'].map(key => ({ type: 'put', key, value: 'old' }))).then(() => remote.flush()))
  await until(a.db.put('from a', 'old'))
  const first = open(a, 'home', freezer.folder(folder))
  if (!await freeze(() => first.flush().then(() => a.db.put('own', '')).then(() => first.flush()))) return null
  const second = open(b, 'home')
  await until(second.flush())
  await until(b.db.batch([{ type: 'del', key: 'deleted' }, ...['from a', 'from x'].map(key => ({ type: 'put', key, value: 'new' } as const))]))
  await until(second.flush())
  await freezer.thaw()
  await until(first.flush().then(() => second.flush()))
  await other.until(remote.flush())
  const keys = ['from a', 'from x', 'deleted']
  const found = [await until(b.db.getMany(keys)), await other.until(x.db.getMany(keys))]
  return [found, [['new', 'new', undefined], ['new', 'new', undefined]]]
})

beforeEachWrite('the builder of an index', 3, async ({ a, b, until, freeze, freezer }) => {
  const rows = Array.from({ length: 300 }, (_, id) => ({ id, rank: id }))
  const plain: any = table(b.replicator, 'rows', { key: ['id'] } as any)
  await until(plain.ready().then(() => plain.putMany(rows)))
  const open = ({ replicator }: SimMachine): any => table(replicator, 'rows', { key: ['id'], indexes: { byRank: ['rank'] } } as any)
  if (!await freeze(() => open(a).ready())) return null
  const second = open(b)
  await until(second.ready())
  await until(second.putMany(rows.map(({ id }) => ({ id, rank: -1 - id }))))
  const before = await until(b.db.iterator().all())
  await freezer.thaw()
  const found: any = await until(second.find('byRank', { limit: 1000 }))
  const isSame = JSON.stringify(await until(b.db.iterator().all())) === JSON.stringify(before)
  return [[isSame, found.rows.map(({ id }: any) => id).join()], [true, rows.map(({ id }) => id).reverse().join()]]
})

/** A handler whose result counts how often it has committed. */
function counting (nameOf: (job: any) => string, wait: () => Promise<void>) {
  return async (job: any) => {
    await wait()
    const key = `count ${nameOf(job)}`
    return async (tx: any) => { await tx.put(key, String(Number(await tx.get(key) ?? 0) + 1)) }
  }
}
const COUNTS = { gte: 'count ', lt: 'count!' }

beforeEachWrite('the worker of a queue', 4, async ({ a, b, until, pass, freeze, freezer, sleep }) => {
  const open = ({ replicator }: SimMachine) => queue(replicator, 'jobs', { leaseMs: 2000, attempts: 10, backoffMs: 1 })
  const work = (machine: SimMachine) => open(machine).work(counting(({ id }) => id, () => sleep(machine, 700)), quiet)
  for (const id of 'xy') await until(open(b).add(1, { id }))
  if (!await freeze(() => { work(a); return sleep(a, 1800) })) return null
  work(b)
  await pass(8000)
  const before = await until(b.db.values(COUNTS).all())
  await freezer.thaw()
  return [[before, await until(b.db.values(COUNTS).all()), await until(open(b).list('waiting'))], [['1', '1'], ['1', '1'], []]]
})

beforeEachWrite('the worker that adds the ticks of a schedule', 4, async ({ a, b, until, pass, freeze, freezer, sleep }) => {
  const open = ({ replicator }: SimMachine) => queue(replicator, 'jobs', { leaseMs: 2000, attempts: 10, backoffMs: 1 })
  const work = (machine: SimMachine) => open(machine).work(counting(({ tick }) => tick, () => sleep(machine, 1)), quiet)
  await until(open(b).schedule('often', '*/2 * * * * *', 0))
  if (!await freeze(() => { work(a); return sleep(a, 4500) })) return null
  work(b)
  await pass(6000)
  await freezer.thaw()
  await until(open(b).unschedule('often'))
  await pass(6000)
  const counts = await until(b.db.iterator(COUNTS).all()) as Array<[string, string]>
  const first = Number(counts[0]![0].split(' ')[1])
  return [counts, Array.from({ length: Math.max(6, counts.length) }, (_, i) => [`count ${first + 2000 * i}`, '1'])]
})

beforeEachWrite('the holder of runActive(), as under run', 6, async ({ a, b, until, freeze, freezer }) => {
  const isFrozen = await freeze(() => runActive(a.replicator, 'library', async (_, term) => {
    // It stops at the end of its first term.
    if (freezer.isFrozen) return
    const db = term.open()
    await db.put('x', 'old')
    await db.batch([{ type: 'put', key: 'y', value: 'old' }, { type: 'del', key: 'z' }])
    await db.put('w', 'old')
    await db.clear()
  }))
  if (!isFrozen) return null
  const [begun, thawed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  let terms = 0
  const second = runActive(b.replicator, 'library', async (_, term) => {
    terms++
    const db = term.open()
    await db.batch([...'wxyz'].map(key => ({ type: 'put', key, value: 'new' })))
    begun.resolve()
    await thawed.promise
    await db.put('last', 'new')
    return await db.values().all()
  })
  await until(begun.promise)
  await freezer.thaw()
  thawed.resolve()
  return [[await until(second), terms], [Array(5).fill('new'), 1]]
})

beforeEachWrite("the node that renews a client's ephemeral key", 4, async ({ a, b, connect, until, pass, freeze, freezer, sleep }) => {
  const { db, process } = connect('owner', { peers: [{ host: 'a', port: 1 }], leaseMs: 3000, logger })
  await until(db.put('key', 'old', { ephemeral: true }))
  if (!await freeze(() => sleep(a, 3000))) return null
  process.suspend()
  await until(b.db.put('key', 'new'))
  process.resume()
  await freezer.thaw()
  await pass(5000)
  return [await until(b.db.get('key')), 'new']
})
