/**
 * An open LevelDB iterator holds its last entries and a block per LSM level: several times the largest nearby value.
 * The store does not report that size, so idle iterators are limited by count.
 */
import type { AbstractIterator, AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { adminLimits } from './protocol.ts'

interface RangeOptions {
  /** Without one, each iterator reads the latest state. */
  readonly snapshot?: object
  readonly gte?: Uint8Array
  readonly lt?: Uint8Array
  readonly reverse?: boolean
  readonly values?: boolean
  readonly valueEncoding?: 'view' | 'utf8'
}

/** Reads a range of a snapshot. It opens an iterator at its position whenever it needs one. */
export class RangeReader<Value = Uint8Array> {
  /** Called before each entry is returned. If it throws, the next read continues after that entry. */
  onEntry? (key: Uint8Array, value: Value): void
  readonly #db: AnyLevel
  readonly #options: Omit<RangeOptions, 'gte' | 'lt'>
  /** The bounds of the unread part. */
  #lower: { gt?: Uint8Array, gte?: Uint8Array }
  #upper: { lt?: Uint8Array }
  #iterator: AbstractIterator<AnyLevel, Uint8Array, Value> | null = null
  #closing: Promise<void> | undefined
  /** The entries that `startWith()` has given and `next()` has not yet returned, in reverse order. */
  #given: Array<[Uint8Array, Value]> = []
  #endsWithGiven = false

  constructor (db: AnyLevel, { gte, lt, ...options }: RangeOptions) {
    this.#db = db
    this.#options = options
    this.#lower = gte === undefined ? {} : { gte }
    this.#upper = lt === undefined ? {} : { lt }
  }

  /** Without explicit snapshots, the iterator must stay open, because a new one would see newer data. */
  get isSuspendable (): boolean { return this.#iterator !== null && this.#db.supports.explicitSnapshots }

  /** Call it only within a `Reads.run()` that was given this reader. */
  async next (): Promise<[Uint8Array, Value] | undefined> {
    if (this.#given.length === 0 && this.#endsWithGiven) return undefined
    const entry = this.#given.pop() ?? await (this.#iterator ??= await this.#open()).next()
    if (entry === undefined) return undefined
    if (this.#options.reverse === true) this.#upper = { lt: entry[0] }
    else this.#lower = { gt: entry[0] }
    this.onEntry?.(entry[0], entry[1])
    return entry
  }

  /** Gives a new reader the first entries of its range, which were read elsewhere. It must not skip afterwards. */
  startWith (entries: ReadonlyArray<[Uint8Array, Value]>, areAll: boolean): void {
    this.#given = entries.toReversed()
    this.#endsWithGiven = areAll
  }

  /** Moves an ascending reader to a later key. */
  skipTo (key: Uint8Array): void {
    this.#lower = { gte: key }
    this.#iterator?.seek(key)
  }

  /** Closes the iterator. Other requests call this, so a failure is thrown by the next `next()` or `close()`. */
  suspend (): void {
    if (this.#iterator === null) return
    this.#closing = this.#iterator.close()
    this.#closing.catch(() => {})
    this.#iterator = null
  }

  async close (): Promise<void> {
    this.suspend()
    await this.#closing
  }

  async #open (): Promise<AbstractIterator<AnyLevel, Uint8Array, Value>> {
    await this.#closing
    const snapshot = this.#options.snapshot as AbstractSnapshot | undefined
    // This throws if a restart of the store has closed the snapshot, whose memory classic-level has then freed.
    snapshot?.ref()
    snapshot?.unref()
    return this.#db.iterator<Uint8Array, Value>({
      keyEncoding: 'view', valueEncoding: 'view', ...this.#options as object, ...this.#lower, ...this.#upper
    })
  }
}

/** The readers of a monitor that keep their iterator between two reads. */
export class IdleReaders {
  /** The least recently used comes first. */
  readonly #readers = new Set<RangeReader<unknown>>()

  /** `reader` is not suspended while `read` runs. */
  async use<Result> (reader: RangeReader<unknown>, read: () => Promise<Result>): Promise<Result> {
    this.#readers.delete(reader)
    try {
      return await read()
    } finally {
      this.#readers.add(reader)
      this.#evict()
    }
  }

  #evict (): void {
    for (const reader of this.#readers) if (!reader.isSuspendable) this.#readers.delete(reader)
    for (const reader of this.#readers) {
      if (this.#readers.size <= adminLimits.idleIterators) return
      this.#readers.delete(reader)
      reader.suspend()
    }
  }
}
