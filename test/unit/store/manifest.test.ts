import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Manifest } from '../../../lib/store/leveldb/manifest.ts'
import { eventually, tempDirectory } from '../../support/toolkit.ts'

test('a table that LevelDB moves to another level stays listed', { timeout: 90_000 }, async t => {
  const db = new ClassicLevel(await tempDirectory(t))
  // Each opening adds a table to level 0. With four that do not overlap, LevelDB moves one without rewriting it.
  for (const key of 'abcd') {
    await db.put(key, 'value')
    await db.close()
    await db.open()
  }
  await eventually(() => readFileSync(join(db.location, 'LOG'), 'utf8').includes('Moved #'))
  await db.close()
  const manifest = new Manifest(db.location)
  await manifest.update()
  const files = readdirSync(db.location).filter(name => name.endsWith('.ldb')).map(name => parseInt(name))
  t.deepEqual([...manifest.tables.keys()].sort(), files.sort())
  t.deepEqual([...manifest.tables.values()].map(({ level }) => level).sort(), [0, 0, 0, 1])
})
