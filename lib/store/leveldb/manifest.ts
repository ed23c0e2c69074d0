import type { FileHandle } from 'node:fs/promises'
import { open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { readAt, retryIfBusy, unless } from '../../files/disk.ts'
import { crc32c } from '../../wire/crc32c.ts'
import { RecordCursor, Damage, isChecksum } from './format.ts'
import { userKeyOf } from './internal-key.ts'

export const BLOCK_BYTES = 32 * 1024
export const HEADER_BYTES = 7
/** One read takes this much, or more if a record is longer. */
export const READ_BYTES = 4 * BLOCK_BYTES
export const COMPARATOR = 'leveldb.BytewiseComparator'
export const fragments = { zero: 0, full: 1, first: 2, middle: 3, last: 4 } as const
export const tags = {
  comparator: 1, log: 2, nextFile: 3, lastSequence: 4, compactPointer: 5, deletedTable: 6, newTable: 7, previousLog: 9
} as const

/** A table that belongs to the database. LevelDB lists one only when it is complete, and never changes it. */
export interface Table {
  readonly number: number
  readonly level: number
  readonly size: number
  readonly smallest: Uint8Array
  readonly largest: Uint8Array
  /** `smallest` and `largest` as internal keys, with sequence number and type. */
  readonly bounds: readonly [Uint8Array, Uint8Array]
}

/** One record of the MANIFEST. A table that moves to another level is both deleted and added. */
export interface Edit {
  readonly added: Table[]
  /** The numbers of tables. */
  readonly deleted: number[]
  log?: number
  sequence?: number
}

/** Follows a database's MANIFEST, in which LevelDB records each table that it adds or removes. Only reads. */
export class Manifest {
  /** The live tables, by file number. */
  readonly tables = new Map<number, Table>()
  /** The file's name; empty if the directory has no CURRENT. */
  name = ''
  /** The number of the oldest write-ahead log that is not in a table yet. */
  log = 0
  /** No entry in the tables has a higher sequence number. */
  sequence = 0
  /** Whether the file has LevelDB's own format, rather than a fork's. */
  isKnown = true
  readonly #location: string
  /** The end of the last record that was read. */
  #end = 0
  #updating: Promise<unknown> = Promise.resolve()

  constructor (location: string) {
    this.#location = location
  }

  /** Reads what was appended since the last call. Throws a `Damage` if CURRENT or the MANIFEST is damaged. */
  update (): Promise<void> {
    const update = this.#updating.then(() => this.#update())
    this.#updating = Promise.allSettled([update])
    return update
  }

  async #update (): Promise<void> {
    const name = await this.#readCurrent()
    if (name !== this.name) {
      this.tables.clear()
      Object.assign(this, { name, log: 0, isKnown: true })
      this.#end = 0
    }
    if (name === '' || !this.isKnown) return
    const file = await unless(['ENOENT'], retryIfBusy(() => open(join(this.#location, name))))
    if (file === undefined) {
      // Each opening of the database names a new MANIFEST in CURRENT, and then deletes the old one.
      if (await this.#readCurrent() !== name) return await this.#update()
      throw new Damage(`${name} is missing`)
    }
    try {
      for await (const { record, end } of recordsFrom(file, this.#end)) {
        const edit = readEdit(record)
        this.isKnown = edit !== null
        if (edit === null) return
        applyEdit(this.tables, edit)
        this.log = edit.log ?? this.log
        this.sequence = edit.sequence ?? this.sequence
        this.#end = end
      }
      if (this.#end === 0) throw new Damage('it has no complete record')
    } catch (error) {
      throw error instanceof Damage ? new Damage(`${name}: ${error.message}`) : error
    } finally {
      await file.close()
    }
  }

  async #readCurrent (): Promise<string> {
    const current = await unless(['ENOENT'], retryIfBusy(() => readFile(join(this.#location, 'CURRENT'), 'latin1')))
    if (current !== undefined && !/^MANIFEST-\d+\n$/.test(current)) throw new Damage('CURRENT names no MANIFEST')
    return current?.trimEnd() ?? ''
  }
}

/** Null if the record has something that LevelDB does not write. */
export function readEdit (record: Uint8Array): Edit | null {
  const cursor = new RecordCursor(record)
  const edit: Edit = { added: [], deleted: [] }
  const text = (): Uint8Array => cursor.bytes(cursor.varint())
  while (!cursor.isAtEnd) {
    switch (cursor.varint()) {
      case tags.comparator:
        if (new TextDecoder().decode(text()) !== COMPARATOR) return null
        break
      case tags.log:
        edit.log = cursor.varint()
        break
      case tags.lastSequence:
        edit.sequence = cursor.varint()
        break
      case tags.nextFile:
      case tags.previousLog:
        cursor.varint()
        break
      case tags.compactPointer:
        cursor.varint()
        text()
        break
      case tags.deletedTable:
        cursor.varint()
        edit.deleted.push(cursor.varint())
        break
      case tags.newTable: {
        const [level, number, size] = [cursor.varint(), cursor.varint(), cursor.varint()]
        const bounds = [text().slice(), text().slice()] as const
        edit.added.push({ number, level, size, bounds, smallest: userKeyOf(bounds[0]), largest: userKeyOf(bounds[1]) })
        break
      }
      default:
        return null
    }
  }
  return edit
}

export function applyEdit (tables: Map<number, Table>, { added, deleted }: Edit): void {
  for (const number of deleted) tables.delete(number)
  for (const table of added) tables.set(table.number, table)
}

/** The complete records of a MANIFEST or a write-ahead log, from the position `end`, where a record ends. */
export async function * recordsFrom (
  file: FileHandle, end: number
): AsyncGenerator<{ record: Uint8Array, end: number }> {
  for (let size = READ_BYTES, isLast = false; !isLast;) {
    const start = end
    const bytes = await readAt(file, new Uint8Array(size), start)
    for (const found of recordsIn(bytes, start)) {
      yield found
      end = found.end
    }
    isLast = bytes.length < size
    if (end === start) size *= 2
  }
}

/**
 * The complete records in `bytes`, which were read from the position `start` of the file, where a record ends. A record
 * consists of fragments, none of which crosses the end of a block. An incomplete record at the end, or zeros there, are
 * not damage: LevelDB is writing it, or was when it crashed.
 */
export function * recordsIn (bytes: Uint8Array, start: number): Generator<{ record: Uint8Array, end: number }> {
  let parts: Uint8Array[] = []
  let hasZeros = false
  for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
    const room = BLOCK_BYTES - (start + at) % BLOCK_BYTES
    const header = new RecordCursor(bytes.subarray(at + 4))
    const [length, type] = [HEADER_BYTES + header.fixed(2), header.byte()]
    if (room < HEADER_BYTES || (type === fragments.zero && length === HEADER_BYTES)) {
      hasZeros ||= room >= HEADER_BYTES
      at += room
      continue
    }
    if (length <= room && at + length > bytes.length) return
    const fragment = bytes.subarray(at, at + length)
    const isFirst = type === fragments.full || type === fragments.first
    const isInPlace = length <= room && !hasZeros && isFirst === (parts.length === 0)
    if (!isInPlace || !isChecksum(fragment, crc32c(fragment, 0, HEADER_BYTES - 1))) {
      throw new Damage(`its record at byte ${start + at} is damaged`)
    }
    parts.push(fragment.subarray(HEADER_BYTES))
    at += length
    if (type !== fragments.full && type !== fragments.last) continue
    // Not a Buffer, whose `slice()` would keep the whole record in memory.
    yield { record: new Uint8Array(Buffer.concat(parts)), end: start + at }
    parts = []
  }
}
