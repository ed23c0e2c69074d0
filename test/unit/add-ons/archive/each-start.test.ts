/** A container without a volume restores at each start, and goes on in the same folder. */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'tape'
import type { Test } from 'tape'
import { Archive } from '../../../../lib/add-ons/archive/archive.ts'
import { archive, branches, restoreIfEmpty, verify } from '../../../../lib/add-ons/archive/index.ts'
import { forgetOrigin } from '../../../../lib/add-ons/archive/origin.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { rejection, verdict } from '../../replicator/trio.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone, contents, restored, round } from './one-node.ts'
import { DAY, HOUR } from './random-archive.ts'

const timeout = 60_000

async function start (t: Test, folder: MemoryFolder, options = {}): Promise<ReturnType<typeof alone>> {
  const node = alone(t)
  await restoreIfEmpty({ folder, into: node.replicator, ...options })
  return node
}

test('many starts, some with wrong clocks, leave a whole archive that keepMs keeps small', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  const times: number[] = []
  let most = 0
  for (let i = 0; i < 30; i++) {
    const cluster = new SimCluster({ seed: i + 1, names: ['a'] })
    const node = cluster.machine('a')
    node.jumpClock(i * 8 * HOUR + (i === 5 ? 40_000 * DAY : i === 12 ? -400 * DAY : 0))
    await cluster.start().run(() => cluster.ready)
    const { db, replicator, process } = node
    const found = await cluster.until(restoreIfEmpty({ folder, into: replicator }))
    if ((found === null) !== (i === 0) || (await cluster.until(db.keys().all())).length !== i) t.fail(`start ${i}`)
    const backup = new Archive(replicator, folder, { keepMs: DAY })
    await cluster.until(backup.flush())
    await cluster.until(db.put(`start ${i}`, '1'))
    await cluster.until(backup.flush())
    times.push(process.wall())
    await cluster.until(backup.close())
    node.kill()
    const { problems, forked } = await verify(folder)
    if (problems.length > 0 || forked) t.fail(`start ${i}: ${problems.join()}, forked: ${forked}`)
    most = Math.max(most, folder.names('state').length)
  }
  t.equal((await restored(folder)).match(/=1/g)?.length, 30)
  t.ok(most <= 12 && folder.names('state').length <= 10, `at most ${most} snapshots, now ${folder.names('state').length}`)
  t.equal((await restored(folder, { to: new Date((times[27] as number) + HOUR) })).match(/=1/g)?.length, 28, 'a time between two starts')
})

test('a start that dies before its snapshot is stored leaves no trace', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  for (const key of ['a', 'lost', 'b']) {
    const { db, replicator } = await start(t, folder)
    const before = new Set(folder.files.keys())
    await round(replicator, folder, () => db.put(key, '1'))
    if (key !== 'lost') continue
    for (const name of folder.files.keys()) if (!before.has(name) && !name.includes('.origin.')) folder.files.delete(name)
  }
  t.deepEqual([await restored(folder), (await verify(folder)).whole], ['a=1 b=1', true])
})

test('a start that ends before its snapshot goes on at the next, on the same disk', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  const first = await start(t, folder)
  await round(first.replicator, folder, () => first.db.put('a', '1'))
  const { db, replicator } = await start(t, folder)
  // As another process, which knows only the disk and the folder.
  forgetOrigin(db, folder)
  await db.close()
  await db.open()
  t.equal(await restoreIfEmpty({ folder, into: replicator }), null)
  await round(replicator, folder, () => db.put('b', '1'))
  const { whole, forked } = await verify(folder)
  t.deepEqual([whole, forked, await contents((await start(t, folder)).db)], [true, false, 'a=1 b=1'])
})

test('containers that overlap are a fork, until a start chooses', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  const old = await start(t, folder)
  await round(old.replicator, folder, () => old.db.put('a', '1'))
  const next = await start(t, folder)
  await round(next.replicator, folder, () => next.db.put('b', '1'))
  await round(old.replicator, folder, () => old.db.put('late', '1'))
  t.equal(await verdict(start(t, folder)), 'LEVEL_ARCHIVE_FORKED -')
  const chosen = await start(t, folder, { branch: next.replicator.lineage().at(-1)?.line })
  await round(chosen.replicator, folder, () => chosen.db.put('c', '1'))
  t.equal(await contents((await start(t, folder)).db), 'a=1 b=1 c=1')
  t.deepEqual((await branches(folder)).map(({ replaced }) => replaced), [true, true, false])
})

test('a database that is in use stays as it is, also if its keys were deleted', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  const { db, replicator } = alone(t)
  await round(replicator, folder, () => db.put('a', '1'))
  await db.put('a', '2')
  t.deepEqual([await restoreIfEmpty({ folder, into: replicator }), await contents(db)], [null, 'a=2'])
  await db.clear()
  t.deepEqual([await restoreIfEmpty({ folder, into: replicator }), await contents(db)], [null, ''])
})

test('trouble is never taken for a first start', { timeout }, async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  t.teardown(async () => { await rm(directory, { recursive: true }) })
  const { replicator: into } = alone(t)
  const path = join(directory, 'disk', 'shop')
  t.match(await verdict(restoreIfEmpty({ folder: path, into })), /ENOENT/)
  for (const unmounted of [join(directory, 'disk'), path]) {
    await mkdir(unmounted)
    t.match(String(await rejection(restoreIfEmpty({ folder: path, into }))), /may not be mounted.*ARCHIVE/)
  }
  await writeFile(join(path, 'ARCHIVE'), '')
  t.equal(await restoreIfEmpty({ folder: path, into }), null)

  const folder = new MemoryFolder()
  const key = '1'.repeat(64)
  const first = alone(t)
  const backup = archive(first.replicator, folder, { key })
  await backup.flush()
  await first.db.put('a', '1')
  await backup.close()
  for (const wrong of [undefined, '2'.repeat(64)]) t.equal(await verdict(restoreIfEmpty({ folder, into, ...wrong && { key: wrong } })), 'LEVEL_ARCHIVE_DAMAGED -')
  folder.files.delete(folder.names('state')[0] as string)
  t.equal(await verdict(restoreIfEmpty({ folder, into, key })), 'LEVEL_ARCHIVE_GAP -', 'its snapshot is lost')
  folder.list = async () => [...folder.files.keys()].map(name => name.replace('.qla', ' (1).qla'))
  t.equal(await verdict(restoreIfEmpty({ folder, into, key })), 'LEVEL_ARCHIVE_GAP -', 'its files were renamed')
  folder.list = async () => { throw new Error('the network is down') }
  t.match(String(await rejection(restoreIfEmpty({ folder, into, key }))), /the network is down/)
})
