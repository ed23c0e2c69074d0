/** Turns the calls of one connection into steps: what each touches, and how it runs. `session.ts` orders them. */
import type { AbstractSnapshot } from 'abstract-level'
import type { ClassicLevel } from 'classic-level'
import type { AnyLevel } from '../base/any-level.ts'
import { BYTES, rangeOf } from './catalog.ts'
import type { Bounds } from './iterator.ts'
import { boundsOf, ProgramIterator } from './iterator.ts'
import type { Directories } from './directories.ts'
import { LevelError } from './directories.ts'
import type { LocalReads } from './local-reads.ts'
import type { DecodedItem, Item, RangeItems } from './protocol.ts'
import { calls, RANGE_ITEMS } from './protocol.ts'

/** The keys of one read. The sizes of their values are unknown, so a longer list is read and sent in parts. */
const READ_KEYS = 16
/** A write within these bounds is far below the node's limits. */
const ORDINARY = { operations: 2000, bytes: 4 * 2 ** 20, keyBytes: 16 * 2 ** 10 }

export interface Step {
  /**
   * The keys that it reads, or the range. Earlier writes of them must settle first, and later writes of the listed keys
   * must not overtake it.
   */
  readonly reads?: readonly Buffer[] | Bounds['options']
  readonly writes?: readonly Buffer[]
  /** Whether it runs after all earlier reads and writes have settled, and before any later call starts. */
  readonly isBarrier?: boolean
  /** Whether its reply can be large, so that only a few such steps may run at once. */
  readonly loads?: boolean
  /** Whether it may outlast its connection, so that it does not delay a takeover. */
  readonly isDetached?: boolean
  /** `sendPart` sends the first items of the result, and resolves when there is room for more. */
  readonly run: (sendPart: (items: Item[]) => Promise<void>) => Promise<readonly Item[] | void> | void
}

/** The resources of a term, which all connections share. */
export interface Backend {
  /** The fenced database, with binary keys and values. */
  readonly db: AnyLevel
  /** The node's store, for LevelDB's own methods. */
  readonly store: Pick<ClassicLevel<any, any>, 'approximateSize' | 'compactRange' | 'getProperty'>
  readonly reads: LocalReads
  readonly directories: Directories
  /** Resolves when the connections that have ended have released their directories. */
  released (): Promise<unknown>
}

interface OpenDatabase {
  readonly range: ReturnType<typeof rangeOf>
  readonly unlock: () => void
}

export class Steps {
  pid = 0
  readonly #backend: Backend
  readonly #databases = new Map<number, OpenDatabase>()
  readonly #resources = new Map<number, { db: number, resource: ProgramIterator | AbstractSnapshot }>()
  /** Compactions take turns, because each occupies one of the node's few threads. */
  #lastCompaction: Promise<void> = Promise.resolve()

  constructor (backend: Backend) { this.#backend = backend }

  /** Throws a `LevelError` for a handle that is not open. */
  stepOf (type: number, items: DecodedItem[]): Step {
    const [handle, second] = items as [number, number]
    const target = items[1] as Buffer | undefined
    const { db, store, reads } = this.#backend
    switch (type) {
      case calls.write: return this.#write(items)
      case calls.get: return this.#read(items, (keys, options) => keys.length === 1
        ? reads.get(keys[0] as Buffer, options).then(value => [value])
        : db.getMany(keys, options))
      case calls.has: return this.#read(items, (keys, options) => db.hasMany(keys, options))
      case calls.iterator: return this.#iterator(items)
      case calls.next: return { loads: true, run: () => this.#next(handle, second) }
      case calls.seek: return { run: () => this.#resource<ProgramIterator>(handle).seek(target) }
      case calls.clear: return this.#clear(items)
      case calls.close: return { isBarrier: this.#databases.has(handle), run: () => this.#close(handle) }
      case calls.snapshot: return {
        reads: { ...this.#database(handle).range, reverse: false },
        run: () => { this.#resources.set(second, { db: handle, resource: db.snapshot() }) }
      }
      case calls.size: return {
        run: async () => [await store.approximateSize(...this.#keys(items, 1) as [Buffer, Buffer], BYTES)]
      }
      case calls.compact: {
        const range = this.#keys(items, 1) as [Buffer, Buffer]
        const compact = (): Promise<void> => store.compactRange(...range, BYTES)
        return { isDetached: true, run: () => (this.#lastCompaction = this.#lastCompaction.then(compact)) }
      }
      case calls.property: return { run: async () => [store.getProperty(String(items[1]))] }
      case calls.open:
      case calls.destroy:
      case calls.repair: return { run: () => this.#onDirectory(type, items) }
      default: throw new Error(`The program has made an unknown call (${type})`)
    }
  }

  async closeAll (): Promise<void> {
    for (const handle of [...this.#databases.keys()]) await this.#close(handle)
  }

  /** Resolves with whether the directory is local. A repair has nothing to do, since the node repairs its own files. */
  async #onDirectory (type: number, [path, given, handle, ...flags]: DecodedItem[]): Promise<Item[]> {
    const { directories, released } = this.#backend
    const [name, location, pid] = [await directories.nameAt(String(path)), String(given), this.pid]
    if (name === null) return [true]
    await released()
    if (type === calls.destroy) await directories.destroy(name, location, pid)
    if (type === calls.open) {
      const [createIfMissing, errorIfExists, multithreading] = flags.map(Boolean) as [boolean, boolean, boolean]
      const unlock = await directories.open(name, { location, pid, createIfMissing, errorIfExists, multithreading })
      this.#databases.set(handle as number, { range: rangeOf(name), unlock })
    }
    return [false]
  }

  /** A write that the node might refuse is a barrier, so that no later write commits without it. */
  #write (items: DecodedItem[]): Step {
    const prefix = this.#database(items[0]).range.gte
    const operations: Array<{ type: 'put', key: Buffer, value: Buffer } | { type: 'del', key: Buffer }> = []
    let [bytes, hasLongKey] = [0, false]
    for (let i = 1; i < items.length; i += 2) {
      const [key, value] = [Buffer.concat([prefix, items[i] as Buffer]), items[i + 1] as Buffer | undefined]
      operations.push(value === undefined ? { type: 'del', key } : { type: 'put', key, value })
      bytes += key.length + (value?.length ?? 0)
      hasLongKey ||= key.length > ORDINARY.keyBytes
    }
    const isBarrier = hasLongKey || bytes > ORDINARY.bytes || operations.length > ORDINARY.operations
    const writes = isBarrier ? [] : operations.map(({ key }) => key)
    return { writes, isBarrier, run: () => this.#backend.db.batch(operations) }
  }

  #read (items: DecodedItem[], read: (keys: Buffer[], options: object) => Promise<Item[]>): Step {
    const [keys, given] = [this.#keys(items, 2), this.#snapshot(items[1])]
    return {
      reads: given === undefined ? keys : [],
      loads: true,
      run: async sendPart => {
        const own = given === undefined && keys.length > READ_KEYS ? this.#backend.db.snapshot() : undefined
        const options = { snapshot: given ?? own }
        let at = 0
        while (at + READ_KEYS < keys.length) await sendPart(await read(keys.slice(at, at += READ_KEYS), options))
        const last = await read(keys.slice(at), options)
        if (own !== undefined) await own.close()
        if (options.snapshot !== undefined) await this.#backend.reads.untilCurrent()
        return last
      }
    }
  }

  #iterator (items: DecodedItem[]): Step {
    const [handle, keys, values, highWaterMark] = items.slice(2 + RANGE_ITEMS) as [number, number, number, number]
    const [db, bounds, snapshot] = [items[0] as number, this.#bounds(items), this.#snapshot(items[1])]
    const prefix = this.#database(db).range.gte
    const settings = { prefix, bounds, snapshot, keys: keys === 1, values: values === 1, highWaterMark }
    return {
      reads: snapshot === undefined ? bounds.options : [],
      run: () => { this.#resources.set(handle, { db, resource: new ProgramIterator(this.#backend.db, settings) }) }
    }
  }

  async #next (handle: number, count: number): Promise<Item[]> {
    const items = await this.#resource<ProgramIterator>(handle).next(count)
    await this.#backend.reads.untilCurrent()
    return items
  }

  /** A `clear()` is several writes, so only a barrier keeps it from deleting a later one. */
  #clear (items: DecodedItem[]): Step {
    const [{ db }, { options, limit, isBarred }] = [this.#backend, this.#bounds(items)]
    const range = { ...options, snapshot: this.#snapshot(items[1]) }
    return {
      writes: [],
      isBarrier: true,
      async run () {
        if (isBarred !== undefined && (await db.keys<Buffer>({ ...range, limit: 1 }).all()).some(isBarred)) return
        await db.clear({ ...range, limit })
      }
    }
  }

  /** leveldown closes a database whose iterators are still open. */
  async #close (handle: number): Promise<void> {
    const [database, entry] = [this.#databases.get(handle), this.#resources.get(handle)]
    this.#databases.delete(handle)
    this.#resources.delete(handle)
    if (database === undefined) return await entry?.resource.close()
    database.unlock()
    // An iterator must close before its snapshot.
    for (const [other, { db }] of [...this.#resources].reverse()) if (db === handle) await this.#close(other)
  }

  #database (handle: DecodedItem): OpenDatabase {
    return this.#databases.get(handle as number) ?? notOpen('Database')
  }

  #resource<Resource> (handle: DecodedItem): Resource {
    return (this.#resources.get(handle as number)?.resource ?? notOpen('Iterator or snapshot')) as Resource
  }

  #snapshot (handle: DecodedItem): AbstractSnapshot | undefined {
    return handle === undefined ? undefined : this.#resource(handle)
  }

  /** The stored form of the items from `start` on, in the database of the first item. */
  #keys (items: DecodedItem[], start: number): Buffer[] {
    const prefix = this.#database(items[0]).range.gte
    return items.slice(start).map(key => Buffer.concat([prefix, key as Buffer]))
  }

  #bounds (items: DecodedItem[]): Bounds {
    return boundsOf(this.#database(items[0]).range, items.slice(2, 2 + RANGE_ITEMS) as RangeItems<Buffer, number>)
  }
}

function notOpen (subject: string): never {
  throw new LevelError(`${subject} is not open`)
}
