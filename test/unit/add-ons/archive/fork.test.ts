import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Archive } from '../../../../lib/add-ons/archive/archive.ts'
import { branches, restore } from '../../../../lib/add-ons/archive/index.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import type { SimMachine } from '../../../../lib/tools/sim/index.ts'
import { rejection } from '../../replicator/trio.ts'
import { verdict } from '../../replicator/trio.ts'
import { MemoryFolder } from './memory-folder.ts'

const timeout = 60_000

function archiveOn ({ replicator, process }: SimMachine, folder: MemoryFolder): Archive {
  return new Archive(replicator, folder, { delayMs: 100 })
}

async function restored (folder: MemoryFolder, options: { branch?: string, to?: number | Date }): Promise<string> {
  const into = new MemoryLevel<string, string>()
  await restore({ folder, into, ...options })
  return (await into.iterator().all()).filter(([key]) => !key.startsWith('!')).map(entry => entry.join('=')).join(' ')
}

test('what the cluster has lost with recover() is offered, and nobody takes it for the present', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 3, replicator: { minConsensus: 0, consistency: 'strong' } })
  cluster.start()
  await cluster.run(() => cluster.ready, 30_000)
  const [a, b, c] = cluster.machines as [SimMachine, SimMachine, SimMachine]
  const folder = new MemoryFolder()
  const before = archiveOn(a, folder)
  await cluster.until(a.db.put('a', 'shared'))
  await cluster.until(before.flush())
  const shared = before.stats().position
  await cluster.run(() => false, 50)
  const quiet = new Date(a.process.wall())
  await cluster.run(() => false, 50)
  // The others are away, and a goes on with c, as long as both live.
  b.kill()
  await cluster.until(a.db.put('a', 'lost'))
  await cluster.until(a.db.put('b', 'lost'))
  await cluster.until(before.flush())
  a.kill()
  c.kill()
  b.start()
  await cluster.run(() => b.replicator.stats().members.length > 0, 30_000)
  await cluster.until(b.replicator.recover(['b']), 120_000)
  const silence = new Date(b.process.wall())
  await cluster.run(() => false, 50)
  await cluster.until(b.db.put('a', 'new'))
  const after = archiveOn(b, folder)
  await cluster.until(after.flush())

  const found = await branches(folder)
  t.equal(found.length, 2)
  const [old, present] = found.map(({ branch }) => branch) as [string, string]
  const error = await rejection(restored(folder, {})) as Error & { code: string }
  t.equal(error.code, 'LEVEL_ARCHIVE_FORKED')
  t.ok(error.message.includes(old) && error.message.includes(present), error.message)
  t.equal(await restored(folder, { branch: old }), 'a=lost b=lost')
  t.equal(await restored(folder, { branch: present }), 'a=new')
  t.match(String(await rejection(restored(folder, { to: silence }))), /several histories/, 'the newest write of that moment is a lost one')
  t.equal(await restored(folder, { to: found[1]?.moments.at(-1)?.to as Date }), 'a=new', 'the other had ended by then')
  for (const to of [shared, quiet]) t.equal(await restored(folder, { to }), 'a=shared', 'what both have needs no choice')

  await cluster.until(after.close())
  const again = archiveOn(b, folder)
  await cluster.until(b.db.put('b', 'new'))
  await cluster.until(again.flush())
  t.equal((await branches(folder)).length, 2)
  t.equal(await restored(folder, { branch: present }), 'a=new b=new', 'it goes on with its own history')
})

test('an archive that cannot use its folder says so, also where others could write it', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 3, names: ['a', 'b'] })
  cluster.start()
  await cluster.run(() => cluster.ready, 30_000)
  const [a] = cluster.machines as [SimMachine]
  await cluster.until(a.db.put('a', '1'))
  const folder = new MemoryFolder()
  folder.list = async () => { throw new Error('no right to list') }
  const kept = archiveOn(a, folder)
  await cluster.run(() => kept.stats().error !== null, 30_000)
  let told = 0
  for (let i = 0; i < 40; i++) {
    await cluster.run(() => false, 500)
    const { error, behindMs } = kept.stats()
    if (error === 'no right to list' && behindMs > 0) told++
  }
  t.ok(told > 30, `${told} of 40 times: not while it asks for its turn`)
  t.equal(await cluster.until(verdict(kept.close())), 'LEVEL_ARCHIVE_BEHIND -')
})

test('a cluster that was quiet is not taken for another that uses the same folder', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  const clusters = [1, 2].map(seed => new SimCluster({ seed, names: ['a'] })) as [SimCluster, SimCluster]
  const kept: Archive[] = []
  for (const cluster of clusters) {
    cluster.start()
    await cluster.run(() => cluster.ready, 30_000)
    const [a] = cluster.machines as [SimMachine]
    kept.push(archiveOn(a, folder))
    await cluster.until(a.db.put('a', `${kept.length}`))
    await cluster.until((kept.at(-1) as Archive).flush())
  }
  const [one, other] = clusters
  await one.run(() => false, 1000)
  await one.until((one.machines[0] as SimMachine).db.put('a', '2'))
  await one.until((kept[0] as Archive).flush())
  await other.run(() => false, 5000)
  const [a] = other.machines as [SimMachine]
  const between = new Date(a.process.wall())
  await other.run(() => false, 5000)
  await other.until(a.db.put('a', '3'))
  await other.until((kept[1] as Archive).flush())
  t.equal((await branches(folder)).length, 2)
  t.match(String(await rejection(restored(folder, { to: between }))), /several histories/)
})
