import { branches, restore as restoreArchive } from '../archive/index.ts'
import { command } from './command.ts'
import { checkDatabaseDirectory, directoryOf, undoerOf } from './database-directory.ts'
import { checkedFolderOf, environmentHelp, keyOf } from './folder.ts'
import { momentOf } from './moment.ts'
import { openDatabase } from './open-database.ts'

export const restore = command({
  summary:
    'What a database had at some moment, from an archive into an empty directory. Interrupted, ' +
    'it goes on when it is called again.',
  notes: environmentHelp,
  words: 'FOLDER DIR',
  options: {
    to: {
      value: 'MOMENT',
      what: 'a checkpoint, a time (local, if it has no zone), or a position of the log (default: the newest)'
    },
    branch: { value: 'NAME', what: 'which history, if there are several' }
  },
  examples: [
    ['restore /mnt/disk/backup/shop ./shop --to 2026-12-22T14:29:59+01:00', 'before somebody has deleted it'],
    ['restore s3://shop-backup/ ./shop', 'the newest, from a bucket']
  ],
  async run ([text = '', typed = ''], { to, branch }, output) {
    const directory = directoryOf(typed)
    await checkDatabaseDirectory(directory)
    const [key, folder] = [keyOf(), await checkedFolderOf(text)]
    // Rejects if there is no archive. Even opening a database changes its files.
    await branches(folder, { key })
    const moment = await momentOf(to, folder, key, ({ message }) => {
      output.note(`There may be a checkpoint called ${to}, too: ${message}`)
    })
    const undo = await undoerOf(directory)
    const db = await openDatabase(directory, folder)
    let isEmpty = false
    try {
      const onProgress = ({ files, of }: { files: number, of: number }): void => {
        output.progress(2 * files > of ? 'restoring' : 'checking', files / of)
      }
      const restored = await restoreArchive({ folder, into: db, to: moment, branch, key, onProgress })
      await output.tell(
        restored,
        `${typed} has everything up to position ${restored.position}, written at ${restored.time.toISOString()}`
      )
    } catch (error) {
      isEmpty = (await db.keys({ limit: 1 }).all()).length === 0
      throw error
    } finally {
      await db.close()
      // A service would begin with nothing there.
      if (isEmpty) await undo()
    }
    return true
  }
})
