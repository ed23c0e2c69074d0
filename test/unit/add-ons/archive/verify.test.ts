import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive, restore, verify } from '../../../../lib/add-ons/archive/index.ts'
import { readName } from '../../../../lib/add-ons/archive/names.ts'
import { seal, unseal } from '../../../../lib/add-ons/folders/seal.ts'
import { rejection, verdict } from '../../replicator/trio.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone, restored, round } from './one-node.ts'
import type { Texts } from './one-node.ts'

const timeout = 60_000
const key = '1'.repeat(64)

/** A snapshot, and a log for each key. */
async function fill (db: Texts, replicator: Parameters<typeof archive>[0], folder: MemoryFolder, keys: readonly string[], options = {}): Promise<void> {
  const backup = archive(replicator, folder, options)
  await backup.flush()
  for (const key of keys) {
    await db.put(key, '1')
    await backup.flush()
  }
  await backup.close()
}

test('the file that spans a restart is missing', { timeout }, async (t) => {
  const db: Texts = new MemoryLevel()
  const folder = new MemoryFolder()
  for (const keys of [['a', 'b'], ['c', 'd', 'e']]) {
    const replicator = Replicator(db)
    await fill(db, replicator, folder, keys)
    await replicator.release()
  }
  const seam = folder.names('log').find(name => readName(name)?.after.line !== readName(name)?.end.line)
  t.ok(folder.files.delete(seam as string))
  const { whole, branches: [before, after] } = await verify(folder)
  t.deepEqual([whole, after?.moments], [false, []])
  t.equal(await verdict(restored(folder)), 'LEVEL_ARCHIVE_GAP -')
  t.equal(await restored(folder, { to: before?.newest as number }), 'a=1 b=1')
})

test('another history in the folder has lost its only snapshot', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  for (const { db, replicator } of [alone(t), alone(t)]) await fill(db, replicator, folder, ['a'])
  t.deepEqual(await verify(folder).then(({ shared, forked, problems }) => [shared, forked, problems.length]), [true, true, 1])
  folder.files.delete(folder.names('state')[0] as string)
  const { whole, problems } = await verify(folder)
  t.notOk(whole)
  t.match(problems.join(), /has no complete snapshot/)
})

test('files are read in parallel; those in cold storage are reported, and a folder that is away rejects', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await fill(db, replicator, folder, Array.from({ length: 60 }, (_, i) => `k${i}`))
  const read = folder.read.bind(folder)
  const cold = new Set(folder.names('log').slice(0, 40))
  const reads = { now: 0, most: 0, left: Infinity }
  folder.read = async name => {
    reads.most = Math.max(reads.most, ++reads.now)
    await new Promise(setImmediate)
    reads.now--
    if (--reads.left < 0) throw new Error('the network is down')
    if (cold.has(name)) throw new Error('InvalidObjectState')
    return await read(name)
  }
  const { whole, damaged, unavailable } = await verify(folder, { concurrency: 8 })
  t.deepEqual([whole, damaged, reads.most], [false, [], 8])
  t.deepEqual(new Set(unavailable.map(({ file }) => file)), cold)
  t.match(String(await rejection(restored(folder))), /InvalidObjectState/)
  for (const left of [0, 5]) {
    reads.left = left
    t.match(String(await rejection(verify(folder))), /the network is down/)
  }
  t.ok(await rejection(verify(folder, { concurrency: 0 })) instanceof RangeError)
})

test('a folder that got its key later is restored only with allowUnencrypted', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await fill(db, replicator, folder, ['a'])
  const plain = [...folder.files.keys()].sort()
  await fill(db, replicator, folder, ['b'], { key })
  const found = await verify(folder, { key })
  t.deepEqual([found.whole, found.damaged, found.unencrypted.sort()], [false, [], plain])
  t.ok((await verify(folder, { key, allowUnencrypted: true })).whole)

  t.deepEqual((await restore({ folder, key, into: new MemoryLevel(), allowUnencrypted: true })).unencrypted?.sort(), plain)
  t.equal(await verdict(restore({ folder, key, into: new MemoryLevel() })), 'LEVEL_ARCHIVE_DAMAGED -')
})

test('an unencrypted file after encrypted ones is not used', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await fill(db, replicator, folder, ['a'], { key })
  const [name = ''] = folder.names('log')
  folder.files.set(name, await seal(name, await unseal(name, await folder.read(name), Buffer.from(key, 'hex')), null))
  t.match(String(await rejection(restored(folder, { key }))), /not encrypted.*'allowUnencrypted'/)
  t.deepEqual((await restore({ folder, key, into: new MemoryLevel(), allowUnencrypted: true })).unencrypted, [name])
})

test('the file of a checkpoint is missing', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await fill(db, replicator, folder, ['a'])
  await round(replicator, folder, async () => {
    const other = archive(replicator, new MemoryFolder())
    await other.checkpoint('deploy')
    await other.close()
  })
  folder.files.delete(folder.names('mark')[0] as string)
  t.match((await verify(folder)).problems.join(), /checkpoint "deploy" .* is missing/)
})
