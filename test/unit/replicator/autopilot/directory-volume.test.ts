import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { DirectoryVolume } from '../../../../lib/replicator/autopilot/directory-volume.ts'
import { defer, errorCode, tempDirectory } from '../../../support/toolkit.ts'

test("a set-aside replaces the data of the previous one, but keeps the user's files", { timeout: 30_000 }, async t => {
  const db = new ClassicLevel(await tempDirectory(t))
  const volume = new DirectoryVolume(db, db.location)
  async function setAside (key: string): Promise<string> {
    await db.open()
    await db.put(key, 'value')
    await db.close()
    return await volume.setAside('damaged', async () => {})
  }
  const notes = join(await setAside('first'), 'notes.txt')
  await writeFile(notes, 'The disk was replaced')
  const kept = new ClassicLevel(await setAside('second'))
  defer(t, () => kept.close())
  t.deepEqual([await kept.keys().all(), await errorCode(readFile(notes))], [['second'], 'resolved'])
})
