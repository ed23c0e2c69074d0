/** The objects that stand in for an addon's databases, batches, snapshots and iterators. */
import type { Data, DecodedItem, Item, RangeItems } from '../protocol.ts'
import { CALL_BYTES_MAX, calls, frameLength } from '../protocol.ts'
import type { Channel } from './channel.ts'
import type { Options, Range } from './ranges.ts'
import { keyOf } from './ranges.ts'

export type Output = string | Buffer

/** A list of keys is sent in calls of at most this size, and one more key. */
const CALL_MAX = { keys: 2000, bytes: 2 ** 20 }
const WHOLE: RangeItems = [undefined, false, undefined, false, false, -1, undefined]

export class DatabaseProxy {
  readonly channel: Channel
  handle = 0
  /** The real addon's database, while this one is open in a directory of `--local`. */
  native: unknown
  /** The buffer in which classic-level passes the key of `getSync()`. */
  sharedKey: Buffer | undefined
  /** The number of times that this database was closed, which ends its iterators. */
  closings = 0

  constructor (channel: Channel) { this.channel = channel }

  /** Resolves with false if the directory is local. */
  async open (location: string, { createIfMissing, errorIfExists, multithreading }: Options): Promise<boolean> {
    const handle = this.channel.newHandle()
    const flags = [createIfMissing !== false, errorIfExists === true, multithreading === true]
    const [isLocal] = await this.channel.ask(calls.open, [...pathsOf(location), handle, ...flags])
    this.handle = handle
    return isLocal === 0
  }

  async close (): Promise<void> {
    this.closings++
    await this.channel.ask(calls.close, [this.handle])
  }

  /** Takes a key and a value for each operation; a deletion has no value. */
  async write (operations: readonly Item[]): Promise<void> {
    const items = ([this.handle] as Item[]).concat(operations)
    for (let i = 1; i < items.length; i += 2) items[i] = keyOf(items[i])
    const bytes = frameLength(items)
    await (bytes > CALL_BYTES_MAX ? this.channel.ask(calls.oversized, [bytes]) : this.channel.ask(calls.write, items))
  }

  async get (keys: unknown[], asBuffer: boolean, snapshot?: SnapshotProxy): Promise<Array<Output | undefined>> {
    const values = await this.#read(calls.get, keys, snapshot)
    return values.map(value => value === undefined ? undefined : outputOf(value, asBuffer))
  }

  getSync (key: unknown, asBuffer: boolean, snapshot?: SnapshotProxy): Output | undefined {
    const [value] = this.channel.askSync(calls.get, [this.handle, snapshot?.handle, keyOf(key)])
    return value === undefined ? undefined : outputOf(value, asBuffer)
  }

  async has (keys: unknown[], snapshot?: SnapshotProxy): Promise<boolean[]> {
    return (await this.#read(calls.has, keys, snapshot)).map(Boolean)
  }

  async clear (range: Range, snapshot?: SnapshotProxy): Promise<void> {
    await this.channel.ask(calls.clear, [this.handle, snapshot?.handle, ...range.items])
  }

  /** A long list goes in several calls on one snapshot, so that the supervisor never has to hold all of it. */
  #read (type: number, keys: unknown[], given: SnapshotProxy | undefined): Promise<DecodedItem[]> {
    const lists: Data[][] = [[]]
    let bytes = 0
    for (const key of keys.map(keyOf)) {
      if (bytes > CALL_MAX.bytes || lists.at(-1)?.length === CALL_MAX.keys) {
        lists.push([])
        bytes = 0
      }
      lists.at(-1)?.push(key)
      bytes += key.length
    }
    const own = given === undefined && lists.length > 1 ? new SnapshotProxy(this) : undefined
    const parts = lists.map(list => this.channel.ask(type, [this.handle, (given ?? own)?.handle, ...list]))
    own?.close()
    return parts.length === 1 ? parts[0] as Promise<DecodedItem[]> : Promise.all(parts).then(all => all.flat())
  }
}

export class BatchProxy {
  readonly db: DatabaseProxy
  operations: Item[] = []

  constructor (db: DatabaseProxy) { this.db = db }

  /** Copies the key and the value, as the addons do. */
  add (key: Data, value?: Data): void {
    for (const data of [key, value]) this.operations.push(typeof data === 'object' ? Buffer.from(data) : data)
  }
}

export class SnapshotProxy {
  readonly handle: number
  readonly #channel: Channel
  readonly #database: number

  /** The snapshot has the state of `original`, or else the earlier writes within `range`. */
  constructor ({ channel, handle }: DatabaseProxy, original?: SnapshotProxy, range = WHOLE) {
    this.#channel = channel
    this.#database = handle
    this.handle = channel.newHandle()
    channel.tell(calls.snapshot, [handle, this.handle, original?.handle, ...range])
  }

  close (): void { this.#channel.tell(calls.close, [this.#database, this.handle]) }
}

export interface IteratorSettings {
  readonly range: Range
  readonly snapshot?: SnapshotProxy | undefined
  readonly keys: boolean
  readonly values: boolean
  readonly keyAsBuffer: boolean
  readonly valueAsBuffer: boolean
  readonly highWaterMark: unknown
  /** The byte through which classic-level 2 and 3 learn that the iterator has ended. */
  readonly state?: Uint8Array | undefined
}

/** Keeps the iterator's position, so that one which the program forgets costs the supervisor almost nothing. */
export class IteratorProxy {
  isAborted = false
  /** Whether nothing was read since the start or the last seek. */
  isAtStart = true
  readonly #db: DatabaseProxy
  readonly #settings: IteratorSettings
  readonly #snapshot: SnapshotProxy
  /** The database's `closings` while this iterator is open. */
  #closings: number
  /** The last key, or the target of a seek, in Latin-1, since a buffer retains its pool. Null at the end. */
  #position: string | null | undefined
  /** The entries that the limit still allows. */
  #left: number

  constructor (db: DatabaseProxy, settings: IteratorSettings) {
    const { range: { items }, snapshot } = settings
    this.#db = db
    this.#settings = settings
    this.#snapshot = new SnapshotProxy(db, snapshot, items)
    this.#closings = db.closings
    this.#left = items[5] < 0 ? Infinity : items[5]
  }

  seek (target: Data): void {
    this.#assertOpen()
    this.isAtStart = true
    this.#position = this.#settings.range.admits(target) ? Buffer.from(keyOf(target)).toString('latin1') : null
  }

  /** One reply is bounded, but a program may rely on a full page, so this may take several. */
  async next (count: number): Promise<[entries: Array<[Output, Output]>, hasEnded: boolean]> {
    this.#assertOpen()
    const { keyAsBuffer, valueAsBuffer, highWaterMark, state } = this.#settings
    const [wanted, entries] = [Math.max(1, count >>> 0), [] as Array<[Output, Output]>]
    let room = typeof highWaterMark === 'number' ? highWaterMark >>> 0 : 16 * 1024
    const hasRoom = (): boolean => entries.length < wanted && room >= 0 && this.#closings === this.#db.closings
    while (hasRoom() && this.#position !== null && this.#left > 0 && !this.isAborted) {
      const items = await this.#askPage(Math.min(wanted - entries.length, this.#left), room)
      this.#position = (items[0] as Buffer | undefined)?.toString('latin1') ?? null
      for (let i = 1; i < items.length; i += 2, this.#left--) {
        const [key, value] = [items[i], items[i + 1]] as Array<Buffer | undefined>
        entries.push([outputOf(key, keyAsBuffer), outputOf(value, valueAsBuffer)])
        room -= (key?.length ?? 0) + (value?.length ?? 0)
      }
    }
    if (this.isAborted) {
      throw Object.assign(new Error('Operation has been aborted'), { code: 'LEVEL_ABORTED', name: 'AbortError' })
    }
    const hasEnded = hasRoom() || this.#position === null
    if (state !== undefined) state[0] = Number(hasEnded)
    return [entries, hasEnded]
  }

  close (): void {
    this.#closings = -1
    this.#snapshot.close()
  }

  #askPage (count: number, room: number): Promise<DecodedItem[]> {
    const [{ channel, handle }, { range, keys, values }, isAtStart] = [this.#db, this.#settings, this.isAtStart]
    const [lower, includesLower, upper, includesUpper, reverse, , guard] = range.items
    const position = typeof this.#position === 'string' ? Buffer.from(this.#position, 'latin1') : undefined
    const rest: RangeItems = position === undefined
      ? [lower, includesLower, upper, includesUpper, reverse, count, guard]
      : reverse
        ? [lower, includesLower, position, isAtStart, reverse, count, undefined]
        : [position, isAtStart, upper, includesUpper, reverse, count, undefined]
    this.isAtStart = false
    return channel.ask(calls.page, [handle, this.#snapshot.handle, ...rest, !isAtStart, keys, values, room])
  }

  #assertOpen (): void {
    if (this.#closings !== this.#db.closings) throw new Error('iterator has ended')
  }
}

/** The path is not normalised, because `..` after a symbolic link leads elsewhere. For the addons, it ends at a NUL. */
export function pathsOf (location: string): [absolute: Data, given: Data] {
  const [given = ''] = location.split('\0', 1)
  return [keyOf(given.startsWith('/') ? given : `${process.cwd()}/${given}`), keyOf(given)]
}

/** Like the addons, returns a buffer with its own memory. */
function outputOf (item: DecodedItem, asBuffer: boolean): Output {
  const bytes = item as Buffer | undefined
  if (!asBuffer) return bytes?.toString() ?? ''
  const copy = Buffer.allocUnsafeSlow(bytes?.length ?? 0)
  bytes?.copy(copy)
  return copy
}
