import { open, readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Range } from '../../../add-ons/archive/dump.ts'
import { dump } from '../../../add-ons/archive/dump.ts'
import type { Put } from '../../../add-ons/http-api/protocol.ts'
import { bytesOf } from '../../../add-ons/http-api/protocol.ts'
import type { AnyLevel } from '../../../base/any-level.ts'
import { unless } from '../../../files/disk.ts'
import { isUnreadable, nameOf, TableChecker } from '../../../store/leveldb/checker.ts'
import { DamageMarker } from '../../../store/leveldb/damage-marker.ts'
import { Damage } from '../../../store/leveldb/format.ts'
import { readOpening } from '../../../store/leveldb/info-log.ts'
import type { Table } from '../../../store/leveldb/manifest.ts'
import { disorderedBlocks } from '../../../store/leveldb/table.ts'
import { corruptionIn } from '../../../store/store-error.ts'
import type { Output } from '../output.ts'

/** LevelDB skips a block of this type. */
const UNKNOWN_COMPRESSION = 0xff

/** Reports damage in a directory, but lets a dump continue, since this may be the data's last copy. */
export class Salvage {
  /** Whether the directory may lack acknowledged writes that its node has logged. */
  mayLackWrites = false
  readonly #directory: string
  readonly #output: Output
  readonly #damagedTables: Table[] = []
  #isDamaged = false

  constructor (directory: string, output: Output) {
    this.#directory = directory
    this.#output = output
  }

  get isDamaged (): boolean { return this.#isDamaged }

  /** Call it first: LevelDB verifies no checksums as it reads, and a damaged block can abort the process. */
  async checkFiles (): Promise<void> {
    const checker = new TableChecker(this.#directory)
    for (const table of await checker.survey().catch(this.tolerate) ?? []) {
      await checker.check(table, () => {}).catch((error: unknown) => {
        this.tolerate(error)
        this.#damagedTables.push(table)
      })
    }
    // A compaction gives damaged data new checksums, so an earlier finding of a node counts too.
    for (const name of (await readdir(this.#directory)).filter(name => /^quorum-level(-[\da-f]+)?$/.test(name))) {
      const reason = new DamageMarker(join(this.#directory, name)).peek()
      if (reason !== null) this.#report(`${reason} (found earlier by its node)`)
    }
  }

  /**
   * Disables blocks with out-of-order keys, before `shadow` is opened. Iterators skip all keys below their last one, so
   * one corrupted large key would hide the rest of the database.
   */
  async skipDisorderedBlocks (shadow: string): Promise<void> {
    for (const { number, size } of this.#damagedTables) {
      const path = join(shadow, nameOf(number))
      const bytes = await withoutDisorder(path, size).catch(this.tolerate)
      if (bytes === undefined) continue
      // Unlink first: the path may link to the original.
      await rm(path)
      await writeFile(path, bytes, { flag: 'wx' })
    }
  }

  /** Reports what LevelDB skipped while opening `shadow`, which only its info log reveals. */
  async checkOpening (shadow: string): Promise<void> {
    const { droppedBytes } = await readOpening(shadow, 0)
    if (droppedBytes > 0) this.#report(`LevelDB skips ${droppedBytes} bytes of its write-ahead log`)
  }

  /** The lines of all entries that can be read. */
  async * dump (db: AnyLevel, range: Range): AsyncGenerator<string> {
    let last: string | undefined
    try {
      // Disable read-ahead: an iterator skips bad blocks and fails at its end, dropping its buffered entries.
      for await (last of dump(db, { ...range, ...this.#isDamaged && { highWaterMarkBytes: 0 } })) yield last
    } catch (error) {
      this.tolerate(error)
      if (range.ttl !== true) return
      // Retry without TTLs, since only a TTL record may be unreadable.
      this.#output.note('Any further entries are written without their TTLs')
      const key = last === undefined ? null : bytesOf((JSON.parse(last) as Put).key)
      yield * this.dump(db, { ...range, ttl: false, ...key && { gte: Buffer.concat([key, Buffer.alloc(1)]) } })
    }
  }

  /** Reports an error that may come from damage, and throws any other. */
  readonly tolerate = (error: unknown): undefined => {
    if (!this.#isDamaged && !(error instanceof Damage) && !isUnreadable(error) && corruptionIn(error) === null) {
      throw error
    }
    this.#report((error as Error).message)
  }

  #report (finding: string): void {
    this.#isDamaged = true
    this.#output.note(`${this.#directory} is damaged: ${finding}`)
  }
}

/** The bytes of a table, changed so that LevelDB skips its disordered blocks. Undefined if none can be found. */
async function withoutDisorder (path: string, size: number): Promise<Buffer | undefined> {
  const file = await unless(['ENOENT'], open(path))
  if (file === undefined) return undefined
  try {
    const positions = disorderedBlocks(file.fd, size)
    if (positions.length === 0) return undefined
    const bytes = await file.readFile()
    for (const position of positions) bytes[position] = UNKNOWN_COMPRESSION
    return bytes
  } catch (error) {
    // `checkFiles()` has already reported this damage.
    if (error instanceof Damage) return undefined
    throw error
  } finally {
    await file.close()
  }
}
