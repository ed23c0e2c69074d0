// Reads the versions of keys from LevelDB's files, synchronously. Its API shows only the one that a read picks.
import { closeSync, openSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { compareBytes } from '../../base/bytes.ts'
import { nameOf } from './checker.ts'
import { RecordCursor, Damage } from './format.ts'
import { isDeletion, sequenceOf, userKeyOf } from './internal-key.ts'
import type { Table } from './manifest.ts'
import { recordsIn } from './manifest.ts'
import type { Pair } from './table.ts'
import { entriesBetween } from './table.ts'

/** One write of a key. */
export interface Version {
  readonly key: Uint8Array
  readonly sequence: number
  /** Null for a deletion. */
  readonly value: Uint8Array | null
}

/**
 * Yields all versions of the keys from `first` to `last`, block by block. Calls `list` again if a compaction deletes a
 * table before it is opened.
 */
export function * tableVersions (
  location: string, list: () => Iterable<Table>, first: Uint8Array, last: Uint8Array
): Generator<Version[], void> {
  const opened: Array<[fd: number, table: Table]> = []
  try {
    for (const table of [...list()]) {
      if (compareBytes(table.largest, first) < 0 || compareBytes(table.smallest, last) > 0) continue
      const name = nameOf(table.number)
      const fd = openTable(location, table)
      if (fd !== null) {
        opened.push([fd, table])
        continue
      }
      if ([...list()].some(({ number }) => number === table.number)) throw new Damage(`${name} is missing`)
      return yield * tableVersions(location, list, first, last)
    }
    for (const [fd, { size }] of opened) {
      for (const entries of entriesBetween(fd, size, first, last)) yield entries.map(versionOf)
    }
  } finally {
    for (const [fd] of opened) closeSync(fd)
  }
}

/**
 * The versions of a key in the write-ahead logs from the number `oldest` on, which hold what the memtables do. A log
 * has the framing of a MANIFEST, and each record is a batch: its first sequence number, a count, and its operations.
 */
export function * logVersions (location: string, oldest: number, key: Uint8Array): Generator<Version, void> {
  for (const name of readdirSync(location).filter(name => Number(/^(\d+)\.log$/.exec(name)?.[1]) >= oldest)) {
    const bytes = unlessMissing(() => readFileSync(join(location, name)))
    for (const { record } of recordsIn(bytes ?? new Uint8Array(0), 0)) {
      const batch = new RecordCursor(record)
      let sequence = batch.fixed(8)
      for (batch.skip(4); !batch.isAtEnd; sequence++) {
        const isPut = batch.byte() === 1
        const found = batch.bytes(batch.varint())
        const value = isPut ? batch.bytes(batch.varint()) : null
        if (compareBytes(found, key) === 0) yield { key, sequence, value }
      }
    }
  }
}

export function versionOf ([key, value]: Pair): Version {
  return { key: userKeyOf(key), sequence: sequenceOf(key), value: isDeletion(key) ? null : value }
}

/** The descriptor of a table's file; null if it is missing. */
export function openTable (location: string, { number }: Table): number | null {
  const open = (name: string): number | null => unlessMissing(() => openSync(join(location, name), 'r'))
  return open(nameOf(number)) ?? open(nameOf(number).replace('.ldb', '.sst'))
}

function unlessMissing<Result> (read: () => Result): Result | null {
  try {
    return read()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}
