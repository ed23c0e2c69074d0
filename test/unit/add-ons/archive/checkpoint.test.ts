import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { archive } from '../../../../lib/add-ons/archive/index.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone, contents, restored } from './one-node.ts'

const timeout = 60_000

test('a checkpoint right after the start of a new archive can be restored', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  const list = folder.list.bind(folder)
  // The first snapshot begins after the first listing.
  folder.list = () => delay(50).then(list)
  await db.put('k', 'before')
  const before = await contents(db)
  const backup = archive(replicator, folder)
  await backup.checkpoint('before the migration')
  await db.put('k', 'after')
  await backup.close()
  t.equal(await restored(folder, { to: 'before the migration' }), before)
})
