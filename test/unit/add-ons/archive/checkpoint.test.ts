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

test('an unavailable checkpoint is not replaced by an older one of its name', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  const backup = archive(replicator, folder)
  await db.put('day', 'Monday')
  await backup.checkpoint('deploy')
  await backup.flush()
  const older = await folder.list()
  await db.put('day', 'Friday')
  await backup.checkpoint('deploy')
  await backup.close()

  const read = folder.read.bind(folder)
  for (const mark of ['sound', 'unavailable', 'damaged']) {
    for (const log of ['sound', 'unavailable']) {
      folder.read = async name => {
        const state = older.includes(name) ? 'sound' : name.includes('.mark.') ? mark : log
        if (state === 'unavailable') throw new Error('connection reset')
        return (await read(name)).subarray(0, state === 'damaged' ? -1 : undefined)
      }
      const result = await restored(folder, { to: 'deploy' }).catch(String)
      t.match(result, log === 'sound' ? /day=Friday/ : /connection reset/, `${mark} mark, ${log} log`)
    }
  }
})
