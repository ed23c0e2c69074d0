import type { FileHandle } from 'node:fs/promises'
import { open, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32c } from '../../wire/crc32c.ts'
import { unless, untilFree } from '../system-files.ts'
import { Cursor, Damage, isChecksum, readAt } from './format.ts'

export const BLOCK_BYTES = 32 * 1024
export const HEADER_BYTES = 7
const READ_BYTES = 4 * BLOCK_BYTES
export const COMPARATOR = 'leveldb.BytewiseComparator'
export const fragments = { zero: 0, full: 1, first: 2, middle: 3, last: 4 } as const
export const tags = {
  comparator: 1, log: 2, nextFile: 3, lastSequence: 4, compactPointer: 5, deletedTable: 6, newTable: 7, previousLog: 9
} as const
/** A key in a table ends with its sequence number and type. */
const KEY_SUFFIX_BYTES = 8

/** A table that belongs to the database. LevelDB lists one only when it is complete, and never changes it. */
export interface Table {
  readonly number: number
  readonly level: number
  readonly size: number
  readonly smallest: Uint8Array
  readonly largest: Uint8Array
  /** The same two keys, each with its sequence number and type. */
  readonly bounds: readonly [Uint8Array, Uint8Array]
}

/** Follows a database's MANIFEST, in which LevelDB records each table that it adds or removes. Only reads. */
export class Manifest {
  /** By number. */
  readonly tables = new Map<number, Table>()
  /** The file's name; empty if the directory has no CURRENT. */
  name = ''
  /** The number of the oldest write-ahead log that is not in a table yet. */
  log = 0
  /** No entry in the tables has a higher sequence number. */
  sequence = 0
  /** False for another store's dialect, of which nothing is assumed. */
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
    const file = await unless(['ENOENT'], untilFree(() => open(join(this.#location, name))))
    if (file === undefined) {
      // Each opening of the database names a new MANIFEST in CURRENT, and then deletes the old one.
      if (await this.#readCurrent() !== name) return await this.#update()
      throw new Damage(`${name} is missing`)
    }
    try {
      for await (const { record, end } of readRecords(file, this.#end)) {
        if (!(this.isKnown = this.#apply(new Cursor(record)))) return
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
    const current = await unless(['ENOENT'], untilFree(() => readFile(join(this.#location, 'CURRENT'), 'latin1')))
    if (current !== undefined && !/^MANIFEST-\d+\n$/.test(current)) throw new Damage('CURRENT names no MANIFEST')
    return current?.trimEnd() ?? ''
  }

  /** Returns false if the record has something that LevelDB does not write. */
  #apply (edit: Cursor): boolean {
    const text = (): Uint8Array => edit.bytes(edit.varint())
    const key = (bound: Uint8Array): Uint8Array => bound.subarray(0, -KEY_SUFFIX_BYTES)
    while (!edit.isAtEnd) {
      switch (edit.varint()) {
        case tags.comparator:
          if (new TextDecoder().decode(text()) !== COMPARATOR) return false
          break
        case tags.log:
          this.log = edit.varint()
          break
        case tags.lastSequence:
          this.sequence = edit.varint()
          break
        case tags.nextFile:
        case tags.previousLog:
          edit.varint()
          break
        case tags.compactPointer:
          edit.varint()
          text()
          break
        case tags.deletedTable:
          // A table that moves to another level is deleted first, and then added.
          edit.varint()
          this.tables.delete(edit.varint())
          break
        case tags.newTable: {
          const [level, number, size] = [edit.varint(), edit.varint(), edit.varint()]
          const bounds = [text().slice(), text().slice()] as const
          this.tables.set(number, { number, level, size, bounds, smallest: key(bounds[0]), largest: key(bounds[1]) })
          break
        }
        default:
          return false
      }
    }
    return true
  }
}

/**
 * The records from a position on. A record consists of fragments, none of which crosses the end of a block. An
 * incomplete record at the end, or zeros there, are no damage: LevelDB is writing it, or was when it crashed.
 */
async function * readRecords (file: FileHandle, from: number): AsyncGenerator<{ record: Uint8Array, end: number }> {
  let parts: Uint8Array[] = []
  let hasZeros = false
  for (let start = from, isLast = false; !isLast;) {
    const buffer = new Uint8Array(READ_BYTES - start % BLOCK_BYTES)
    const bytes = await readAt(file, buffer, start)
    isLast = bytes.length < buffer.length
    for (let at = 0; at + HEADER_BYTES <= bytes.length;) {
      const room = BLOCK_BYTES - (start + at) % BLOCK_BYTES
      const header = new Cursor(bytes.subarray(at + 4))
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
      // A copy that is no Buffer, whose slice() would keep all of it in memory.
      yield { record: new Uint8Array(Buffer.concat(parts)), end: start + at }
      parts = []
    }
    start += bytes.length
  }
}
