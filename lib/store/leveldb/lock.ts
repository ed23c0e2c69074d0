import { mkdtemp, rename, rm, stat, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { unless } from '../../files/disk.ts'

/** The class of a LevelDB store. */
export interface Destroyer {
  destroy? (location: string): Promise<void>
}

/** The path of the `LOCK` file that LEVEL_LOCKED names. Null on Windows, which does not rename open files anyway. */
export function lockFileOf (error: Error): string | null {
  const path = /^IO error: lock (.*\/LOCK): /s.exec(error.message)?.[1]
  return path === undefined ? null : resolve(path)
}

/**
 * Whether another process has the lock, without opening the database: each opening renames `LOG` to `LOG.old` before it
 * tries the lock. Node.js has no file locks, so LevelDB tries it, by destroying an empty directory with a link to it.
 * Closing a file drops its POSIX lock: call this only for a lock that this process does not hold.
 * Rejects if it cannot tell.
 */
export async function isLocked (lockFile: string, Store: Destroyer): Promise<boolean> {
  if (Store.destroy === undefined) throw new Error('The store has no destroy()')
  const probe = await mkdtemp(join(tmpdir(), 'quorum-level-lock-'))
  try {
    await symlink(lockFile, join(probe, 'LOCK'))
    await Store.destroy(probe)
    return false
  } catch (error) {
    if ((error as { code?: unknown }).code === 'LEVEL_LOCKED') return true
    throw error
  } finally {
    await rm(probe, { recursive: true, force: true })
  }
}

/** Gives the running process its `LOG` back after a refused opening, which has left an empty one in its place. */
export async function restoreInfoLog (lockFile: string): Promise<void> {
  const log = join(dirname(lockFile), 'LOG')
  if ((await unless(['ENOENT'], stat(log)))?.size === 0) await unless(['ENOENT'], rename(`${log}.old`, log))
}
