import { compareBytes } from '../base/bytes.ts'
import type { Tree } from '../base/treap.ts'
import { Treap } from '../base/treap.ts'
import type { KeyRange } from '../core/model/read-set.ts'
import type { Operation } from '../wire/operations.ts'

/** The keys of a range that may be in the store, in order or in reverse. */
export type Candidates = (range: KeyRange, reverse: boolean) => Iterator<Uint8Array, void, void>

/** A batch's operations on indexed ranges. */
export type IndexChanges = Array<{ readonly range: WatchedRange, readonly isPut: boolean, readonly key: Uint8Array }>

interface WatchedRange {
  readonly from: Uint8Array
  readonly to: Uint8Array
  /** Null unless the range is indexed, or its index is being loaded. */
  index: Index | null
  deletions: number
  /** `deletions` as of the last read. Deletions that no read follows thus load no index. */
  deletionsAtRead: number
  /** The index is loaded once `deletionsAtRead` reaches this value. */
  loadThreshold: number
  /** The sequence number of the range's last read. `unreadChanges` counts the writes since then. */
  readAt: number
  unreadChanges: number
}

interface Index {
  keys: Tree<Uint8Array>
  bytes: number
  /** The hex-encoded keys deleted during loading; null once the index is complete. */
  deleted: Set<string> | null
}

const RANGES_MAX = 16
/** Fewer deletions barely slow an iterator, so they justify no index. */
const DELETIONS_MIN = 32
/** How many keys may be loaded per deletion. A large range with few deletions gets no index. */
const KEYS_PER_DELETION = 16
/** The size limit of one index, including `KEY_OVERHEAD` per key. */
const BYTES_MAX = 8 * 2 ** 20
const KEY_OVERHEAD = 128
const KEYS_MAX = BYTES_MAX / KEY_OVERHEAD
/** An index up to this size does not block the loading of overlapping ranges. */
const SHARED_BYTES_MAX = BYTES_MAX / RANGES_MAX
/** An unread range is dropped after this many changes, and evicted first after this many reads of other ranges. */
const IDLE_MAX = 2 ** 16
/** The character `!`, which surrounds a sublevel's name. */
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

  /** `scan` yields a range's keys from a snapshot taken when iteration begins. */
  constructor (scan: (range: KeyRange) => AsyncIterable<Uint8Array[]>, nextTurn: () => Promise<void>) {
    this.#scan = scan
    this.#nextTurn = nextTurn
  }

  /** Drops all indexes, since others may write to a closed or released store. */
  clear (): void {
    this.#ranges = []
  }

  onSnapshot (snapshot: object): void {
    if (this.#ranges.length > 0) this.#snapshots.set(snapshot, this.#indexed())
  }

  /**
   * Records a short read, and returns its candidate keys; null if no index covers it. `within` is a wider range that
   * similar reads share.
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

  /** Starts a batch. Call `note()` for each operation unless this returns null, and always call `end()`. */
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

  /** Ends a batch. Pass null if it was not written. */
  end (changes: IndexChanges | null): void {
    this.#batches--
    if (this.#ranges.length === 0) return
    for (const { range, isPut, key } of changes ?? []) {
      // Add the key again, since an earlier operation of this batch may have removed it.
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
      // Give no weight to deletions that no read has followed, or bulk deletions would crowd out new queues.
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
      // Reads fall back to iterators, which report the store's error.
      return this.#drop(range)
    }
    for (const [i, chunk] of chunks.entries()) {
      if (i > 0) await this.#nextTurn()
      if (range.index !== index) return
      for (const key of chunk) if (!deleted.has(key.toHex())) this.#add(range, new Uint8Array(key))
    }
    index.deleted = null
    // Drop the ranges that the new index covers.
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
    index.deleted?.add(key.toHex())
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
 * Whether an overlapping index postpones loading `range`. Otherwise a reader with moving bounds, like the expiry sweep,
 * would load the same keys many times.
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
