import { readdir, readFile, stat, unlink } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { syncDirectory, unless, writeSynced } from '../system-files.ts'

/**
 * The file `damaged`, which says that damage was found in the database beside it. A compaction can hide that damage,
 * so the marker goes only on evidence that another database has taken its place.
 */
export class DamageMarker {
  readonly path: string
  readonly #location: string

  /** `directory`: the node's own, inside that of the database. */
  constructor (directory: string) {
    this.path = join(directory, 'damaged')
    this.#location = dirname(directory)
  }

  /** The first finding stays. */
  async write (reason: string): Promise<void> {
    if (await unless(['ENOENT'], stat(this.path)) !== undefined) return
    const log = highest(await readdir(this.#location), /^(\d+)\.log$/)
    await writeSynced(this.path, [`${reason}\nwrite-ahead log: ${log}\n`])
    await syncDirectory(dirname(this.path))
  }

  /**
   * The finding; null if there is none. Deletes the marker of an earlier database. `isCreated`: whether the present
   * opening has created the database, in a directory without tables.
   */
  async read (isCreated: () => Promise<boolean>): Promise<string | null> {
    const marked = await unless(['ENOENT'], stat(this.path))
    if (marked === undefined) return null
    const text = await readFile(this.path, 'utf8')
    const [, reason = text, log = 0] = /^(.*)\nwrite-ahead log: (\d+)\s*$/s.exec(text) ?? []
    // LevelDB creates LOCK with the database, so an older one proves that it is the same. A newer one proves nothing.
    const lock = await unless(['ENOENT'], stat(join(this.#location, 'LOCK')))
    if (lock !== undefined && lock.mtimeMs <= marked.mtimeMs) return reason.trim()
    const names = await readdir(this.#location)
    const last = Math.max(highest(names, /^(\d+)\.(?:log|ldb|sst)$/), highest(names, /^MANIFEST-(\d+)$/))
    // The file numbers of a database only rise. `destroy()` leaves none.
    if (last > 0 && last >= Number(log) && !await isCreated()) return reason.trim()
    await unlink(this.path)
    await syncDirectory(dirname(this.path))
    return null
  }
}

/** The highest number in the names that match; 0 if none does. */
function highest (names: readonly string[], pattern: RegExp): number {
  return names.reduce((max, name) => Math.max(max, Number(pattern.exec(name)?.[1] ?? 0)), 0)
}
