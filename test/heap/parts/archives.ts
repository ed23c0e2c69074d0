/** An archive's snapshot and log, `verify`, restores into a directory and into the running cluster, and `export`. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { branches } from 'quorum-level/archive'
import type { Model } from '../model.ts'
import { keyOf, partOf, sizeOf } from '../model.ts'
import type { Feature, Scene } from '../part.ts'
import { command, compareKeys, dataOf, hasKeys, inGroups, putAll, seedKeys, until } from '../tools.ts'

/** Resolves with a position that the archive can restore, and that is after all earlier writes. */
async function archived ({ db, folder }: Scene): Promise<number> {
  const time = Date.now()
  await db.put('end', '')
  let position: number | undefined
  await until(async () => {
    const found = await branches(join(folder, 'archive')).catch((error: { code?: unknown }) => {
      if (error.code !== 'LEVEL_ARCHIVE_GAP') throw error
      // The folder has no file yet.
      return []
    })
    position = found[0]?.moments.find(({ to }) => to.getTime() >= time)?.toPosition
    return position !== undefined
  })
  return position!
}

export const archives: Feature = {
  addOn: 'archive',
  // The writes are faster than the uploads, so a shorter log could leave a gap.
  logBytesMax: 2 ** 32,
  seed: seedKeys,
  steps (shape) {
    const rewritten = partOf(shape, 2)
    const model: Model = i => rewritten(i) ?? 1
    return [{
      name: 'a snapshot and a log',
      async run (scene) {
        await archived(scene)
        await putAll(scene, rewritten)
      },
      compare: hasKeys(model)
    }, {
      name: 'verify, restore and restore-range',
      async run (scene) {
        const [backup, restored] = [join(scene.folder, 'archive'), join(scene.folder, 'restored')]
        const position = await archived(scene)
        await command('verify', backup)
        await command('restore', backup, restored)
        await compareKeys(new ClassicLevel(restored).sublevel('data'), shape, model)
        const data = dataOf(scene)
        await inGroups(shape, rewritten, group => data.batch(group.map(i => ({ type: 'del', key: keyOf(i) }))))
        const { written } = await command('restore-range', backup, scene.monitor, '--sublevel', 'data', '--to', String(position), '--yes')
        assert.equal(written, sizeOf(shape, rewritten))
      },
      compare: hasKeys(model)
    }, {
      name: 'export',
      async run (scene) {
        // These records make the sublevel a directory of a program.
        const catalog = scene.db.sublevel('quorum-level.run')
        await catalog.put('id', '0123456789abcdef')
        await catalog.put('directory/data', 'present')
        await archived(scene)
        await command('export', join(scene.folder, 'archive'), join(scene.folder, 'exported'))
        await compareKeys(new ClassicLevel(join(scene.folder, 'exported/data')), shape, model)
      },
      compare: hasKeys(model)
    }]
  }
}
