import type { Tree } from '../base/treap.ts'
import { Treap } from '../base/treap.ts'
import type { KeyRange } from '../core/model/read-set.ts'
import { compareBytes } from '../wire/bytes.ts'
import { toHex } from '../wire/hex.ts'
import type { Operation } from '../wire/operations.ts'

/** The keys of a range that may be in the store, in order or in reverse. */
export type Candidates = (range: KeyRange, reverse: boolean) => Iterator<Uint8Array, void, void>

/** What a batch does in the ranges that are watched. */
export type IndexChanges = Array<{ readonly range: WatchedRange, readonly isPut: boolean, readonly key: Uint8Array }>

interface WatchedRange {
  readonly from: Uint8Array
  readonly to: Uint8Array
  /** Null unless it is indexed, or being loaded. */
  index: Index | null
  deletions: number
  /** The deletions before its last read. A bulk deletion has none, so nothing is loaded that no read would use. */
  deletionsAtRead: number
  /** With so many `deletionsRead`, it is loaded. */
  loadThreshold: number
  /** The number of its last read, and how many changes have followed. */
  readAt: number
  unreadChanges: number
}

interface Index {
  keys: Tree<Uint8Array>
  bytes: number
  /** The keys that were deleted while it is being loaded, by their hex digits; null once it is complete. */
  deleted: Set<string> | null
}

const RANGES_MAX = 16
/** So many deleted keys cost an iterator next to nothing. */
const DELETIONS_MIN = 32
/** Each deletion pays for loading so many keys, so a large range with few deletions is left alone. */
const KEYS_PER_DELETION = 16
/** Of one index; each key counts with `KEY_BYTES` more. */
const BYTES_MAX = 8 * 2 ** 20
const KEY_OVERHEAD = 128
const KEYS_MAX = BYTES_MAX / KEY_OVERHEAD
/** The keys of an index of up to this size may be loaded into others too. */
const SHARED_BYTES_MAX = BYTES_MAX / RANGES_MAX
/** A range is forgotten after so many changes without a read, and may be after so many reads of others. */
const IDLE_MAX = 2 ** 16
/** `!`, around the name of a sublevel. */
const SEPARATOR = 0x21

/**
 * Keeps the keys of queue-like ranges in memory: those in which short reads alternate with deletions.
 *
 * An iterator of LevelDB steps over each deleted key until it finds a live one, also beyond its bounds, and does so
 * until a compaction drops them. A get does not. So a short read takes its keys from here, and gets their values.
 *
 * An index may have more keys than the store, never fewer: a key is added before its batch is written, and removed
 * after. Its tree is immutable, so each snapshot keeps the one of its moment. Batches that change the same key must not
 * overlap.
 */
export class KeyIndex {
  readonly #treap = new Treap<Uint8Array>(compareBytes)
  readonly #scan: (range: KeyRange) => AsyncIterable<Uint8Array[]>
  readonly #nextTurn: () => Promise<void>
  readonly #snapshots = new WeakMap<object, Indexed[]>()
  #ranges: WatchedRange[] = []
  #reads = 0
  #batches = 0

  /** `scan`: the keys of a range, from a snapshot that is taken when iterating begins. */
  constructor (scan: (range: KeyRange) => AsyncIterable<Uint8Array[]>, nextTurn: () => Promise<void>) {
    this.#scan = scan
    this.#nextTurn = nextTurn
  }

  /** The store is closed: others may write to it. */
  clear (): void {
    this.#ranges = []
  }

  onSnapshot (snapshot: object): void {
    if (this.#ranges.length > 0) this.#snapshots.set(snapshot, this.#indexed())
  }

  /**
   * A short read of `range` begins. Null if it has to iterate. `within`: a wider range that such reads share; default:
   * its sublevel.
   */
  read (range: KeyRange, snapshot: object | null, within = sublevelOf(range)): Candidates | null {
    this.#reads++
    const isServed = ({ range: watched }: Indexed): boolean => covers(watched, range)
    if (!this.#indexed().some(isServed)) {
      if (within !== null) this.#watch(within)
      this.#watch(range)
    }
    for (const watched of this.#ranges) {
      if (!covers(watched, range)) continue
      watched.readAt = this.#reads
      watched.unreadChanges = 0
      watched.deletionsAtRead = watched.deletions
    }
    this.#loadDue()
    const indexed = (snapshot === null ? this.#indexed() : this.#snapshots.get(snapshot))?.find(isServed)
    return indexed === undefined ? null : ([from, to], reverse) => this.#treap.between(indexed.keys, from, to, reverse)
  }

  /** A batch begins: `note()` each of its operations, unless this returns null, and then `end()` it. */
  begin (): IndexChanges | null {
    this.#batches++
    return this.#ranges.length === 0 ? null : []
  }

  note (changes: IndexChanges, { type, key }: Operation): void {
    for (const range of this.#ranges) {
      if (compareBytes(key, range.to) >= 0 || compareBytes(key, range.from) < 0) continue
      range.unreadChanges++
      if (type === 'del') range.deletions++
      if (range.index === null) continue
      const own = new Uint8Array(key)
      if (type === 'put') this.#add(range, own)
      changes.push({ range, isPut: type === 'put', key: own })
    }
  }

  /** `noted`: null unless the batch was written. */
  end (changes: IndexChanges | null): void {
    this.#batches--
    if (this.#ranges.length === 0) return
    for (const { range, isPut, key } of changes ?? []) {
      // It may have been deleted earlier in this batch.
      if (isPut) this.#add(range, key)
      else this.#remove(range, key)
    }
    this.#ranges = this.#ranges.filter(({ unreadChanges }) => unreadChanges < IDLE_MAX)
    this.#loadDue()
  }

  #loadDue (): void {
    // A batch that is under way may have put keys that neither the scan finds nor `note()` has added.
    if (this.#batches > 0) return
    for (const range of this.#ranges) {
      if (range.index !== null || range.deletionsAtRead < range.loadThreshold) continue
      if (!this.#ranges.some(other => delaysLoad(other, range))) void this.#load(range)
    }
  }

  #indexed (): Indexed[] {
    const complete = this.#ranges.filter(({ index }) => index?.deleted === null)
    return complete.map(range => ({ range, keys: (range.index as Index).keys }))
  }

  #watch ([from, to]: KeyRange): void {
    if (this.#ranges.some(range => compareBytes(range.from, from) === 0 && compareBytes(range.to, to) === 0)) return
    if (this.#ranges.length === RANGES_MAX) {
      // The ranges of bulk deletions, which no read has followed, would otherwise keep out each new queue.
      const worthOf = ({ readAt, deletions, deletionsAtRead, loadThreshold }: WatchedRange): number =>
        this.#reads - readAt > IDLE_MAX ? -1 : deletionsAtRead === 0 && deletions >= loadThreshold ? 0 : deletions
      const least = this.#ranges.reduce((a, b) => (worthOf(a) - worthOf(b) || a.readAt - b.readAt) <= 0 ? a : b)
      this.#ranges = this.#ranges.filter(range => range !== least)
    }
    this.#ranges.push({
      from: new Uint8Array(from),
      to: new Uint8Array(to),
      index: null,
      deletions: 0,
      deletionsAtRead: 0,
      loadThreshold: DELETIONS_MIN,
      readAt: this.#reads,
      unreadChanges: 0
    })
  }

  async #load (range: WatchedRange): Promise<void> {
    const deleted = new Set<string>()
    const index: Index = range.index = { keys: null, bytes: 0, deleted }
    const chunks: Uint8Array[][] = []
    let left = Math.min(BYTES_MAX, range.deletions * KEYS_PER_DELETION * KEY_OVERHEAD)
    try {
      for await (const chunk of this.#scan([range.from, range.to])) {
        chunks.push(chunk)
        for (const key of chunk) left -= key.length + KEY_OVERHEAD
        if (left < 0) return this.#drop(range)
      }
    } catch {
      // Reads go on iterating, and their callers get the error of the store.
      return this.#drop(range)
    }
    for (const [i, chunk] of chunks.entries()) {
      if (i > 0) await this.#nextTurn()
      if (range.index !== index) return
      for (const key of chunk) if (!deleted.has(toHex(key))) this.#add(range, new Uint8Array(key))
    }
    index.deleted = null
    // It serves the reads of these, too.
    this.#ranges = this.#ranges.filter(other => other === range || !covers(range, [other.from, other.to]))
  }

  #drop (range: WatchedRange): void {
    range.index = null
    range.loadThreshold = range.deletions + Math.min(range.deletions + DELETIONS_MIN, KEYS_MAX)
  }

  #add (range: WatchedRange, key: Uint8Array): void {
    const { index } = range
    if (index === null) return
    const before = index.keys
    index.keys = this.#treap.add(before, key)
    if (index.keys !== before) index.bytes += key.length + KEY_OVERHEAD
    if (index.bytes > BYTES_MAX) this.#drop(range)
  }

  #remove ({ index }: WatchedRange, key: Uint8Array): void {
    if (index === null) return
    const before = index.keys
    index.keys = this.#treap.remove(before, key)
    if (index.keys !== before) index.bytes -= key.length + KEY_OVERHEAD
    index.deleted?.add(toHex(key))
  }
}

interface Indexed {
  readonly range: WatchedRange
  readonly keys: Tree<Uint8Array>
}

function covers ({ from, to }: WatchedRange, range: KeyRange): boolean {
  return compareBytes(from, range[0]) <= 0 && compareBytes(range[1], to) <= 0
}

/**
 * Whether `range` is not loaded yet, because the other may hold many of its keys. A reader whose bounds move, like the
 * search for expired keys, would otherwise get the same keys into memory once for each of its ranges.
 */
function delaysLoad ({ from, to, index }: WatchedRange, range: WatchedRange): boolean {
  if (index === null || compareBytes(from, range.to) >= 0 || compareBytes(range.from, to) >= 0) return false
  return index.deleted !== null || (index.bytes > SHARED_BYTES_MAX && !covers(range, [from, to]))
}

/** The innermost sublevel that holds the whole range; null if none does. */
function sublevelOf ([from, to]: KeyRange): KeyRange | null {
  let length = 0
  for (let i = 0; from[length] === SEPARATOR && from[i] === to[i] && i < from.length; i++) {
    if (i > length && from[i] === SEPARATOR) length = i + 1
  }
  if (length === 0) return null
  // `subarray()` would move a short key out of V8's heap, which is slow.
  const start = new Uint8Array(from).slice(0, length)
  const end = new Uint8Array(start)
  end[length - 1] = SEPARATOR + 1
  return [start, end]
}
