/** The temporary folders in which `sql` keeps its copy of the tables. */
import { lstat, mkdtemp, readdir, realpath, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { unless } from '../../../files/disk.ts'
import { withTemporary } from '../admin/temporary.ts'
import type { Output } from '../output.ts'
import type { DuckDb } from './duckdb.ts'
import { DATABASE_FILE, isLocked } from './duckdb.ts'

const PREFIX = 'quorum-level-sql-'
const FOLDER_NAME = new RegExp(`^${PREFIX}[A-Za-z0-9]{6}$`)
/** Matches every file that the command creates. */
const CONTENTS = /^(?:\d+\.ndjson|(?:tmp_)?export\.parquet|(?:quorum_level|export)\.duckdb(?:\.wal|\.tmp)?(?:\.\w+)?)$/

/** The folders of this process. A file lock does not keep out the process that holds it. */
const inUse = new Set<string>()

/** Runs `fn` with a private folder, and then removes it. */
export async function withCopyFolder<Value> (fn: (folder: string) => Promise<Value>): Promise<Value> {
  const folder = await mkdtemp(join(await realpath(tmpdir()), PREFIX))
  inUse.add(folder)
  return await withTemporary(folder, () => fn(folder)).finally(() => inUse.delete(folder))
}

/**
 * Removes the copies that killed runs of this user have left. A live run holds the lock of its database, which the
 * operating system releases when it dies. Unlike a process id, that also holds between containers that share `TMPDIR`.
 */
export async function removeAbandonedCopies (duckDb: DuckDb, output: Output): Promise<void> {
  const parent = await realpath(tmpdir())
  for (const name of await unless(['EACCES', 'EPERM'], readdir(parent)) ?? []) {
    const folder = join(parent, name)
    if (!FOLDER_NAME.test(name) || inUse.has(folder)) continue
    try {
      const contents = await contentsOfCopy(folder)
      if (contents === undefined || await isLocked(duckDb, join(folder, DATABASE_FILE))) continue
      // Delete the database last, so that the folder stays recognizable if this process is killed too.
      for (const path of [...contents.map(name => join(folder, name)), folder]) {
        await rm(path, { recursive: true, force: true })
      }
    } catch (error) {
      // Another process may have removed the folder meanwhile.
      if (await lstat(join(folder, DATABASE_FILE)).catch(() => undefined) === undefined) continue
      const cause = (error as Error).message.split('\n')[0]
      output.note(`${folder} may be the copy of an earlier query, and could not be checked or removed: ${cause}`)
    }
  }
}

/**
 * Lists the files besides the database. Undefined unless this user owns the folder, and it has a database and no
 * unknown files.
 */
async function contentsOfCopy (folder: string): Promise<string[] | undefined> {
  const stats = await lstat(folder)
  if (!stats.isDirectory() || stats.uid !== (process.geteuid?.() ?? stats.uid)) return undefined
  const names = await readdir(folder)
  if (!names.includes(DATABASE_FILE) || !names.every(name => CONTENTS.test(name))) return undefined
  const database = await lstat(join(folder, DATABASE_FILE))
  // An empty file may be in use: DuckDB locks it after creating it, before writing.
  return database.isFile() && database.size > 0 ? names.filter(name => name !== DATABASE_FILE) : undefined
}
