/** The objects that stand in for an addon's databases, batches and snapshots. */
import { setImmediate } from 'node:timers'
import type { Data, DecodedItem, Item, RangeItems } from '../protocol.ts'
import { CALL_BYTES_MAX, calls, frameLength } from '../protocol.ts'
import type { Channel } from './channel.ts'
import type { Options, Range } from './ranges.ts'
import { keyOf } from './ranges.ts'
import type { RecentReads } from './recent-reads.ts'

export type Output = string | Buffer

/** A list of keys is sent in calls of at most this size, and one more key. */
const CALL_MAX = { keys: 2000, bytes: 2 ** 20 }
const WHOLE: RangeItems = [undefined, false, undefined, false, false, -1, undefined]
/** Captured before the program can replace them. */
const [NativePromise, immediately] = [Promise, setImmediate]

export class DatabaseProxy {
  readonly channel: Channel
  readonly recent: RecentReads
  handle = 0
  /** Whether it was opened with `multithreading`. */
  hasOtherWriters = false
  /** The real addon's database, while this one is open in a directory of `--local`. */
  native: unknown
  /** The buffer in which classic-level passes the key of `getSync()`. */
  sharedKey: Buffer | undefined
  /** The number of times that this database was closed, which ends its iterators. */
  closings = 0

  constructor (channel: Channel, recent: RecentReads) {
    this.channel = channel
    this.recent = recent
  }

  /** Resolves with false if the directory is local. */
  async open (location: string, { createIfMissing, errorIfExists, multithreading }: Options): Promise<boolean> {
    const handle = this.channel.newHandle()
    const flags = [createIfMissing !== false, errorIfExists === true, multithreading === true]
    const [isLocal] = await this.channel.ask(calls.open, [...pathsOf(location), handle, ...flags])
    this.handle = handle
    this.hasOtherWriters = multithreading === true
    return isLocal === 0
  }

  async close (): Promise<void> {
    this.closings++
    this.recent.forget()
    await this.channel.ask(calls.close, [this.handle])
  }

  /** Takes a key and a value for each operation; a deletion has no value. */
  async write (operations: readonly Item[]): Promise<void> {
    const items = ([this.handle] as Item[]).concat(operations)
    for (let i = 1; i < items.length; i += 2) items[i] = keyOf(items[i])
    const bytes = frameLength(items)
    this.recent.forget()
    await (bytes > CALL_BYTES_MAX ? this.channel.ask(calls.oversized, [bytes]) : this.channel.ask(calls.write, items))
  }

  async get (keys: unknown[], asBuffer: boolean, snapshot?: SnapshotProxy): Promise<Array<Output | undefined>> {
    const key = keys.length === 1 && snapshot === undefined ? keyOf(keys[0]) : undefined
    const values = await (key === undefined
      ? this.#read(calls.get, keys, snapshot)
      : this.readShared(`${this.handle}k${nameOf(key)}`, calls.get, [this.handle, undefined, key]))
    if (key !== undefined) this.recent.weigh((values[0] as Buffer | undefined)?.length ?? 0)
    return values.map(value => value === undefined ? undefined : outputOf(value as Buffer, asBuffer))
  }

  getSync (key: unknown, asBuffer: boolean, snapshot?: SnapshotProxy): Output | undefined {
    const [value] = this.channel.askSync(calls.get, [this.handle, snapshot?.handle, keyOf(key)])
    return value === undefined ? undefined : outputOf(value as Buffer, asBuffer)
  }

  async has (keys: unknown[], snapshot?: SnapshotProxy): Promise<boolean[]> {
    return (await this.#read(calls.has, keys, snapshot)).map(Boolean)
  }

  async clear (range: Range, snapshot?: SnapshotProxy): Promise<void> {
    this.recent.forget()
    await this.channel.ask(calls.clear, [this.handle, snapshot?.handle, ...range.items])
  }

  /** Repeats the reply to an equal read, if that is still current. The caller weighs the reply. */
  readShared (name: string, type: number, items: readonly Item[]): Promise<DecodedItem[]> {
    const known = this.recent.find<Promise<DecodedItem[]>>(name)
    if (known === undefined) return this.recent.add(name, this.channel.read(type, items))
    // Like the addons, this takes a turn of the event loop, so that a program can poll a key.
    return new NativePromise(resolve => { immediately(() => { resolve(known) }) })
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
    const parts = lists.map(list => this.channel.read(type, [this.handle, (given ?? own)?.handle, ...list]))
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
  /** Equal iterators share a snapshot. It is closed when this is 0. */
  holders = 1
  readonly #channel: Channel
  readonly #database: number

  /**
   * The snapshot has the state of `original`, or else the earlier writes within `range`. An iterator's goes out with
   * its first read, unless another thread could write meanwhile.
   */
  constructor ({ channel, handle, hasOtherWriters }: DatabaseProxy, original?: SnapshotProxy, range = WHOLE) {
    this.#channel = channel
    this.#database = handle
    this.handle = channel.newHandle()
    const items = [handle, this.handle, original?.handle, ...range]
    if (hasOtherWriters || range === WHOLE) channel.tell(calls.snapshot, items)
    else channel.tellLater(calls.snapshot, items)
  }

  close (): void {
    if (--this.holders === 0) this.#channel.tellLater(calls.close, [this.#database, this.handle])
  }
}

/** Identifies a key or a flag within the name of a read. */
export function nameOf (item: Item): string {
  if (typeof item === 'string') return `${item.length}s${item}`
  if (typeof item !== 'object') return `${item},`
  return `${item.length}b${(Buffer.isBuffer(item) ? item : Buffer.from(item)).toString('latin1')}`
}

/** The path is not normalised, because `..` after a symbolic link leads elsewhere. For the addons, it ends at a NUL. */
export function pathsOf (location: string): [absolute: Data, given: Data] {
  const [given = ''] = location.split('\0', 1)
  return [keyOf(given.startsWith('/') ? given : `${process.cwd()}/${given}`), keyOf(given)]
}

/** Like the addons, returns a buffer with its own memory. So a caller cannot change a shared reply either. */
export function outputOf (bytes: Buffer, asBuffer: boolean, start = 0, end = bytes.length): Output {
  if (!asBuffer) return bytes.toString(undefined, start, end)
  const copy = Buffer.allocUnsafeSlow(end - start)
  bytes.copy(copy, 0, start, end)
  return copy
}
