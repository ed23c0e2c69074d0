/** Turns the calls of one connection into steps: what each touches, and how it runs. `session.ts` orders them. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { ClassicLevel } from 'classic-level'
import type { AnyLevel } from '../base/any-level.ts'
import { BYTES, rangeOf } from './catalog.ts'
import { deletionsIn } from './clear.ts'
import type { Directories } from './directories.ts'
import type { ProgramFiles } from './files.ts'
import type { Bounds } from './iterator.ts'
import { boundsOf } from './iterator.ts'
import { LevelError, nameErrorOf } from './level-error.ts'
import type { LocalReads } from './local-reads.ts'
import type { Log } from './log.ts'
import type { Footprint } from './postponed.ts'
import type { DecodedItem, Item, RangeItems } from './protocol.ts'
import { calls, RANGE_ITEMS } from './protocol.ts'
import type { SharedSnapshot } from './snapshots.ts'
import { ValueLists } from './value-lists.ts'
import { readWrite, rethrowRefusal, tooLarge, writeTo } from './writes.ts'

/** A larger write runs alone, so that the session need not track its keys. */
const ORDINARY = { operations: 2000, bytes: 4 * 2 ** 20 }
/** The snapshots that are closed in one turn of the event loop. */
const CLOSED_PER_TURN = 2000

export interface Step {
  /**
   * The keys that it reads, or the range. Earlier writes of them must settle first, and later writes of the listed keys
   * must not overtake it.
   */
  readonly reads?: readonly Buffer[] | Bounds['options']
  readonly writes?: readonly Buffer[]
  /** The estimated memory that a write takes until it has committed. */
  readonly weight?: number
  /** Whether it runs after all earlier reads and writes have settled, and before any later call starts. */
  readonly isBarrier?: boolean
  /** The range of a `clear()`. That is a barrier which reads of other keys pass. */
  readonly clears?: Bounds['options']
  /** Called once it may start. If that returns a promise, the step and all later ones wait for it. */
  readonly prepare?: () => Promise<unknown> | undefined
  /** Whether its reply can be large, so that only a few such steps may run at once. */
  readonly loads?: boolean
  /** Whether it may outlast its connection, so that it does not delay a takeover. */
  readonly isDetached?: boolean
  /** `sendPart` sends the first items of the result, and resolves when there is room for more. */
  readonly run: (sendPart: (items: Item[]) => Promise<void>) => Promise<readonly Item[] | void> | readonly Item[] | void
}

/** The resources of a term, which all connections share. */
export interface Backend {
  /** The fenced database, with binary keys and values. */
  readonly db: AnyLevel
  /** The node's store, for LevelDB's own methods. */
  readonly store: Pick<ClassicLevel<any, any>, 'approximateSize' | 'compactRange' | 'getProperty'>
  readonly reads: LocalReads
  readonly directories: Directories
  readonly log: Log
  readonly files: ProgramFiles
  /** Called when the program has opened a replicated directory. */
  readonly onOpened: (pid: number) => void
  /** Resolves when the connections that have ended have released their directories. */
  released (): Promise<unknown>
}

interface OpenDatabase {
  readonly range: ReturnType<typeof rangeOf>
  readonly unlock: () => Promise<void>
  /** The program's snapshots and iterators, by their handles. */
  readonly snapshots: Map<number, SharedSnapshot>
}

let lastConnection = 0

export class Steps {
  pid = 0
  readonly #backend: Backend
  readonly #databases = new Map<number, OpenDatabase>()
  readonly #connection = ++lastConnection
  readonly #lists = new ValueLists()
  /** Compactions take turns, because each occupies one of the node's few threads. */
  #lastCompaction: Promise<void> = Promise.resolve()

  constructor (backend: Backend) { this.#backend = backend }

  /** Throws a `LevelError` for a handle that is not open, or a write that is too large. */
  stepOf (type: number, items: DecodedItem[]): Step {
    const [handle, second] = items as [number, number | undefined]
    const { store, files, directories } = this.#backend
    switch (type) {
      case calls.write: return this.#write(items)
      case calls.oversized: throw tooLarge('write', handle)
      case calls.get:
      case calls.has: return this.#read(type, items)
      case calls.page: return this.#page(items)
      case calls.clear: return this.#clear(items)
      case calls.close: return second === undefined
        ? { isBarrier: true, run: () => this.#close(handle) }
        : { run: () => this.#closeSnapshot(this.#database(handle), second) }
      case calls.snapshot: return this.#newSnapshot(items)
      case calls.size: return {
        run: async () => [await store.approximateSize(...this.#keys(items, 1) as [Buffer, Buffer], BYTES)]
      }
      case calls.compact: {
        const range = this.#keys(items, 1) as [Buffer, Buffer]
        const compact = (): Promise<void> => store.compactRange(...range, BYTES)
        return { isDetached: true, run: () => (this.#lastCompaction = this.#lastCompaction.then(compact)) }
      }
      case calls.property: return { run: async () => [store.getProperty(String(items[1]))] }
      case calls.pin: return { run: async () => [await files.pin(String(items[0]), second === 1)] }
      case calls.file: return { isBarrier: true, run: async () => [await files.commit(String(items[0]), second === 1)] }
      case calls.remove: return {
        isBarrier: true,
        run: () => files.beforeRemoval(String(items[0])).then(() => directories.beforeRemoval(String(items[0])))
      }
      case calls.copy: return { run: () => { directories.beforeCopy(String(items[0])) } }
      case calls.open:
      case calls.destroy:
      case calls.repair: return {
        run: () => this.#onDirectory(type, items).catch(error => answerBadName(type, String(items[1]), error))
      }
      default: throw new Error(`The program has made an unknown call (${type})`)
    }
  }

  /** Null unless the call reads or writes an open database. Unlike a step, this needs no snapshot to exist yet. */
  footprintOf (type: number, items: DecodedItem[]): Footprint | null {
    const [database, snapshot, original] = items as Array<number | undefined>
    const range = this.#databases.get(database as number)?.range
    if (range === undefined) return null
    switch (type) {
      case calls.get:
      case calls.has: return { reads: snapshot === undefined ? this.#keys(items, 2) : [], snapshots: [snapshot] }
      case calls.page: return { snapshots: [snapshot] }
      case calls.close: return snapshot === undefined ? null : { snapshots: [snapshot] }
      case calls.clear: return { writes: this.#bounds(items).options, snapshots: [snapshot] }
      case calls.snapshot:
        return { reads: original === undefined ? this.#bounds(items, 3).options : [], snapshots: [snapshot, original] }
      case calls.write: {
        if (items.length > 2 * ORDINARY.operations) return { writes: range, snapshots: [] }
        return { writes: this.#keys(items.filter((_, i) => i === 0 || i % 2 === 1), 1), snapshots: [] }
      }
      default: return null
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
      this.#databases.set(handle as number, { range: rangeOf(name), unlock, snapshots: new Map() })
      this.#backend.onOpened(pid)
    }
    return [false]
  }

  #write (items: DecodedItem[]): Step {
    const { db, reads } = this.#backend
    const { operations, bytes, weight } = readWrite(this.#database(items[0]).range.gte, items)
    const isBarrier = bytes > ORDINARY.bytes || operations.length > ORDINARY.operations
    const run = (): Promise<void> => {
      reads.snapshots.beforeWrite()
      return writeTo(db, operations).then(() => { reads.lease.onWritten() }, rethrowRefusal)
    }
    return { writes: isBarrier ? [] : operations.map(({ key }) => key), weight, isBarrier, run }
  }

  #read (type: number, items: DecodedItem[]): Step {
    const [{ db, reads }, keys, given] = [this.#backend, this.#keys(items, 2), this.#snapshot(items[0], items[1])]
    const run: Step['run'] = sendPart => {
      reads.lease.onRead()
      if (given === undefined && type === calls.has) return db.hasMany(keys)
      const cached = given === undefined ? reads.getCached(keys) : []
      return cached.length === keys.length ? cached : readRest(cached, sendPart)
    }
    const readRest = async (cached: Item[], sendPart: (items: Item[]) => Promise<void>): Promise<Item[] | void> => {
      const rest = keys.slice(cached.length)
      if (given === undefined && keys.length === 1) return [await db.get(keys[0])]
      // The rest is read from a snapshot of the same moment.
      if (given === undefined && cached.length === 0) await reads.untilVisible(keys)
      return await reads.snapshots.read(given, async snapshot => {
        const getMany = async (some: Buffer[]): Promise<Item[]> => {
          const found = await (type === calls.has ? db.hasMany(some, { snapshot }) : db.getMany(some, { snapshot }))
          await reads.untilCurrent()
          return found
        }
        if (cached.length > 0) await sendPart(cached.splice(0))
        const isSmall = type === calls.has || rest.length === 1
        return await (isSmall ? getMany(rest) : this.#lists.send(rest, getMany, sendPart))
      })
    }
    return { reads: given === undefined ? keys : [], loads: true, run }
  }

  #newSnapshot (items: DecodedItem[]): Step {
    const [{ reads }, { snapshots }] = [this.#backend, this.#database(items[0])]
    const [given, { options }] = [this.#snapshot(items[0], items[2]), this.#bounds(items, 3)]
    const run = (): void => {
      reads.lease.onRead()
      snapshots.set(items[1] as number, reads.snapshots.hold(given, options))
    }
    return given === undefined ? { reads: options, prepare: () => reads.untilVisible(options), run } : { run }
  }

  #page (items: DecodedItem[]): Step {
    const [keys, values, bytes] = items.slice(2 + RANGE_ITEMS) as [number, number, number]
    const [{ reads }, { range, snapshots }, handle] = [this.#backend, this.#database(items[0]), items[1] as number]
    const [id, shared, bounds] = [this.#idOf(handle), this.#snapshot(items[0], handle), this.#bounds(items)]
    const request = { id, prefix: range.gte, bounds, keys, values, bytes }
    const run = (): Promise<Item[]> => reads.snapshots.read(shared, async snapshot => {
      const page = await reads.cursors.page(request, snapshot)
      if (!snapshots.has(handle)) await reads.cursors.close(id)
      await reads.untilCurrent()
      return page
    })
    return { loads: true, run }
  }

  /** A `clear()` is several writes, so only a barrier keeps it from deleting a later one. */
  #clear (items: DecodedItem[]): Step {
    const [{ db, reads }, bounds, given] = [this.#backend, this.#bounds(items), this.#snapshot(items[0], items[1])]
    const run = (): Promise<void> => reads.snapshots.read(given, async snapshot => {
      const id = `${this.#connection} clear`
      for await (const deletions of deletionsIn(reads.cursors, id, bounds, snapshot)) await writeTo(db, deletions)
    })
    const prepare = (): Promise<unknown> | undefined => given ? undefined : reads.untilVisible(bounds.options)
    return { writes: [], isBarrier: true, clears: bounds.options, prepare, run }
  }

  /** leveldown closes a database whose iterators are still open. */
  async #close (handle: number): Promise<void> {
    const database = this.#databases.get(handle)
    if (database === undefined) return
    this.#databases.delete(handle)
    await database.unlock()
    for (const snapshot of database.snapshots.keys()) {
      await this.#closeSnapshot(database, snapshot)
      if ((database.snapshots.size + 1) % CLOSED_PER_TURN === 0) await nextTurn()
    }
  }

  async #closeSnapshot ({ snapshots }: OpenDatabase, handle: number): Promise<void> {
    const [{ reads }, shared] = [this.#backend, snapshots.get(handle)]
    if (shared === undefined) return
    snapshots.delete(handle)
    await reads.cursors.close(this.#idOf(handle))
    await reads.snapshots.release(shared)
  }

  #idOf (handle: number): string { return `${this.#connection} ${handle}` }

  #database (handle: DecodedItem): OpenDatabase {
    return this.#databases.get(handle as number) ?? notOpen('Database')
  }

  #snapshot (database: DecodedItem, handle: DecodedItem): SharedSnapshot | undefined {
    if (handle === undefined) return undefined
    return this.#database(database).snapshots.get(handle as number) ?? notOpen('Iterator or snapshot')
  }

  /** The stored form of the items from `start` on, in the database of the first item. */
  #keys (items: DecodedItem[], start: number): Buffer[] {
    const prefix = this.#database(items[0]).range.gte
    return items.slice(start).map(key => Buffer.concat([prefix, key as Buffer]))
  }

  #bounds (items: DecodedItem[], start = 2): Bounds {
    const range = items.slice(start, start + RANGE_ITEMS) as RangeItems<Buffer, number>
    return boundsOf(this.#database(items[0]).range, range)
  }
}

/** Turns an error that the name of a directory has caused into the answer of LevelDB. */
function answerBadName (type: number, location: string, error: NodeJS.ErrnoException): Item[] {
  const text = nameErrorOf(error)
  if (text === undefined) throw error
  if (type === calls.destroy && error.code !== 'EACCES' && error.code !== 'EISDIR') return [false]
  throw new LevelError(`IO error: ${location}${type === calls.repair ? '' : '/LOCK'}: ${text}`, 'LEVEL_IO_ERROR')
}

function notOpen (subject: string): never {
  throw new LevelError(`${subject} is not open`)
}
