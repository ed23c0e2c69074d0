import type { OwnProperties } from '../../database/own-properties.ts'
import type { PointApi } from '../../database/point-reads.ts'
import type { Data, PrivateLevel, PrivateOptions, PrivateRangeOptions } from '../../database/private-api.ts'
import type { ByteRange } from '../../store/keys.ts'

export type Entry = [key: Data, value: Data]

/** The side of classic-level's snapshot that faces its store. `_close()` releases it before it returns. */
export interface NativeSnapshot {
  _close (): Promise<void>
}

/** The same for its iterator. Only classic-level's own has `cached`. */
export interface NativeIterator {
  readonly cached?: number
  _next (): Promise<Entry | undefined>
  _nextv (size: number, options: object): Promise<Entry[]>
  _seek (target: Data, options: object): void
  _close (): Promise<void>
}

interface Methods extends PointApi, Pick<PrivateLevel, '_batch' | '_open' | '_close'> {
  _iterator (options: PrivateRangeOptions): NativeIterator
  _snapshot (options: object): NativeSnapshot
  compactRange (start: Uint8Array, end: Uint8Array, options: object): Promise<void>
}

export const BYTES = { keyEncoding: 'buffer', valueEncoding: 'buffer', fillCache: false } as const

/** A snapshot with this owner is not closed with the database. */
const UNOWNED = { owner: { attachResource () {}, detachResource () {} } }
/** Behind all keys that a program has. */
const BEYOND = new Uint8Array(64).fill(0xff)
const CHUNK_BYTES = 256 * 1024
/** Each seek takes a thread of Node.js' pool, and an iterator. */
const SEEKS_MAX = 16

/** The methods of a LevelDB database as they were before they were guarded. */
export class NativeStore {
  readonly root: PrivateLevel
  readonly call: Methods

  constructor (root: PrivateLevel, properties: OwnProperties) {
    const names = [
      '_get', '_getSync', '_getMany', '_has', '_hasMany', '_batch', '_open', '_close', '_iterator', '_snapshot',
      'compactRange'
    ]
    this.root = root
    this.call = Object.fromEntries(names.map(name => {
      const original = properties.original(name)
      return [name, (...args: unknown[]): unknown => original().apply(root, args)]
    })) as unknown as Methods
  }

  /** A snapshot that only its caller closes. */
  snapshot (): NativeSnapshot {
    return this.call._snapshot(UNOWNED)
  }

  /** An iterator that only its caller closes. */
  iterator (options: PrivateRangeOptions): NativeIterator {
    const iterator = this.call._iterator(options)
    this.root.detachResource(iterator)
    return iterator
  }

  /** The first entries of a range. Empty at its end. */
  async entries (range: ByteRange, limit: number, options: PrivateOptions): Promise<Entry[]> {
    const iterator = this.iterator({ ...options, ...range, reverse: false, limit, highWaterMarkBytes: CHUNK_BYTES })
    try {
      return await iterator._nextv(limit, {})
    } finally {
      await iterator._close()
    }
  }

  /** Like `_getMany()`, but through iterators, which take the newest version of a key from whatever level. */
  async seekMany (keys: readonly Data[], options: PrivateOptions): Promise<Array<Data | undefined>> {
    const values: Array<Data | undefined> = []
    for (let at = 0; at < keys.length; at += SEEKS_MAX) {
      const ranges = keys.slice(at, at + SEEKS_MAX).map(key => ({ gte: key, lte: key }) as ByteRange)
      // None may outlast the call, after which its snapshot can be closed.
      for (const result of await Promise.allSettled(ranges.map(range => this.entries(range, 1, options)))) {
        if (result.status === 'rejected') throw result.reason
        values.push(result.value[0]?.[1])
      }
    }
    return values
  }

  /** Resolves when the compaction that is running has ended. The database's `status` must be 'open'. */
  compactNothing (): Promise<void> {
    return this.call.compactRange(BEYOND, BEYOND, BYTES)
  }
}

/** A key as a string, for maps. */
export function idOf (key: Data): string {
  return bufferOf(key).toString('latin1')
}

export function keyOf (id: string): Buffer {
  return Buffer.from(id, 'latin1')
}

export function bufferOf (data: Data): Buffer {
  return typeof data === 'string' ? Buffer.from(data) : Buffer.from(data.buffer, data.byteOffset, data.length)
}
