import { closeSync } from 'node:fs'
import { compareBytes } from '../../base/bytes.ts'
import { nameOf } from './checker.ts'
import { Damage } from './format.ts'
import { isBefore, sequenceOf } from './internal-key.ts'
import type { ManifestTail } from './manifest-tail.ts'
import type { Table } from './manifest.ts'
import { readIndex, seekEntry } from './table.ts'
import type { Version } from './versions.ts'
import { logVersions, openTable, tableVersions, versionOf } from './versions.ts'

const CACHED_INDEX_BYTES_MAX = 4 * 1024 * 1024

/** Two versions of a key, of which the older lies on a higher level. */
export interface VersionInversion {
  /** The version that `get()` finds. */
  readonly upper: Version
  readonly newest: Version
}

/**
 * Finds versions of one key in the files of an open LevelDB, synchronously. A lookup reads about one block for each
 * level, however many versions the key has.
 */
export class VersionLookup {
  readonly #location: string
  readonly #tail: ManifestTail
  readonly #update: () => void
  /** The index blocks of tables, by their numbers. */
  readonly #indexes = new Map<number, Uint8Array>()
  #indexBytes = 0

  /** `update` makes `tail` read its new records. */
  constructor (location: string, tail: ManifestTail, update: () => void) {
    this.#location = location
    this.#tail = tail
    this.#update = update
  }

  /** Whether the tables still have this version. */
  has (key: Uint8Array, sequence: number): boolean {
    return this.#read(key, sequence, () => firstOnEachLevel(this.#tail.tables.values(), key, sequence))
      .some(version => version.sequence === sequence)
  }

  /** The newest version up to a sequence number on each level, in the order in which `get()` searches. */
  byLevel (key: Uint8Array, sequenceMax = Infinity): Version[] {
    return this.#read(key, sequenceMax, () => this.#candidates(key, sequenceMax))
  }

  /** The newest version in the write-ahead logs and the tables. */
  newest (key: Uint8Array): Version | undefined {
    // In this order, because versions move from the logs to the tables.
    return newestOf([...logVersions(this.#location, this.#tail.log, key), ...this.byLevel(key)])
  }

  /** Null if the versions up to this sequence number lie in the right order. */
  findInversion (key: Uint8Array, sequenceMax = Infinity): VersionInversion | null {
    const versions = this.#read(key, sequenceMax, () => {
      const tables = this.#candidates(key, sequenceMax)
      return tables.filter(({ level }) => level > 0).length > 1 ? tables : []
    })
    const [upper] = versions
    const newest = newestOf(versions)
    return upper !== undefined && newest !== undefined && upper.sequence < newest.sequence ? { upper, newest } : null
  }

  /** All versions, block by block. Their number has no bound, so the caller has to yield to the event loop. */
  * all (key: Uint8Array): Generator<Version[], void> {
    yield [...logVersions(this.#location, this.#tail.log, key)]
    yield * tableVersions(this.#location, () => {
      this.#update()
      return this.#tail.tables.values()
    }, key, key)
  }

  #candidates (key: Uint8Array, sequenceMax: number): Table[] {
    const { tables, replaced } = this.#tail
    return [tables.values(), replaced].flatMap(list => firstOnEachLevel(list, key, sequenceMax))
  }

  #read (key: Uint8Array, sequenceMax: number, list: () => Table[]): Version[] {
    this.#update()
    const found: Array<Version & { level: number }> = []
    for (const table of list()) {
      const fd = openTable(this.#location, table)
      if (fd === null) {
        if (!this.#tail.tables.has(table.number)) continue
        this.#update()
        if (this.#tail.tables.has(table.number)) throw new Damage(`${nameOf(table.number)} is missing`)
        return this.#read(key, sequenceMax, list)
      }
      try {
        const entry = seekEntry(fd, this.#indexOf(fd, table), key, sequenceMax)
        if (entry !== null) found.push({ ...versionOf(entry), level: table.level })
      } finally {
        closeSync(fd)
      }
    }
    return found.sort((a, b) => a.level - b.level || b.sequence - a.sequence)
  }

  #indexOf (fd: number, { number, size }: Table): Uint8Array {
    const cached = this.#indexes.get(number)
    if (cached !== undefined) return cached
    const index = readIndex(fd, size)
    this.#indexes.set(number, index)
    this.#indexBytes += index.length
    for (const [oldest, { length }] of this.#indexes) {
      if (this.#indexBytes <= CACHED_INDEX_BYTES_MAX) break
      this.#indexes.delete(oldest)
      this.#indexBytes -= length
    }
    return index
  }
}

/** The tables in which LevelDB would look for this version: any on level 0, and one on each other level. */
function firstOnEachLevel (tables: Iterable<Table>, key: Uint8Array, sequenceMax: number): Table[] {
  return [...tables]
    .filter(({ smallest, largest, bounds }) =>
      compareBytes(smallest, key) <= 0 && compareBytes(largest, key) >= 0 && !isBefore(bounds[1], key, sequenceMax))
    .sort((a, b) =>
      a.level - b.level || compareBytes(a.smallest, b.smallest) || sequenceOf(b.bounds[0]) - sequenceOf(a.bounds[0]))
    .filter(({ level }, i, sorted) => level === 0 || sorted[i - 1]?.level !== level)
}

function newestOf (versions: readonly Version[]): Version | undefined {
  return [...versions].sort((a, b) => b.sequence - a.sequence)[0]
}
