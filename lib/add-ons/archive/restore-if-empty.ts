import { codes, ReplicatorError } from '../../base/errors.ts'
import { retry, sleep } from '../../base/wait.ts'
import { handleOf } from '../handle/index.ts'
import { Catalog } from './catalog.ts'
import { ContentWriter } from './content.ts'
import type { Folder } from '../folders/folder.ts'
import { DirectoryFolder } from '../folders/folder.ts'
import { randomId } from './uploader.ts'
import { nameFile } from './names.ts'
import { originsOf } from './origin.ts'
import type { Restored, RestoreOptions } from './restore.ts'
import { readRestoreOptions, restore } from './restore.ts'
import { isClient } from './root-database.ts'
import { readKey, seal } from '../folders/seal.ts'
import { RestoreSource } from './source.ts'
import { Target } from './target.ts'
import { timelinesOf } from './timelines.ts'

/** A marker file that distinguishes a new archive directory from the mount point of a missing disk. */
const MOUNTED = 'ARCHIVE'
const RETRY_MS = 100
const WAITING = 'restoreIfEmpty() waits for a node to finish its restore. If none is running, repeat it on a node'

/**
 * For each start of a process that may have lost its disk: restores into an empty database if the folder has a backup.
 * Resolves with null if the database is in use, or the folder certainly has no backup. In any doubt, it rejects.
 */
export async function restoreIfEmpty (options: RestoreOptions): Promise<Restored | null> {
  readRestoreOptions(options)
  const { folder } = new RestoreSource(options)
  const target = new Target(options.into)
  const attempt = (): Promise<Restored | null> => restoreInto(target, folder, options)
  if (!isClient(target.db)) return await attempt()
  // The nodes refuse a client until one of them has finished the restore.
  const handle = handleOf(target.db)
  return await retry(attempt, {
    when: ({ code }) => code === codes.incomplete,
    pause: async (failures, signal) => {
      if (failures === 1) handle.warn(WAITING)
      await sleep(handle.env, RETRY_MS, signal)
    }
  })
}

async function restoreInto (target: Target, folder: Folder, options: RestoreOptions): Promise<Restored | null> {
  if (await target.isInUse()) return null
  const names = await folder.list()
  const catalog = await Catalog.of(names)
  const timelines = timelinesOf(catalog)
  // This cluster wrote the backup, so its database is empty because the keys were deleted.
  if (lineageOf(options.into).some(({ line }) => timelines.some(({ history }) => history.has(line)))) return null
  // An unfinished first snapshot does not count as a backup.
  if (!catalog.files.some(({ kind, isLast }) => kind !== 'state' || isLast)) {
    assertUnused(folder, names, catalog)
    return null
  }
  const restored = await restore({ ...options, folder }).catch(async (error: ReplicatorError) => {
    // Another process has restored meanwhile.
    if (error?.code === codes.hasData && await target.isInUse()) return null
    throw error
  })
  if (restored === null) return null
  await storeOrigin(options, folder, restored).catch(({ message }: Error) => {
    process.emitWarning(`The restore is complete, but could not be noted in ${folder.toString()}: ${message}`)
  })
  return restored
}

/**
 * Stores the `origin` files now, because the process may die before its first snapshot, and the next would not know of
 * the restore.
 */
async function storeOrigin ({ into, key }: RestoreOptions, folder: Folder, { time }: Restored): Promise<void> {
  const newest = lineageOf(into).at(-1)
  if (newest === undefined) return
  const end = { line: newest.line, number: newest.from }
  for (const after of originsOf(new Target(into).db, folder, new Map())) {
    const { name } = nameFile({ kind: 'origin', time: time.getTime(), after, end, id: randomId() })
    await folder.create(name, await seal(name, new ContentWriter().finish({}), readKey(key)))
  }
}

/** Returns a replicator's history ids; none for an unreplicated database. */
function lineageOf (into: object): Array<{ line: string, from: number }> {
  return (into as { lineage?: () => Array<{ line: string, from: number }> }).lineage?.() ?? []
}

function assertUnused (folder: Folder, names: readonly string[], { files }: Catalog): void {
  const known = new Set(files.map(({ name }) => name))
  const unknown = names.find(name => name.endsWith('.qla') && !known.has(name))
  if (unknown !== undefined) {
    throw new ReplicatorError(
      codes.archiveGap,
      `${folder.toString()} has files of an archive that cannot be used under their names, such as ${unknown}`
    )
  }
  if (folder instanceof DirectoryFolder && files.length === 0 && !names.includes(MOUNTED)) {
    throw new ReplicatorError(
      codes.archiveGap,
      `There is no archive in ${folder.toString()}, and its disk may not be mounted. If this is the first start, ` +
        `create an empty file named ${MOUNTED} in that directory`
    )
  }
}
