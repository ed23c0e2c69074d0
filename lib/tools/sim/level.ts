import { AbstractIterator, AbstractLevel, AbstractSnapshot } from 'abstract-level'
import type { AbstractDatabaseHooks } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import type { SimDisk } from './disk.ts'
import { toBytes, toText } from './disk.ts'
import type { DiskBehaviour, GivenBehaviour } from './disk-calls.ts'
import { DiskCalls } from './disk-calls.ts'
import { SimFiles } from './files.ts'
import type { SimProcess } from './process.ts'
import type { Random } from './random.ts'

const manifest = {
  encodings: { view: true },
  seek: true,
  has: true,
  getSync: true,
  additionalMethods: { compactRange: true },
  explicitSnapshots: true,
  implicitSnapshots: true
}

/** With `reorders`, the probability and maximum length of a delay in each step of a call. */
const STALL_CHANCE = 0.2
const STALL_MS = 8

type Options = { keyEncoding?: string, snapshot?: object | null }
type RangeOptions = Options & {
  gt?: Uint8Array
  gte?: Uint8Array
  lt?: Uint8Array
  lte?: Uint8Array
  limit: number
  reverse: boolean
  keys: boolean
  values: boolean
}
type BatchOperation = { type: 'put', key: Uint8Array, value: Uint8Array } | { type: 'del', key: Uint8Array }
type Entry = [Uint8Array | undefined, Uint8Array | undefined]

/**
 * An abstract-level database on a simulated disk, opened by a simulated process. Like LevelDB, it writes one batch
 * after the other, and each is atomic.
 */
export class SimLevel<K = string, V = string> extends AbstractLevel<any, K, V> {
  /** Typed loosely, so that TypeScript accepts this class as an `AbstractLevel`. */
  declare hooks: AbstractDatabaseHooks<any>
  readonly #disk: SimDisk
  readonly #process: SimProcess
  readonly #random: Random
  readonly #behaviour: DiskBehaviour
  readonly #calls: DiskCalls
  /** When the last queued write will finish. */
  #writesDone = 0
  /** The error of a failed flush, which fails all later writes. */
  #failure: { readonly error: unknown } | null = null

  constructor (
    disk: SimDisk,
    process: SimProcess,
    random: Random,
    behaviour: GivenBehaviour,
    options: { keyEncoding?: string, valueEncoding?: string } = {}
  ) {
    super({ ...manifest, explicitSnapshots: behaviour.snapshots } as never, options)
    this.#disk = disk
    this.#process = process
    this.#random = random
    this.#behaviour = behaviour as DiskBehaviour
    this.#calls = new DiskCalls(process, random, this.#behaviour)
  }

  /** Plain files, on the same disk. */
  get files (): SimFiles {
    return new SimFiles(this.#disk.files, this.#calls)
  }

  async _open (): Promise<void> {
    this.#failure = null
    this.#disk.forgetSpoiled()
    // LevelDB flushes its log files when it opens.
    if (this.#behaviour.fileChanges > 0) this.#disk.flush()
    await this.#calls.wait(this.#behaviour.readMs)
  }

  /**
   * Flushes the memtable, like LevelDB. If the call is merged with another write, only the older log files are flushed.
   * A failure is not reported, but fails later writes.
   */
  async compactRange (): Promise<void> {
    const { written } = this.#disk
    const isMerged = this.#behaviour.fileChanges > 0 && this.#random.chance(0.5)
    try {
      await this.#calls.sync(() => {
        if (isMerged) this.#disk.flushOlder()
        else this.#disk.flushed(written)
      })
    } catch (error) {
      this.#failure ??= { error }
    }
  }

  async _put (key: Uint8Array, value: Uint8Array, options: object): Promise<void> {
    await this._batch([{ type: 'put', key, value }], options)
  }

  async _del (key: Uint8Array, options: object): Promise<void> {
    await this._batch([{ type: 'del', key }], options)
  }

  async _batch (operations: BatchOperation[], options: object): Promise<void> {
    const sync = (options as { sync?: boolean }).sync === true
    const changes = operations.map(op => ({ key: toText(op.key), value: op.type === 'put' ? op.value.slice() : null }))
    const { writeMs, fileChanges } = this.#behaviour
    const now = this.#process.now() / this.#process.drift
    const landing = Math.max(now, this.#writesDone) + this.#random.skewed(0.01, writeMs)
    this.#writesDone = landing

    await this.#calls.wait(0, landing - now + this.#stallMs())
    if (this.#failure !== null) throw this.#failure.error
    const land = (): number => {
      if (fileChanges > 0 && this.#random.chance(fileChanges)) this.#disk.changeFile()
      return this.#disk.write(changes)
    }
    try {
      await this.#calls.write(
        land,
        sync
          ? written => {
            this.#disk.sync(written)
          }
          : null
      )
    } catch (error) {
      this.#disk.spoil()
      throw error
    }
    if (this.#behaviour.reorders === true) await this.#calls.wait(0, this.#stallMs())
  }

  #stallMs (): number {
    return this.#behaviour.reorders === true && this.#random.chance(STALL_CHANCE) ? this.#random.next() * STALL_MS : 0
  }

  #waitForRead (): Promise<void> {
    return this.#calls.wait(this.#behaviour.readMs, this.#stallMs())
  }

  async _get (key: Uint8Array, options: Options): Promise<Uint8Array | undefined> {
    return (await this.#getMany([key], options))[0]
  }

  async _getMany (keys: Uint8Array[], options: Options): Promise<Array<Uint8Array | undefined>> {
    return await this.#getMany(keys, options, true)
  }

  /**
   * Private, because a replicator replaces the methods above. As in classic-level, `getMany()` and `hasMany()` take a
   * snapshot when called, unless the disk has `lateReads`. A single-key read may see later writes.
   */
  async #getMany (keys: Uint8Array[], options: Options, hasSnapshot = false): Promise<Array<Uint8Array | undefined>> {
    const texts = keys.map(toText)
    const read = (): Array<Uint8Array | undefined> => texts.map(text => this.#read(text, options))
    const atCall = hasSnapshot && this.#behaviour.lateReads !== true ? read() : null
    if (this.#random.chance(0.5)) await this.#waitForRead()
    const values = atCall ?? read()
    await this.#waitForRead()
    this.#calls.checkRead()
    return values
  }

  async _has (key: Uint8Array, options: Options): Promise<boolean> {
    return (await this.#getMany([key], options))[0] !== undefined
  }

  async _hasMany (keys: Uint8Array[], options: Options): Promise<boolean[]> {
    return (await this.#getMany(keys, options, true)).map(value => value !== undefined)
  }

  _getSync (key: Uint8Array, options: Options): Uint8Array | undefined {
    return this.#read(toText(key), options)
  }

  _iterator (options: RangeOptions): SimIterator<K, V> {
    const from =
      options.gte !== undefined ? toText(options.gte) : options.gt !== undefined ? toText(options.gt) + '\0' : null
    const to =
      options.lte !== undefined ? toText(options.lte) + '\0' : options.lt !== undefined ? toText(options.lt) : null
    const { snapshot } = options
    const isInRange = (key: string): boolean => (from === null || key >= from) && (to === null || key < to)
    const entries =
      snapshot instanceof SimSnapshot ? snapshot.entries.filter(([key]) => isInRange(key)) : this.#disk.range(from, to)
    return new SimIterator<K, V>(this, options, entries, isInRange, async () => {
      await this.#waitForRead()
      this.#calls.checkRead()
    })
  }

  _snapshot (options: object): SimSnapshot {
    return new SimSnapshot(options, this.#disk.range(null, null))
  }

  #read (text: string, options: Options): Uint8Array | undefined {
    const value = options.snapshot instanceof SimSnapshot ? options.snapshot.get(text) : this.#disk.get(text)
    return value?.slice()
  }
}

class SimSnapshot extends AbstractSnapshot {
  readonly entries: ReadonlyArray<readonly [string, Uint8Array]>
  readonly #map: Map<string, Uint8Array>

  constructor (options: object, entries: Array<[string, Uint8Array]>) {
    // The base constructor takes options that its types omit.
    const owned = [options] as unknown as []
    super(...owned)
    this.entries = entries
    this.#map = new Map(entries)
  }

  get (key: string): Uint8Array | undefined {
    return this.#map.get(key)
  }
}

class SimIterator<K, V> extends AbstractIterator<AbstractLevel<Uint8Array, K, V>, K, V> {
  readonly #entries: ReadonlyArray<readonly [string, Uint8Array]>
  readonly #isInRange: (key: string) => boolean
  readonly #wait: () => Promise<void>
  readonly #reverse: boolean
  #at: number
  /** Like classic-level, the iterator itself ends at its limit. */
  #left = this.limit

  constructor (
    db: AnyLevel<K, V>,
    options: RangeOptions,
    entries: ReadonlyArray<readonly [string, Uint8Array]>,
    isInRange: (key: string) => boolean,
    wait: () => Promise<void>
  ) {
    super(db, options as never)
    this.#entries = entries
    this.#isInRange = isInRange
    this.#wait = wait
    this.#reverse = options.reverse
    this.#at = options.reverse ? entries.length - 1 : 0
  }

  async _next (): Promise<[K, V] | undefined> {
    return (await this._nextv(1))[0]
  }

  async _nextv (size: number): Promise<Array<[K, V]>> {
    await this.#wait()
    const found: Entry[] = []
    for (; found.length < size && this.#left > 0; this.#left--) {
      const entry = this.#entries[this.#at]
      if (entry === undefined) break
      this.#at += this.#reverse ? -1 : 1
      found.push([toBytes(entry[0]), entry[1].slice()])
    }
    return found as Array<[K, V]>
  }

  _seek (target: unknown): void {
    const text = toText(target as Uint8Array)
    if (!this.#isInRange(text)) {
      this.#at = -1
    } else if (this.#reverse) {
      this.#at = this.#entries.length - 1
      while (this.#at >= 0 && (this.#entries[this.#at] as [string, Uint8Array])[0] > text) this.#at--
    } else {
      this.#at = this.#entries.findIndex(([key]) => key >= text)
      if (this.#at === -1) this.#at = this.#entries.length
    }
  }
}
