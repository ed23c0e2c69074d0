/**
 * Reads a LevelDB directory through a *shadow*: a temporary directory of links and copies. Opening the original would
 * take its lock, so that the node could not start, and leave files owned by this user.
 */
import { constants } from 'node:fs'
import { access, chmod, copyFile, mkdtemp, readdir, stat, symlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import type { ClassicLevel } from 'classic-level'
import { restoredPathIn } from '../../../store/restored-file.ts'
import { loadClassicLevel } from '../load-classic-level.ts'
import type { Salvage } from './salvage.ts'
import { withTemporary } from './temporary.ts'

export type Database = ClassicLevel<Uint8Array, Uint8Array>

const TABLE = /^\d+\.(ldb|sst)$/
const LOG = /^\d+\.log$/
const MANIFEST = /^MANIFEST-\d+$/

/** Runs `fn` on a temporary copy of the database. Rejects if another process changes the files it needs. */
export async function withShadow<Result> (
  directory: string, fn: (db: Database) => Promise<Result>, salvage?: Salvage
): Promise<Result> {
  const ClassicLevel = await loadClassicLevel()
  await salvage?.checkFiles()
  const shadow = await mkdtemp(join(tmpdir(), 'quorum-level-shadow-'))
  return await withTemporary(shadow, async () => {
    const inUse = (): never => { throw new Error(`${directory} is in use: ask its node, or stop that first`) }
    const onMissing = (error: NodeJS.ErrnoException): never => {
      if (error.code === 'ENOENT') inUse()
      throw error
    }
    const before = await versionOf(directory).catch(onMissing)
    const linked = await mirror(directory, shadow).catch(onMissing)
    if (await versionOf(directory).catch(onMissing) !== before) inUse()
    await salvage?.skipDisorderedBlocks(shadow)
    const options = { keyEncoding: 'view', valueEncoding: 'view', createIfMissing: false }
    const db: Database = new ClassicLevel(shadow, options)
    try {
      await db.open().catch(async (error: unknown) => {
        if (salvage?.isDamaged !== true) throw error
        // Rebuild the MANIFEST from the remaining tables. Repair writes only new files, so linked originals are safe.
        await ClassicLevel.repair(shadow)
        await db.open()
      }).catch(({ message, cause }: Error) => {
        const why = (cause as Error | undefined)?.message ?? message
        throw new Error(`${directory} could not be read: ${why.replaceAll(shadow, directory)}`)
      })
      await salvage?.checkOpening(shadow)
      return await fn(db)
    } finally {
      await db.close()
      // A node started meanwhile may have deleted a table file, which iterators silently skip.
      for (const path of linked) await access(path).catch(onMissing)
    }
  })
}

/** Returns a fingerprint of the database's set of files. */
async function versionOf (directory: string): Promise<string> {
  const names = (await readdir(directory)).filter(name => LOG.test(name) || MANIFEST.test(name)).sort()
  const manifests = names.filter(name => MANIFEST.test(name)).map(name => stat(join(directory, name)))
  return JSON.stringify([names, (await Promise.all(manifests)).map(({ size }) => size)])
}

/** Copies or links the files, and returns the linked ones. */
async function mirror (directory: string, shadow: string): Promise<string[]> {
  const names = (await readdir(directory))
    .filter(name => ['CURRENT', restoredPathIn('')].includes(name) ||
      [TABLE, LOG, MANIFEST].some(kind => kind.test(name)))
  const logs = names.filter(name => LOG.test(name)).map(name => parseInt(name))
  // Only table files older than the oldest log are linked. After a crash, LevelDB may reuse a newer table's number, and
  // would then write through the link.
  const settled = logs.length === 0 ? 0 : Math.min(...logs)
  const linked: string[] = []
  for (const name of names) {
    const [from, to] = [resolve(directory, name), join(shadow, name)]
    // Windows lets few users make symbolic links.
    if (TABLE.test(name) && parseInt(name) < settled && process.platform !== 'win32') {
      await access(from, constants.R_OK)
      await symlink(from, to)
      linked.push(from)
    } else {
      await copyFile(from, to, constants.COPYFILE_FICLONE)
      await chmod(to, 0o600)
    }
  }
  return linked
}
