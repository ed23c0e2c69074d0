import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { readdir, stat, unlink } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { retryIfBusy, syncDirectory, unless, writeSynced } from '../../files/disk.ts'

/** The name of the MANIFEST in a newly created database. */
export const FIRST_MANIFEST = 'MANIFEST-000002'

/**
 * The file `damaged`, which says that damage was found in the database beside it. A compaction can hide that damage, so
 * the marker is deleted only when the database is known to have been replaced.
 */
export class DamageMarker {
  readonly path: string
  readonly #location: string

  /** `directory` is the node's subdirectory of the database. */
  constructor (directory: string) {
    this.path = join(directory, 'damaged')
    this.#location = dirname(directory)
  }

  /** Keeps an existing marker, so the first reason is preserved. */
  async write (reason: string): Promise<void> {
    if (await unless(['ENOENT'], stat(this.path)) !== undefined) return
    const log = highest(await readdir(this.#location), /^(\d+)\.log$/)
    await writeSynced(this.path, [`${reason}\nwrite-ahead log: ${log}\n`])
    await syncDirectory(dirname(this.path))
  }

  /**
   * Returns the recorded reason, or null. Deletes the marker of an earlier database. `isCreated` says whether this
   * opening created the database, in a directory without tables.
   */
  async read (isCreated: () => Promise<boolean>): Promise<string | null> {
    const finding = await retryIfBusy(async () => this.#find())
    if (finding === null) return null
    if (finding.applies === 'yes' || (finding.applies === 'unless created' && !await isCreated())) return finding.reason
    await unlink(this.path)
    await syncDirectory(dirname(this.path))
    return null
  }

  /** Like `read()` for an open database, but synchronous, and deletes nothing. */
  peek (): string | null {
    const finding = this.#find()
    if (finding === null || finding.applies === 'no') return null
    return finding.applies === 'yes' || !existsSync(join(this.#location, FIRST_MANIFEST)) ? finding.reason : null
  }

  /** The marker, and whether it is about the database that is there now. */
  #find (): { reason: string, applies: 'yes' | 'no' | 'unless created' } | null {
    const marked = statSync(this.path, { throwIfNoEntry: false })
    if (marked === undefined) return null
    const text = readFileSync(this.path, 'utf8')
    const [, line = text, log = 0] = /^(.*)\nwrite-ahead log: (\d+)\s*$/s.exec(text) ?? []
    const reason = line.trim()
    // LevelDB creates LOCK with the database, so a LOCK older than the marker proves that the database is the same.
    const lock = statSync(join(this.#location, 'LOCK'), { throwIfNoEntry: false })
    if (lock !== undefined && lock.mtimeMs <= marked.mtimeMs) return { reason, applies: 'yes' }
    const names = readdirSync(this.#location)
    const last = Math.max(highest(names, /^(\d+)\.(?:log|ldb|sst)$/), highest(names, /^MANIFEST-(\d+)$/))
    // The file numbers of a database only rise. `destroy()` leaves none.
    return { reason, applies: last > 0 && last >= Number(log) ? 'unless created' : 'no' }
  }
}

/** The highest number in the names that match; 0 if none does. */
function highest (names: readonly string[], pattern: RegExp): number {
  return names.reduce((max, name) => Math.max(max, Number(pattern.exec(name)?.[1] ?? 0)), 0)
}
