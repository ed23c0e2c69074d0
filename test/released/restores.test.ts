/** Restores in a cluster with nodes and clients of 2.0.0. */
import test from 'tape'
import { makeBackup, KEYS } from '../sim/harness/backup.ts'
import { folderOf } from '../sim/harness/share.ts'
import { startCluster } from '../support/mixed-cluster.ts'
import { currentPackage as current, releasedPackage } from '../support/packages.ts'
import { errorCode } from '../support/toolkit.ts'

const timeout = 120_000

function onProgress ({ files, of }: { files: number, of: number }): void {
  if (files === of - 1) throw new Error('cut')
}

test('a node of either version refuses the unfinished restore of the other, and finishes it', { timeout }, async t => {
  const [old, folder] = [await releasedPackage('2.0.0'), folderOf(await makeBackup(4))]
  for (const [first, second] of [[old, current], [current, old]] as const) {
    const { a, b } = await startCluster(t, [first, second, old])
    t.equal(await first.restore({ folder, into: a, onProgress }).catch(({ message }) => message), 'cut')
    await b.sync()
    for (const call of [() => b.db.get(KEYS[0]!), () => b.db.put(KEYS[0]!, 'new')]) t.equal(await errorCode(call), 'LEVEL_INCOMPLETE')
    await second.restore({ folder, into: b })
    t.deepEqual([await a.db.keys().all(), await b.db.keys().all()], [KEYS, KEYS])
  }
})

test('what a client of 2.0.0 has begun to restore is refused, and a node finishes it', { timeout }, async t => {
  const [old, folder] = [await releasedPackage('2.0.0'), folderOf(await makeBackup(4))]
  const { b, client, network } = await startCluster(t, [old, current, current])
  network.reachable = ['a']
  t.equal(await old.restore({ folder, into: client(old), onProgress }).catch(({ message }) => message), 'cut')
  t.equal(await errorCode(b.db.keys().all()), 'LEVEL_INCOMPLETE')
  await current.restore({ folder, into: b })
  t.deepEqual(await b.db.keys().all(), KEYS)
})
