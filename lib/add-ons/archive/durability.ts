/** Makes what a restore or a load has written survive a power cut. */
import { constants, existsSync } from 'node:fs'
import { access, realpath, stat } from 'node:fs/promises'
import { dirname } from 'node:path'
import type { AnyLevel } from '../../base/any-level.ts'
import { directoryOf } from '../../database/intercept.ts'
import { privateApi } from '../../database/private-api.ts'
import { syncDirectory } from '../../files/disk.ts'
import { RESTORED_SUFFIX } from '../../store/restored-file.ts'
import { keepsTtls } from './root-database.ts'

/**
 * The options for every write to `db`. One sync at the end is not enough, because LevelDB syncs only its newest log
 * file. A replicated database or a client needs none: the cluster's `durability` decides.
 */
export function syncOptionsOf (db: AnyLevel): object {
  // abstract-level spreads these into each operation. Unless they are frozen, that triples a batch's CPU time in V8.
  return Object.freeze(keepsTtls(db) ? {} : { sync: true })
}

/** The directory of a root database; null if its store has none. */
export function directoryOfStore (db: AnyLevel): string | null {
  const { location } = db as { readonly location?: unknown }
  return typeof location === 'string' && location !== '' && existsSync(`${location}/.`) ? location : null
}

/** The path of the file from which the first node in `db` imports restored records; null if no node would look. */
export function restoredPathOf (db: AnyLevel): string | null {
  const root = privateApi(db)
  const own = root.parent == null ? directoryOf(root, new Uint8Array(0)) : null
  return own !== null && existsSync(`${dirname(own)}/.`) ? own + RESTORED_SUFFIX : null
}

/**
 * Syncs the directory of `db`, and each one above it in which the store may have created a directory. LevelDB syncs
 * neither those nor the name of a new log file.
 */
export async function syncDirectoriesOf (db: AnyLevel): Promise<void> {
  const { parent } = db as { readonly parent?: AnyLevel | null }
  if (parent != null) return await syncDirectoriesOf(parent)
  const location = directoryOfStore(db)
  if (location === null) return
  const { dev } = await stat(location)
  for (let path = await realpath(location); await isWritable(path); path = dirname(path)) {
    if ((await stat(path)).dev !== dev) return
    await syncDirectory(path)
    if (path === dirname(path)) return
  }
}

/** Also checks read access, which a sync needs. Any error means false, since sandboxes have their own codes. */
async function isWritable (directory: string): Promise<boolean> {
  return await access(directory, constants.R_OK | constants.W_OK).then(() => true, () => false)
}
