import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { restoreWith } from '../../add-ons/archive/restore.ts'
import { counted } from '../../add-ons/monitor/format.ts'
import { RestoreMarker } from '../../store/restore-marker.ts'
import type { Moment } from './archive-moment.ts'
import { describeRestored, momentOptions, withArchive } from './archive-moment.ts'
import { command } from './command.ts'
import { checkDatabaseDirectory, directoryOf, permissionWarning, prepareUndo } from './database-directory.ts'
import { environmentHelp } from './folder.ts'
import { openDatabase } from './open-database.ts'
import type { Output } from './output.ts'

export const restore = command({
  summary:
    'Restores a database to a point in time, from an archive into an empty directory. If it is interrupted, ' +
    'run it again to resume.',
  notes: environmentHelp,
  words: 'FOLDER DIR',
  options: {
    ...momentOptions,
    'without-ttl': { what: 'ignore the TTLs in the archive, so that the keys will not expire' }
  },
  examples: [
    ['restore /mnt/disk/backup/shop ./shop --to 2026-12-22T14:29:59+01:00', 'to just before an accidental deletion'],
    ["restore /mnt/disk/backup/shop ./shop --to '10 minutes ago'", 'prints how it interpreted the time'],
    ['restore s3://shop-backup/ ./shop', 'the latest state, from a bucket']
  ],
  async run ([text = '', typed = ''], flags, output) {
    const directory = directoryOf(typed)
    await checkDatabaseDirectory(directory)
    // This checks the archive's listing first, because even opening a database changes its files.
    await withArchive(text, flags, output, async options => {
      await restoreInto(directory, { ...options, ttl: !flags['without-ttl'] }, output)
    })
    return true
  }
})

async function restoreInto (directory: string, options: Moment & { ttl: boolean }, output: Output): Promise<void> {
  const undo = await prepareUndo(directory)
  const marker = RestoreMarker.in(directory)
  const db = await openDatabase(directory, options.folder, async () => {
    // A database that exists may be in use, so it is marked only when the restore has accepted it.
    if (!existsSync(join(directory, 'CURRENT'))) await marker.write()
  })
  let isEmpty = false
  try {
    const onProgress = ({ files, of }: { files: number, of: number }): void => {
      output.progress(2 * files > of ? 'restoring' : 'checking', files / of)
    }
    const restored = await restoreWith({ ...options, into: db, onProgress }, marker)
    const exposure = await permissionWarning(directory)
    if (exposure !== null) output.note(exposure.message)
    const { lostTtls } = restored
    const permanent = lostTtls === undefined ? '' : `\n${counted(lostTtls, 'key')} had a TTL, and will not expire`
    await output.print(restored, describeRestored(directory, restored) + permanent)
  } catch (error) {
    isEmpty = (await db.keys({ limit: 1 }).all()).length === 0
    throw error
  } finally {
    await db.close()
    // Remove an empty database, or a service might start on it.
    if (isEmpty) await undo()
  }
}
