/** Releases without images give and take large copies by entries, and ignore the notice that offers images. */
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Package } from '../support/packages.ts'
import { currentPackage, releasedPackage } from '../support/packages.ts'
import { defer, eventually, tempDirectory } from '../support/toolkit.ts'
import type { Database, MemoryReplicator } from '../unit/replicator/trio.ts'
import { addressOf, Switchboard } from '../unit/replicator/trio.ts'

test('a node of 0.4.0 gives and takes a large copy', { timeout: 180_000 }, async t => {
  const old = await releasedPackage('0.4.0')
  for (const [name, giver, taker] of [['gives', old, currentPackage], ['takes', currentPackage, old]] as const) {
    const [root, board] = [await tempDirectory(t), new Switchboard()]
    const troubles: unknown[] = []
    const start = ({ Replicator }: Package, port: number): MemoryReplicator => {
      const [db, address] = [new ClassicLevel(join(root, String(port))) as unknown as Database, addressOf(port)]
      const peers = port === 1 ? [] : [addressOf(1)]
      const replicator = Replicator(db, { ...address, peers, transport: board.transport(port), logBytesMax: 256 * 1024 })
      replicator.on('error', error => troubles.push(error))
      board.add({ db, replicator, address })
      defer(t, () => db.close())
      return replicator
    }
    const source = start(giver, 1)
    for (let i = 0; i < 16; i++) await source.db.put(String(i), randomBytes(400_000).toString('base64'))
    await eventually(() => source.stats().logBytes < 4_000_000)
    const receiver = start(taker, 2)
    const phases = new Set<string>()
    receiver.on('sync', ({ phase }) => phases.add(phase))
    await receiver.ready()
    t.ok(phases.has('copy') && phases.has('verify'), `${name}: by entries, which are verified`)
    t.equal((await receiver.digest()).data, (await source.digest()).data, `${name}: the data are equal`)
    t.deepEqual(troubles, [], `${name}: no errors`)
  }
})
