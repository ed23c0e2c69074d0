import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { join } from 'node:path'
import { compareBytes } from '../../base/bytes.ts'
import { Damage } from './format.ts'
import { sequenceOf } from './internal-key.ts'
import type { Edit, Table } from './manifest.ts'
import { applyEdit, READ_BYTES, readEdit, recordsIn } from './manifest.ts'

/** A key whose versions a compaction has spread over two tables of one level. See `spec/leveldb.md`, "Split keys". */
export interface Split {
  readonly key: Uint8Array
  /** The table that ends with the key, and the sequence number of its last version there. */
  readonly newer: Table
  readonly newerSequence: number
  /** The table that begins with the key, and the sequence number of its first version there. */
  readonly older: Table
  readonly olderSequence: number
}

export interface ManifestChanges {
  /** The new split keys, except those whose two tables were then compacted together. */
  readonly splits: Split[]
  /** Whether a compaction has ended. If not, a memtable was written to a table. */
  readonly hasCompaction: boolean
}

/** A set of tables, reduced to what a later start needs to know of it. */
export interface TablesSummary {
  /** Equal only for the same tables on the same levels. */
  readonly fingerprint: string
  /** Whether a table below level 0 overlaps a deeper one. If not, no old version can hide a newer one. */
  readonly hasOverlap: boolean
}

const probe = new Uint8Array(1)

/**
 * Tails a MANIFEST synchronously, so that database reads can consult it. LevelDB appends a record before it uses the
 * tables named in it.
 */
export class ManifestTail {
  readonly tables = new Map<number, Table>()
  /** The number of the oldest write-ahead log that is not in a table yet. */
  log = 0
  /** No entry in the tables has a higher sequence number. */
  sequence = 0
  /** The tables that the last record has removed. LevelDB goes on reading them until it has synced that record. */
  replaced: readonly Table[] = []
  /** The tables that the database had when it was opened. Null until `read()` has found them. */
  atOpening: TablesSummary | null = null
  /** False if the file is damaged (the table check reports that), has an unknown format, or is closed. */
  isReadable = true
  readonly #fd: number
  #isOpen = true
  /** The end of the last complete record. */
  #end = 0

  /** The MANIFEST that CURRENT names; null if there is none. It stays readable when LevelDB deletes it. */
  static open (location: string): ManifestTail | null {
    try {
      const name = fs.readFileSync(join(location, 'CURRENT'), 'latin1').trimEnd()
      return /^MANIFEST-\d+$/.test(name) ? new ManifestTail(fs.openSync(join(location, name), 'r')) : null
    } catch (error) {
      if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return null
      throw error
    }
  }

  private constructor (fd: number) {
    this.#fd = fd
  }

  /** Reads new records. Returns null, after one system call, if there are none. */
  read (): ManifestChanges | null {
    if (!this.isReadable || fs.readSync(this.#fd, probe, 0, 1, this.#end) === 0) return null
    const before = this.#end
    const splits = new Map<number, Split>()
    let hasCompaction = false
    try {
      for (const edit of this.#edits()) {
        for (const number of edit.deleted) {
          const split = splits.get(number)
          if (split !== undefined && this.isInPlace(split) && edit.deleted.includes(split.older.number)) {
            splits.delete(number)
          }
        }
        this.replaced = edit.deleted.flatMap(number => this.tables.get(number) ?? [])
        this.sequence = edit.sequence ?? this.sequence
        applyEdit(this.tables, edit)
        this.log = edit.log ?? this.log
        this.atOpening ??= summaryOf(this.tables.values())
        hasCompaction ||= edit.deleted.length > 0
        for (const split of splitsAmong(edit.added)) splits.set(split.newer.number, split)
      }
    } catch (error) {
      if (!(error instanceof Damage)) throw error
      this.isReadable = false
    }
    return this.#end === before ? null : { splits: [...splits.values()], hasCompaction }
  }

  /** Whether the newer table is still on its original LSM level. While it is, reads of the key are correct. */
  isInPlace ({ newer }: Split): boolean {
    return this.tables.get(newer.number)?.level === newer.level
  }

  /** Idempotent: the descriptor's number may belong to another file by the second call. */
  close (): void {
    if (!this.#isOpen) return
    this.#isOpen = this.isReadable = false
    try {
      fs.closeSync(this.#fd)
    } catch {
      // The system releases the descriptor even then, and nothing was written through it.
    }
  }

  * #edits (): Generator<Edit> {
    for (let size = READ_BYTES, isLast = false; !isLast;) {
      const start = this.#end
      const buffer = Buffer.allocUnsafe(size)
      const length = fs.readSync(this.#fd, buffer, 0, size, start)
      for (const { record, end } of recordsIn(buffer.subarray(0, length), start)) {
        const edit = readEdit(record)
        if (edit === null) throw new Damage('a record has an unknown field')
        yield edit
        this.#end = end
      }
      isLast = length < size
      if (this.#end === start) size *= 2
    }
  }
}

export function summaryOf (tables: Iterable<Table>): TablesSummary {
  const sorted = [...tables].sort((a, b) => compareBytes(a.smallest, b.smallest) || a.number - b.number)
  const hash = createHash('sha256')
  // For each level, the end of its last table so far.
  const ends = new Map<number, Uint8Array>()
  let hasOverlap = false
  for (const { level, number, size, bounds, smallest, largest } of sorted) {
    hash.update(`${level} ${number} ${size} `).update(bounds[0]).update(bounds[1])
    if (level === 0) continue
    for (const [other, end] of ends) hasOverlap ||= other !== level && compareBytes(end, smallest) >= 0
    if (compareBytes(ends.get(level) ?? largest, largest) <= 0) ends.set(level, largest)
  }
  return { fingerprint: hash.digest('hex'), hasOverlap }
}

function splitsAmong (tables: readonly Table[]): Split[] {
  const sorted = tables.filter(({ level }) => level > 0).sort((a, b) =>
    a.level - b.level || compareBytes(a.smallest, b.smallest) || sequenceOf(b.bounds[0]) - sequenceOf(a.bounds[0]))
  return sorted.slice(1).flatMap((older, i) => {
    const newer = sorted[i] as Table
    if (newer.level !== older.level || compareBytes(newer.largest, older.smallest) !== 0) return []
    const [newerSequence, olderSequence] = [sequenceOf(newer.bounds[1]), sequenceOf(older.bounds[0])]
    return [{ key: older.smallest, newer, newerSequence, older, olderSequence }]
  })
}
