import { countWhile, skipWhile } from '../../base/binary-search.ts'
import { compareBytes } from '../../base/bytes.ts'
import { LazyList } from '../../base/lazy-list.ts'
import type { Entry, Group } from '../../core/model/entry.ts'
import { groupBytes, lastPosition } from '../../core/model/entry.ts'
import { Operations } from '../../core/model/operations.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import type { Operation } from '../../wire/operations.ts'
import { operationAt } from '../../wire/operations.ts'

/** The operations of one logged write that fall within a key range. */
export interface Touch {
  readonly group: Group
  /** The index of the write's entry in `group`. */
  readonly index: number
  /** Where each of the changes begins in the entry's body. */
  readonly offsets: number[]
  readonly changes: LazyList<Operation>
}

/** A key index over consecutive operations of the log. */
interface IndexSegment {
  /** The last log group that this segment covers, as an index into the span's groups. */
  readonly lastGroup: number
  /** The location of each operation and its key, in log order. `FIELDS` gives the layout. */
  readonly fields: Uint32Array
  /** For each operation, the body of its write. */
  readonly bodies: readonly Uint8Array[]
  /** The operations' indexes, sorted by key. */
  readonly sorted: Uint16Array
}

/** Stored per operation: group index, entry index, offset in the body, key start, key end. */
const FIELDS = 5
/** The most operations sorted in one turn of the event loop. */
const SEGMENT_OPS_MAX = 8192
/** A span indexes its groups after this many full scans of them, which is about what indexing costs. */
const SCANS_MAX = 4

/** Consecutive log groups in memory; never empty. Feeds scan them, until enough scans justify an index by key. */
export class CachedLogSpan {
  readonly #groups: Group[] = []
  /** For each group, the bytes of those before it. */
  readonly #offsets: number[] = []
  readonly #nextTurn: () => Promise<void>
  readonly #segments: IndexSegment[] = []
  #bytes = 0
  /** The number of indexed groups. */
  #indexed = 0
  /** The size of the unindexed groups, and the bytes that feeds have scanned in them. */
  #tail = { bytes: 0, scanned: 0 }
  #indexing: Promise<void> | null = null

  constructor (groups: readonly Group[], nextTurn: () => Promise<void>) {
    this.#nextTurn = nextTurn
    for (const group of groups) this.add(group)
  }

  get bytes (): number { return this.#bytes }

  get first (): number { return (this.#groups[0] as Group).first }

  get last (): number { return lastPosition(this.#groups.at(-1) as Group) }

  add (group: Group): void {
    const bytes = groupBytes(group)
    this.#groups.push(group)
    this.#offsets.push(this.#bytes)
    this.#bytes += bytes
    this.#tail.bytes += bytes
  }

  /** The bytes of the groups from this position on. */
  bytesFrom (first: number): number { return this.#bytes - (this.#offsets[this.#groupsBefore(first)] ?? this.#bytes) }

  /** The group that begins at this position. */
  group (first: number): Group | undefined {
    const group = this.#groups[this.#groupsBefore(first)]
    return group?.first === first ? group : undefined
  }

  /**
   * Starts indexing by key once feeds have scanned often enough. While that runs, returns a promise to await before
   * `touches()`.
   */
  prepare (): Promise<void> | null {
    if (this.#tail.scanned > SCANS_MAX * this.#tail.bytes) {
      this.#indexing ??= this.#index().finally(() => { this.#indexing = null })
    }
    return this.#indexing
  }

  /**
   * Returns the writes to `range` in the groups that begin between positions `first` and `end`, and the last position
   * of those groups.
   */
  touches (first: number, end: number, range: KeyRange): { touches: Touch[], last: number } {
    const [from, to] = [this.#groupsBefore(first), this.#groupsBefore(end + 1)]
    const touches: Touch[] = []
    if (from < this.#indexed) {
      const firstSegment = countWhile(this.#segments, segment => segment.lastGroup < from)
      for (const run of this.#segments.slice(firstSegment)) this.#lookUp(run, from, to, range, touches)
    }
    for (const group of this.#groups.slice(Math.max(from, this.#indexed), to)) {
      this.#tail.scanned += groupBytes(group)
      scan(group, range, touches)
    }
    return { touches, last: lastPosition(this.#groups[to - 1] as Group) }
  }

  #groupsBefore (position: number): number {
    return countWhile(this.#groups, group => group.first < position)
  }

  #lookUp (
    { fields, bodies, sorted }: IndexSegment, from: number, to: number, range: KeyRange, touches: Touch[]
  ): void {
    const countBefore = (key: Uint8Array): number => skipWhile(0, sorted.length, i => {
      const at = sorted[i] as number
      const [start, end] = [fields[at * FIELDS + 3] as number, fields[at * FIELDS + 4] as number]
      return compareParts(bodies[at] as Uint8Array, start, end, key, 0, key.length) < 0
    })
    for (const at of sorted.slice(countBefore(range[0]), countBefore(range[1])).sort()) {
      const number = fields[at * FIELDS] as number
      if (number < from || number >= to) continue
      const [index, offset] = [fields[at * FIELDS + 1] as number, fields[at * FIELDS + 2] as number]
      addTouch(touches, this.#groups[number] as Group, index, bodies[at] as Uint8Array, offset)
    }
  }

  async #index (): Promise<void> {
    const [count, bytes] = [this.#groups.length, this.#bytes]
    const segments: IndexSegment[] = []
    let fields: number[] = []
    let bodies: Uint8Array[] = []
    for (let number = this.#indexed; number < count; number++) {
      for (const [index, entry] of (this.#groups[number] as Group).entries.entries()) {
        if (entry.kind !== 'write') continue
        const operations = new Operations(entry.body)
        for (let offset = operations.end; operations.next(); offset = operations.end) {
          fields.push(number, index, offset, operations.keyStart, operations.keyEnd)
          if (bodies.push(entry.body) < SEGMENT_OPS_MAX) continue
          segments.push(segmentOf(fields, bodies))
          fields = []
          bodies = []
          await this.#nextTurn()
        }
      }
    }
    if (bodies.length > 0) segments.push(segmentOf(fields, bodies))
    this.#segments.push(...segments)
    this.#indexed = count
    this.#tail = { bytes: this.#bytes - bytes, scanned: 0 }
  }
}

function segmentOf (numbers: readonly number[], bodies: readonly Uint8Array[]): IndexSegment {
  const fields = Uint32Array.from(numbers)
  const order = bodies.map((_, i) => i).sort((a, b) => compareParts(
    bodies[a] as Uint8Array, fields[a * FIELDS + 3] as number, fields[a * FIELDS + 4] as number,
    bodies[b] as Uint8Array, fields[b * FIELDS + 3] as number, fields[b * FIELDS + 4] as number
  ))
  return { lastGroup: fields[fields.length - FIELDS] as number, fields, bodies, sorted: Uint16Array.from(order) }
}

function scan (group: Group, [from, to]: KeyRange, touches: Touch[]): void {
  for (let index = 0; index < group.entries.length; index++) {
    const entry = group.entries[index] as Entry
    if (entry.kind !== 'write') continue
    const operations = new Operations(entry.body)
    for (let offset = operations.end; operations.next(); offset = operations.end) {
      const { key } = operations
      if (compareBytes(key, from) >= 0 && compareBytes(key, to) < 0) addTouch(touches, group, index, entry.body, offset)
    }
  }
}

function addTouch (touches: Touch[], group: Group, index: number, body: Uint8Array, offset: number): void {
  const last = touches.at(-1)
  if (last?.group === group && last.index === index) last.offsets.push(offset)
  else touches.push(touchOf(group, index, body, [offset]))
}

function touchOf (group: Group, index: number, body: Uint8Array, offsets: number[]): Touch {
  const operations = new Operations(body)
  const changes = new LazyList(offsets, i => {
    operations.end = offsets[i] as number
    operations.next()
    return operationAt(operations)
  })
  return { group, index, offsets, changes }
}

/** Compares slices of two arrays like `compareBytes`, without allocating subarrays. */
function compareParts (a: Uint8Array, i: number, aEnd: number, b: Uint8Array, j: number, bEnd: number): number {
  for (; i < aEnd && j < bEnd; i++, j++) if (a[i] !== b[j]) return (a[i] as number) - (b[j] as number)
  return (aEnd - i) - (bEnd - j)
}
