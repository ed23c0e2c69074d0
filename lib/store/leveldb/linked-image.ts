import fs from 'node:fs/promises'
import { join } from 'node:path'
import { readAt, unless } from '../../files/disk.ts'
import type { Store } from '../store.ts'
import { nameOf, retryOnce } from './checker.ts'
import { Damage } from './format.ts'
import { highestNumber, makeImageDirectory, removeImageDirectory } from './image-files.ts'
import type { Table } from './manifest.ts'
import { Manifest } from './manifest.ts'
import type { ImageLayout } from './manifest-writer.ts'
import { bytesOf } from './manifest-writer.ts'
import { checkTable } from './table.ts'

/** Few attempts are needed: a flush nearly always rotates the write-ahead log, and retries keep earlier links. */
const ATTEMPTS_MAX = 20

/**
 * The sender's image of an open LevelDB: hard links to the tables that its MANIFEST listed at one moment. The links are
 * never opened as a database, which could overwrite the originals.
 */
export class LinkedImage implements ImageLayout {
  tables: readonly Table[] = []
  sequence = 0
  readonly #directory: string
  readonly #checked = new Set<number>()

  /**
   * Takes an image with every completed write. Null if the tables are below `bytesMin`, have an unknown format, or keep
   * changing. Throws a `Damage` for a damaged MANIFEST or a missing table.
   */
  static async take (location: string, store: Store, bytesMin: number): Promise<LinkedImage | null> {
    const manifest = new Manifest(location)
    await retryOnce(() => manifest.update())
    if (!manifest.isKnown || bytesOf([...manifest.tables.values()]) < bytesMin) return null
    const log = await highestNumber(location, '.log')
    for (let attempts = 0; manifest.log <= log; attempts++) {
      if (attempts === ATTEMPTS_MAX || !await store.flush()) return null
      await retryOnce(() => manifest.update())
    }
    const image = new LinkedImage(await makeImageDirectory(location))
    let isTaken = false
    try {
      isTaken = await image.#link(location, manifest)
      return isTaken ? image : null
    } finally {
      if (!isTaken) await image.remove()
    }
  }

  private constructor (directory: string) {
    this.#directory = directory
  }

  /**
   * Reads up to `bytesMax` of a table, after verifying all its blocks; throws a `Damage` if one fails. Null if out of
   * range, or the table cannot be checked.
   */
  async read (index: number, offset: number, bytesMax: number): Promise<Uint8Array | null> {
    const table = this.tables[index]
    if (table === undefined || offset >= table.size) return null
    const file = await fs.open(this.#pathOf(table.number))
    try {
      if (!this.#checked.has(index) && !await retryOnce(() => checkTable(file, table.size, () => {}))) return null
      this.#checked.add(index)
      return await readAt(file, Buffer.allocUnsafeSlow(Math.min(bytesMax, table.size - offset)), offset)
    } catch (error) {
      throw error instanceof Damage ? new Damage(`${nameOf(table.number)}: ${error.message}`) : error
    } finally {
      await file.close()
    }
  }

  remove (): Promise<void> { return removeImageDirectory(this.#directory) }

  /** If a compaction deletes a table before it is linked, the image becomes that of a later MANIFEST. */
  async #link (location: string, manifest: Manifest): Promise<boolean> {
    const linked = new Set<number>()
    for (let attempts = 0; attempts < ATTEMPTS_MAX && manifest.isKnown; attempts++) {
      const tables = [...manifest.tables.values()].sort((a, b) => a.number - b.number)
      for (const { number } of tables) {
        if (!linked.has(number) && await this.#linkTable(location, number)) linked.add(number)
      }
      const missing = tables.filter(({ number }) => !linked.has(number))
      if (missing.length === 0) {
        for (const number of linked) if (!manifest.tables.has(number)) await fs.unlink(this.#pathOf(number))
        this.tables = tables
        this.sequence = manifest.sequence
        return true
      }
      await retryOnce(() => manifest.update())
      const lost = missing.find(({ number }) => manifest.tables.has(number))
      if (lost !== undefined) throw new Damage(`${nameOf(lost.number)} is missing`)
    }
    return false
  }

  async #linkTable (location: string, number: number): Promise<boolean> {
    for (const name of [nameOf(number), nameOf(number).replace('.ldb', '.sst')]) {
      if (await unless(['ENOENT'], fs.link(join(location, name), this.#pathOf(number)).then(() => true))) return true
    }
    // ENOENT could also mean that the image's directory was deleted, which is not damage.
    await fs.access(this.#directory)
    return false
  }

  #pathOf (number: number): string { return join(this.#directory, `${number}.link`) }
}
