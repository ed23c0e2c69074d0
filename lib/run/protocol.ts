/**
 * The frames between a program's preload and its supervisor. A frame is its length, a type, a call id, and a flat list
 * of items. This file is bundled into the preload, so it imports nothing. See `spec/run.md`.
 */

/** The environment variable that gives the preload the version of this protocol, a colon, and the socket's path. */
export const CHANNEL_VARIABLE = 'QUORUM_LEVEL_CHANNEL'
export const PROTOCOL_VERSION = 2

/** The types of calls, each with its items. A handle is a number that the preload has chosen. */
export const calls = {
  /** process id, whether this is the main thread */
  hello: 0,
  pong: 1,
  /** message. The supervisor ends the program, and never replies. */
  refuse: 2,
  /** absolute path, location as given, new handle, createIfMissing, errorIfExists, multithreading → whether local */
  open: 3,
  /** absolute path, location as given → whether local */
  destroy: 4,
  /** absolute path → whether local */
  repair: 5,
  /** database, and a snapshot if only that is to close */
  close: 6,
  /** database, then a key and a value for each operation. A deletion has no value. */
  write: 7,
  /** database, snapshot, range */
  clear: 8,
  /** database, snapshot, keys → values */
  get: 9,
  /** database, snapshot, keys → whether each exists */
  has: 10,
  /** database, new handle, a snapshot to copy, the range to be read. An iterator is a snapshot and a position. */
  snapshot: 11,
  /** the size of a write that exceeds `CALL_BYTES_MAX`. The reply is an error. */
  oversized: 12,
  /**
   * database, snapshot, range, the form of keys, the form of values, bytes → the last key, unless the range has ended;
   * the sizes of each entry's key and value, in 32 bits each; their bytes. A page ends once it exceeds the given bytes.
   */
  page: 14,
  /** database, start, end → bytes */
  size: 15,
  /** database, start, end */
  compact: 16,
  /** database, name → text */
  property: 17,
  /** the exit code of the thread */
  exit: 18,
  /** the real path of an undeclared file that is about to change, whether it is written whole → the pin's entry */
  pin: 30,
  /** the real path of a `--file` that has changed, whether it may have been deleted */
  file: 31,
  /** the real path of a file or folder that is about to be deleted */
  remove: 32,
  /** the real path of a folder or a file `CURRENT` that is about to be copied or read */
  copy: 33
} as const

/** Whether a page has keys or values, and how the program wants them. The addon makes text faster than buffers. */
export const forms = { none: 0, bytes: 1, text: 2 } as const

/** The length of a lease for shared reads. The node's own lease usually has more than this left. */
export const LEASE_MS = 200
const { hrtime } = process

/** The monotonic clock in milliseconds. Unlike `performance.now()`, it is the same in all processes. */
export function leaseClock (): number {
  const [seconds, nanoseconds] = hrtime()
  return 1e3 * seconds + nanoseconds / 1e6
}

/** The supervisor's frames. A `part` has the first items of a result, and an `error` has a message and a code. */
export const replies = { result: 0, part: 1, error: 2, ping: 3 } as const

/** The preload waits while its unanswered calls exceed either limit, so the supervisor can always read its socket. */
export const WINDOW = { calls: 2048, bytes: 4 * 2 ** 20 } as const
/** The preload never sends a larger call, so that the supervisor never has to hold it. */
export const CALL_BYTES_MAX = 32 * 2 ** 20

/** The largest key and value that the program can store. */
export const ENTRY_MAX = { keyBytes: 64 * 2 ** 10, valueBytes: 16 * 2 ** 20 } as const
/** The limits of the node, which leave room for a directory's name in front of the key. */
export const NODE_LIMITS = {
  keyBytesMax: ENTRY_MAX.keyBytes + 16 * 2 ** 10,
  valueBytesMax: ENTRY_MAX.valueBytes,
  writeBytesMax: ENTRY_MAX.valueBytes + 2 ** 20
} as const

export type Data = string | Uint8Array
/** A string arrives as its UTF-8 bytes, and a boolean as 0 or 1. */
export type Item = Data | number | boolean | undefined
export type DecodedItem = Buffer | number | undefined

/** `limit` is negative if there is none. The range is empty if its first key in this order is not beyond `guard`. */
export type RangeItems<Key = Data, Flag = boolean> = [
  lower: Key | undefined, includesLower: Flag, upper: Key | undefined, includesUpper: Flag, reverse: Flag,
  limit: number, guard: Key | undefined
]
export const RANGE_ITEMS = 7

export interface Frame {
  readonly type: number
  /** 0 for a call that gets no reply, and for a ping. */
  readonly id: number
  readonly items: DecodedItem[]
}

const HEADER_BYTES = 9
/** An item begins with its length, or with one of these. */
const [UNDEFINED, NUMBER] = [-1, -2]

export function frameLength (items: readonly Item[]): number {
  let length = HEADER_BYTES + 4 * items.length
  for (const item of items) {
    if (typeof item === 'string') length += Buffer.byteLength(item)
    else if (typeof item === 'object') length += item.length
    else if (item !== undefined) length += 8
  }
  return length
}

/** Copies the items, so the caller may reuse its buffers. */
export function encodeFrame (type: number, id: number, items: readonly Item[], length = frameLength(items)): Buffer {
  const frame = Buffer.allocUnsafe(length)
  frame.writeUInt32LE(length, 0)
  frame.writeUInt8(type, 4)
  let at = frame.writeUInt32LE(id, 5)
  for (const item of items) {
    if (item === undefined) {
      at = frame.writeInt32LE(UNDEFINED, at)
    } else if (typeof item === 'number' || typeof item === 'boolean') {
      at = frame.writeDoubleLE(Number(item), frame.writeInt32LE(NUMBER, at))
    } else {
      const size = typeof item === 'string' ? frame.write(item, at + 4) : item.length
      if (typeof item !== 'string') frame.set(item, at + 4)
      at = frame.writeInt32LE(size, at) + size
    }
  }
  return frame
}

/** The bytes among the items are views of `frame`. Stops once it has more than `itemsMax` items. */
export function decodeFrame (frame: Buffer, itemsMax = Infinity): Frame {
  const items: DecodedItem[] = []
  for (let at = HEADER_BYTES; at < frame.length && items.length <= itemsMax;) {
    const size = frame.readInt32LE(at)
    at += 4
    if (size === UNDEFINED) items.push(undefined)
    else items.push(size === NUMBER ? frame.readDoubleLE(at) : frame.subarray(at, at + size))
    at += size === NUMBER ? 8 : Math.max(0, size)
  }
  return { type: frame.readUInt8(4), id: frame.readUInt32LE(5), items }
}

/** Returns a function that takes the chunks of a stream, which must not change later, and passes on whole frames. */
export function frameSplitter (onFrame: (frame: Buffer) => void): (chunk: Buffer) => void {
  let [chunks, length, needed] = [[] as Buffer[], 0, HEADER_BYTES]
  return chunk => {
    chunks.push(chunk)
    length += chunk.length
    if (length < needed) return
    const bytes = chunks.length === 1 ? chunk : Buffer.concat(chunks)
    for (let at = 0; ; at += needed) {
      length = bytes.length - at
      needed = length < HEADER_BYTES ? HEADER_BYTES : Math.max(HEADER_BYTES, bytes.readUInt32LE(at))
      if (length < needed) {
        chunks = length === 0 ? [] : [bytes.subarray(at)]
        return
      }
      onFrame(bytes.subarray(at, at + needed))
    }
  }
}
