/** The objects that stand in for an addon's databases, batches, snapshots and iterators. */
import type { Data, DecodedItem, Item } from '../protocol.ts'
import { calls } from '../protocol.ts'
import type { Channel } from './channel.ts'
import type { Options, Range } from './ranges.ts'
import { dataOf } from './ranges.ts'

export type Output = string | Buffer

const CALL_KEYS = 2000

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
    await this.channel.ask(calls.write, ([this.handle] as Item[]).concat(operations))
  }

  async get (keys: unknown[], asBuffer: boolean, snapshot?: SnapshotProxy): Promise<Array<Output | undefined>> {
    const values = await this.#read(calls.get, keys, snapshot)
    return values.map(value => value === undefined ? undefined : outputOf(value, asBuffer))
  }

  getSync (key: unknown, asBuffer: boolean, snapshot?: SnapshotProxy): Output | undefined {
    const [value] = this.channel.askSync(calls.get, [this.handle, snapshot?.handle, dataOf(key)])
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
    if (keys.length <= CALL_KEYS) return this.channel.ask(type, [this.handle, given?.handle, ...keys.map(dataOf)])
    const snapshot = given ?? new SnapshotProxy(this)
    const parts = Array.from({ length: Math.ceil(keys.length / CALL_KEYS) }, (_, i) =>
      this.#read(type, keys.slice(i * CALL_KEYS, (i + 1) * CALL_KEYS), snapshot))
    return Promise.all(parts).then(all => all.flat()).finally(() => { if (given === undefined) snapshot.close() })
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

  constructor ({ channel, handle }: DatabaseProxy) {
    this.#channel = channel
    this.handle = channel.newHandle()
    channel.tell(calls.snapshot, [handle, this.handle])
  }

  close (): void { this.#channel.tell(calls.close, [this.handle]) }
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

export class IteratorProxy {
  isAborted = false
  /** Whether nothing was read since the start or the last seek. */
  isAtStart = true
  readonly #db: DatabaseProxy
  readonly #settings: IteratorSettings
  readonly #handle: number
  /** The database's `closings` while this iterator is open. */
  #closings: number

  constructor (db: DatabaseProxy, settings: IteratorSettings) {
    const { range, snapshot, keys, values, highWaterMark: given } = settings
    const highWaterMark = typeof given === 'number' ? given >>> 0 : 16 * 1024
    this.#db = db
    this.#settings = settings
    this.#handle = db.channel.newHandle()
    this.#closings = db.closings
    const items = [db.handle, snapshot?.handle, ...range.items, this.#handle, keys, values, highWaterMark]
    db.channel.tell(calls.iterator, items)
  }

  seek (target: Data): void {
    this.#assertOpen()
    this.isAtStart = true
    this.#db.channel.tell(calls.seek, [this.#handle, this.#settings.range.admits(target) ? target : undefined])
  }

  async next (count: number): Promise<[entries: Array<[Output, Output]>, hasEnded: boolean]> {
    this.#assertOpen()
    this.isAtStart = false
    const { keyAsBuffer, valueAsBuffer, state } = this.#settings
    const items = await this.#db.channel.ask(calls.next, [this.#handle, Math.max(1, count >>> 0)])
    if (this.isAborted) {
      throw Object.assign(new Error('Operation has been aborted'), { code: 'LEVEL_ABORTED', name: 'AbortError' })
    }
    const entries: Array<[Output, Output]> = []
    for (let i = 1; i < items.length; i += 2) {
      entries.push([outputOf(items[i], keyAsBuffer), outputOf(items[i + 1], valueAsBuffer)])
    }
    if (state !== undefined) state[0] = items[0] as number
    return [entries, items[0] === 1]
  }

  close (): void {
    this.#closings = -1
    this.#db.channel.tell(calls.close, [this.#handle])
  }

  #assertOpen (): void {
    if (this.#closings !== this.#db.closings) throw new Error('iterator has ended')
  }
}

/** The path is not normalised, because `..` after a symbolic link leads elsewhere. */
export function pathsOf (location: string): [absolute: string, given: string] {
  return [location.startsWith('/') ? location : `${process.cwd()}/${location}`, location]
}

/** Like the addons, returns a buffer with its own memory. */
function outputOf (item: DecodedItem, asBuffer: boolean): Output {
  const bytes = item as Buffer | undefined
  if (!asBuffer) return bytes?.toString() ?? ''
  const copy = Buffer.allocUnsafeSlow(bytes?.length ?? 0)
  bytes?.copy(copy)
  return copy
}
