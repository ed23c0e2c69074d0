// Checks the received tables of an image against the layout that its source offered. See `spec/images.md`, "The check
// of the offer".
import fs from 'node:fs/promises'
import { compareBytes } from '../../base/bytes.ts'
import type { Throttle } from '../store-guard.ts'
import { RecordCursor, Damage } from './format.ts'
import { sequenceOf, SUFFIX_BYTES } from './internal-key.ts'
import type { ImageLayout, ImageTable } from './manifest-writer.ts'
import { dataBlocks, entriesOf } from './table.ts'

/** The check has all tables of level 0 open at once. LevelDB stops writes at 12. */
const LEVEL_0_TABLES_MAX = 64

interface TableFile extends ImageTable {
  readonly path: string
}

/**
 * Reads every key of the tables, which must have passed `checkTable()`, and returns their highest sequence number.
 * Throws a `Damage` unless LevelDB would find the newest version of each key through a MANIFEST with this layout.
 */
export async function checkLayout (
  layout: ImageLayout,
  pathOf: (index: number) => string,
  pace: Throttle
): Promise<number> {
  const runs = sortedRuns(layout.tables.map((table, index) => ({ ...table, path: pathOf(index) })))
    .map((tables, rank) => new SortedRun(tables, rank, pace))
  try {
    await checkVersionOrder(runs)
  } finally {
    await Promise.all(runs.map(run => run.close()))
  }
  const highest = Math.max(0, ...runs.map(run => run.highestSequence))
  if (highest > layout.sequence) throw new Damage('a table has an entry after the last sequence number of the offer')
  return highest
}

/** In the order in which `get()` searches: each table of level 0, the newest first, and then each other level. */
function sortedRuns (tables: readonly TableFile[]): TableFile[][] {
  const runs = tables.filter(({ level }) => level === 0).reverse().map(table => [table])
  if (runs.length > LEVEL_0_TABLES_MAX) throw new Error(`it has more than ${LEVEL_0_TABLES_MAX} tables at level 0`)
  for (const level of [...new Set(tables.map(({ level }) => level))].filter(level => level > 0).sort((a, b) => a - b)) {
    const run = tables.filter(table => table.level === level).sort((a, b) => compareInternal(a.bounds[0], b.bounds[0]))
    if (run.slice(1).some(({ bounds }, i) => compareInternal((run[i] as TableFile).bounds[1], bounds[0]) >= 0)) {
      throw new Damage(`the tables that the offer has at level ${level} overlap`)
    }
    runs.push(run)
  }
  return runs
}

/** Merges the runs. Where two have the same key, the one that is searched first must have its newest version. */
async function checkVersionOrder (runs: readonly SortedRun[]): Promise<void> {
  const queue: SortedRun[] = []
  const enqueue = (run: SortedRun): void => {
    let at = queue.length
    for (; at > 0; at--) {
      const other = queue[at - 1] as SortedRun
      if ((run.compareKey(other) || run.rank - other.rank) < 0) break
      queue[at] = other
    }
    queue[at] = run
  }
  for (const run of runs) if (await run.nextBlock()) enqueue(run)
  /** The last key that several runs have, with the sequence number of the version that `get()` finds. */
  let found: { key: Uint8Array, sequence: number } | null = null
  // The queue is in descending order, so its last run has the smallest key.
  for (let run = queue.pop(); run !== undefined; run = queue.pop()) {
    const second = queue.at(-1)
    if (second !== undefined && run.compareKey(second) === 0) {
      if (found === null || compareBytes(found.key, run.key) !== 0) {
        found = { key: run.key.slice(), sequence: run.sequence }
      }
      if (found.sequence < second.sequence) {
        throw new Damage('the levels of the offer put an older version of a key above a newer one')
      }
    }
    if (run.nextInBlock() || await run.nextBlock()) enqueue(run)
  }
}

/** A cursor over the keys of tables that do not overlap. It checks each table's bounds on its way. */
class SortedRun {
  /** A run with a lower rank is searched earlier. */
  readonly rank: number
  /** The current entry's sequence number. */
  sequence = 0
  highestSequence = 0
  readonly #blocks: AsyncGenerator<undefined, void>
  #entries = new RecordCursor(new Uint8Array(0))
  /** A buffer that begins with the current internal key. */
  #key = new Uint8Array(256)
  #keyLength = 0

  constructor (tables: readonly TableFile[], rank: number, pace: Throttle) {
    this.rank = rank
    this.#blocks = this.#read(tables, pace)
  }

  /** The user's key of the current entry. Valid until the next move. */
  get key (): Uint8Array { return this.#key.subarray(0, this.#keyLength - SUFFIX_BYTES) }

  /** Moves to the next entry. False at the end of the block. */
  nextInBlock (): boolean {
    const entries = this.#entries
    if (entries.isAtEnd) return false
    const shared = entries.varint()
    const length = shared + entries.varint()
    const valueLength = entries.varint()
    if (shared > this.#keyLength || length < SUFFIX_BYTES) throw new Damage('a table has a malformed key')
    if (length > this.#key.length) {
      const larger = new Uint8Array(2 * length)
      larger.set(this.#key)
      this.#key = larger
    }
    const key = this.#key
    for (let at = shared; at < length; at++) key[at] = entries.byte()
    entries.skip(valueLength)
    this.#keyLength = length
    this.sequence = sequenceOf(key, length)
    this.highestSequence = Math.max(this.highestSequence, this.sequence)
    return true
  }

  /** Moves to the first entry of the next block. False at the end of the run. */
  async nextBlock (): Promise<boolean> { return (await this.#blocks.next()).done !== true }

  /** Compares the current keys, without their sequence numbers. */
  compareKey (other: SortedRun): number {
    const ours = this.#key
    const theirs = other.#key
    const common = Math.min(this.#keyLength, other.#keyLength) - SUFFIX_BYTES
    for (let at = 0; at < common; at++) {
      if (ours[at] !== theirs[at]) return (ours[at] as number) - (theirs[at] as number)
    }
    return this.#keyLength - other.#keyLength
  }

  async close (): Promise<void> { await this.#blocks.return() }

  /** Pauses at the first entry of each block, and must be resumed at its last. */
  async * #read (tables: readonly TableFile[], pace: Throttle): AsyncGenerator<undefined, void> {
    for (const { path, size, bounds } of tables) {
      const file = await fs.open(path)
      try {
        let isEmpty = true
        for await (const block of dataBlocks(file, size, pace)) {
          this.#entries = new RecordCursor(entriesOf(block))
          if (!this.nextInBlock()) continue
          if (isEmpty) this.#assertKey(bounds[0], 'smallest')
          isEmpty = false
          yield
        }
        if (isEmpty) throw new Damage('a table is empty')
        this.#assertKey(bounds[1], 'largest')
      } finally {
        await file.close()
      }
    }
  }

  #assertKey (bound: Uint8Array, name: string): void {
    if (compareBytes(this.#key.subarray(0, this.#keyLength), bound) !== 0) {
      throw new Damage(`the ${name} key of a table is not that of the offer`)
    }
  }
}

/** LevelDB's order of internal keys: by the user's key, and the newer version first. */
function compareInternal (a: Uint8Array, b: Uint8Array): number {
  return compareBytes(a.subarray(0, -SUFFIX_BYTES), b.subarray(0, -SUFFIX_BYTES)) ||
    sequenceOf(b, b.length) - sequenceOf(a, a.length)
}
