import fs from 'node:fs/promises'
import { join } from 'node:path'
import type { AbstractLevel } from 'abstract-level'
import { compareBytes } from '../../base/bytes.ts'
import { syncDirectory, syncHandle, writeSynced } from '../../files/disk.ts'
import { Digest } from '../digest.ts'
import type { ByteRange } from '../keys.ts'
import { HIDDEN, HIDDEN_END, RESERVED } from '../keys.ts'
import {
  appliedKey, copyKey, decodeApplied, encodeCopy, expiryStart, partKey, repairKey, expiryIndexRange
} from '../layout.ts'
import type { Throttle } from '../store-guard.ts'
import { CheckedMarker } from './checked-marker.ts'
import { nameOf } from './checker.ts'
import {
  hasRoom, highestNumber, makeImageDirectory, removeImageDirectory, removeUnusedManifests
} from './image-files.ts'
import { checkLayout } from './image-layout.ts'
import { Manifest } from './manifest.ts'
import { ManifestTail, summaryOf } from './manifest-tail.ts'
import type { ImageLayout, ImageTable } from './manifest-writer.ts'
import { bytesOf, manifestOf } from './manifest-writer.ts'
import { checkTable } from './table.ts'

type Entries = ReadonlyArray<readonly [key: Uint8Array, value: Uint8Array]>
type Database = AbstractLevel<Uint8Array, Uint8Array, Uint8Array>

/** classic-level's class. */
export type LevelDbClass = new (location: string, options: object) => Database

/** The node-local key ranges: the reserved space without expiry records, their index, and hidden keys. */
const LOCAL: readonly ByteRange[] =
  [{ gte: RESERVED, lt: expiryStart }, { gte: expiryIndexRange[1], lt: HIDDEN }, { gte: HIDDEN_END }]

/**
 * An image at its receiver, which is built beside the store and then takes its place. Call the methods in their order
 * here, and `remove()` in any case. All file names are made here. See `spec/images.md`, "Installation".
 */
export class StagedImage {
  /** Whether the image may already have replaced the store. */
  isInstalled = false
  readonly #location: string
  readonly #directory: string
  readonly #Store: LevelDbClass
  readonly #layout: ImageLayout
  #db: Database | null = null
  #hasMovedFiles = false
  /** Whether the image had a split key while it was open, which a compaction may have displaced since its check. */
  #hadSplits = false

  /** Rejects if the disk of the store at `location` has no room for the image. */
  static async create (location: string, Store: LevelDbClass, layout: ImageLayout): Promise<StagedImage> {
    const bytes = bytesOf(layout.tables)
    if (!await hasRoom(location, bytes)) throw new Error(`the disk has no room for ${bytes} more bytes`)
    return new StagedImage(location, await makeImageDirectory(location), Store, layout)
  }

  private constructor (location: string, directory: string, Store: LevelDbClass, layout: ImageLayout) {
    this.#location = location
    this.#directory = directory
    this.#Store = Store
    this.#layout = layout
  }

  /** Appends to a table, and checks and syncs it when complete. Throws a `Damage` if a block fails. */
  async append (index: number, bytes: Uint8Array, isLast: boolean): Promise<void> {
    const file = await fs.open(this.#at(nameOf(index + 1)), 'a+')
    try {
      await file.appendFile(bytes)
      if (!isLast) return
      const { size } = this.#layout.tables[index] as ImageTable
      const [isChecked] = await Promise.all([checkTable(file, size, () => {}), syncHandle(file)])
      if (!isChecked) throw new Error('a table has an unknown compression')
    } finally {
      await file.close()
    }
  }

  /** Writes the MANIFEST. Throws a `Damage` instead if the tables contradict the layout that was offered. */
  async writeManifest (pace: Throttle): Promise<void> {
    const sequence = await checkLayout(this.#layout, index => this.#at(nameOf(index + 1)), pace)
    const { name, bytes } = manifestOf({ tables: this.#layout.tables, sequence }, 1)
    await fs.writeFile(this.#at(name), bytes)
    await fs.writeFile(this.#at('CURRENT'), `${name}\n`)
  }

  /** Deletes the source's own records, and returns the position of the data, which must not be before `applied`. */
  async strip (applied: number): Promise<number> {
    const db = await this.#open()
    const [record, ...marks] = await db.getMany([appliedKey, copyKey, repairKey, partKey])
    if (marks.some(mark => mark !== undefined)) throw new Error('it is not a complete state of the database')
    const position = record === undefined ? 0 : decodeApplied(record).position
    if (position < applied) throw new Error(`it is at position ${position}, and this node has applied ${applied}`)
    for (const range of LOCAL) await db.clear(range)
    return position
  }

  /**
   * Copies this node's local records into the image; they must not change until the installation. Marks the snapshot
   * transfer as fully received, and consistent once position `high` is applied.
   */
  async adopt (read: (range: ByteRange) => AsyncIterable<Entries>, high: number): Promise<void> {
    const [written, found] = [new Digest(), new Digest()]
    for (const range of LOCAL) {
      for await (const entries of read(range)) {
        await (this.#db as Database).batch(entries.map(([key, own]) => {
          const value = compareBytes(key, copyKey) === 0 ? encodeCopy({ after: null, high }) : own
          written.add(key, value)
          return { type: 'put', key, value }
        }))
      }
    }
    // An opening turns the write-ahead log into a synced table, but skips what it cannot read.
    await this.#close()
    const db = await this.#open()
    for (const range of LOCAL) for await (const [key, value] of db.iterator(range)) found.add(key, value)
    await this.#close()
    if (found.hex() !== written.hex()) throw new Error("it has not kept this node's own records")
    await fs.mkdir(this.#at('lock'))
    await fs.symlink(join(this.#location, 'LOCK'), this.#at('lock/LOCK'))
  }

  /**
   * Atomically replaces the closed store by this image, with one rename. LevelDB deletes unreferenced files when it
   * opens, so a crash needs no recovery.
   */
  async install (): Promise<void> {
    // An empty database holds the store's lock meanwhile: another process may be waiting for it.
    const lock = new this.#Store(this.#at('lock'), {})
    await lock.open()
    try {
      const manifest = new Manifest(this.#directory)
      await manifest.update()
      const tables = [...manifest.tables.values()].sort((a, b) => a.number - b.number)
      const first = await highestNumber(this.#location) + 1
      const { name, bytes } = manifestOf({ tables, sequence: manifest.sequence }, first)
      await writeSynced(this.#at('next-manifest'), [bytes])
      await writeSynced(this.#at('next-current'), [`${name}\n`])
      const installed = summaryOf(tables.map((table, i) => ({ ...table, number: first + i })))
      if (!this.#hadSplits) new CheckedMarker(join(this.#location, 'quorum-level')).write(installed)
      this.#hasMovedFiles = true
      await syncDirectory(this.#location, async () => {
        for (const [i, { number }] of tables.entries()) await this.#move(nameOf(number), nameOf(first + i))
        await this.#move('next-manifest', name)
      })
      await syncDirectory(this.#location, async () => {
        this.isInstalled = true
        await this.#move('next-current', 'CURRENT')
      })
    } finally {
      await lock.close()
    }
  }

  /**
   * Deletes the staging files. If the store is closed, leaves those of an unfinished installation for the next start.
   */
  async remove (isStoreOpen: boolean): Promise<void> {
    await this.#close()
    if (this.#hasMovedFiles && !isStoreOpen) return
    if (this.#hasMovedFiles) await removeUnusedManifests(this.#location)
    await removeImageDirectory(this.#directory)
  }

  async #open (): Promise<Database> {
    this.#db = new this.#Store(this.#directory, { keyEncoding: 'view', valueEncoding: 'view', createIfMissing: false })
    await this.#db.open()
    return this.#db
  }

  async #close (): Promise<void> {
    if (this.#db === null) return
    await this.#db.close()
    this.#db = null
    const tail = ManifestTail.open(this.#directory)
    try {
      this.#hadSplits ||= tail?.read()?.splits.length !== 0
    } finally {
      tail?.close()
    }
  }

  #move (from: string, to: string): Promise<void> { return fs.rename(this.#at(from), join(this.#location, to)) }

  #at (name: string): string { return join(this.#directory, name) }
}
