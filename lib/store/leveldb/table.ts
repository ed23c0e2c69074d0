import { readSync } from 'node:fs'
import type { FileHandle } from 'node:fs/promises'
import { compareBytes } from '../../base/bytes.ts'
import { readAt } from '../../files/disk.ts'
import { crc32c } from '../../wire/crc32c.ts'
import type { Throttle } from '../store-guard.ts'
import { RecordCursor, Damage, isChecksum } from './format.ts'
import { isBefore, userKeyOf } from './internal-key.ts'
import { uncompress } from './snappy.ts'

const FOOTER_BYTES = 48
const MAGIC = '57fb808b247547db'
/** A block is followed by its compression type and its checksum. */
const TRAILER_BYTES = 5
const UNCOMPRESSED = 0
const SNAPPY = 1
/** The size of one read. Checksumming it blocks the event loop for about a millisecond. */
const READ_BYTES = 256 * 1024

export type Pair = [key: Uint8Array, value: Uint8Array]

interface Block {
  readonly offset: number
  readonly size: number
}

/**
 * Checks the checksum of every block of a complete table: data, Bloom filter and indexes. Throws a `Damage` for the
 * first that fails. Returns false, without a verdict, for an index with an unknown compression.
 */
export async function checkTable (file: FileHandle, size: number, pace: Throttle): Promise<boolean> {
  const reader = new TableReader(file, size, pace)
  const { metaIndex, index } = await readFooter(reader, size)
  const filters = await reader.contents(metaIndex)
  const data = await reader.contents(index)
  if (data === null || filters === null) return false
  for (const list of [data, filters]) {
    for (const block of blocksIn(list)) await reader.check(block)
  }
  return true
}

/**
 * The first compression type in a table that LevelDB 1.20 does not know; null if there is none. Checks the blocks up to
 * that one as `checkTable()` does, so a damaged type does not count.
 */
export async function foreignCompression (file: FileHandle, size: number): Promise<number | null> {
  const reader = new TableReader(file, size, () => {})
  const { metaIndex, index } = await readFooter(reader, size)
  for (const list of [index, metaIndex]) {
    const contents = await reader.contents(list)
    for (const block of contents === null ? [list] : blocksIn(contents)) {
      await reader.check(block)
      const [type = UNCOMPRESSED] = await reader.read(block.offset + block.size, 1)
      if (type !== UNCOMPRESSED && type !== SNAPPY) return type
    }
  }
  return null
}

/**
 * The decompressed data blocks of a table, in the order of their keys. Each is valid until the next is read. The table
 * must have passed `checkTable()`: the checksums of these blocks are not computed again.
 */
export async function * dataBlocks (file: FileHandle, size: number, pace: Throttle): AsyncGenerator<Uint8Array, void> {
  const reader = new TableReader(file, size, pace)
  const { index } = await readFooter(reader, size)
  for (const block of blocksIn(known(await reader.contents(index)))) {
    const isSmall = block.size < READ_BYTES
    yield known(isSmall ? decompressed(await reader.read(block.offset, block.size + 1)) : await reader.contents(block))
  }
}

/**
 * The internal keys and values of all versions of the user's keys from `first` to `last`, block by block. It reads
 * synchronously. Throws a `Damage` if one of those blocks fails its checksum.
 */
export function * entriesBetween (
  fd: number, size: number, first: Uint8Array, last: Uint8Array
): Generator<Pair[], void> {
  // A key of the index is at least the last key of its block, and less than the first of the next.
  for (const [bound, handle] of pairsIn(readIndex(fd, size))) {
    if (compareBytes(userKeyOf(bound), first) < 0) continue
    yield [...pairsIn(readBlock(fd, blockAt(new RecordCursor(handle))))]
      .filter(([key]) => compareBytes(userKeyOf(key), first) >= 0 && compareBytes(userKeyOf(key), last) <= 0)
    if (compareBytes(userKeyOf(bound), last) > 0) return
  }
}

/**
 * The data blocks whose keys are out of order, each as the position of its compression type. It reads synchronously,
 * and throws a `Damage` if the index is damaged.
 */
export function disorderedBlocks (fd: number, size: number): number[] {
  return [...pairsIn(readIndex(fd, size))].flatMap(([bound, handle]) => {
    const block = blockAt(new RecordCursor(handle))
    return isDisordered(readBytes(fd, block.offset, block.size + 1), bound) ? [block.offset + block.size] : []
  })
}

function isDisordered (stored: Uint8Array, bound: Uint8Array): boolean {
  let previous: Uint8Array = new Uint8Array(0)
  try {
    const contents = decompressed(stored)
    for (const [internal] of contents === null ? [] : pairsIn(contents)) {
      const key = userKeyOf(internal)
      if (compareBytes(key, previous) < 0 || compareBytes(key, userKeyOf(bound)) > 0) return true
      previous = key
    }
  } catch (error) {
    // LevelDB also stops at what it cannot decode, and goes on with the next block.
    if (!(error instanceof Damage || error instanceof RangeError)) throw error
  }
  return false
}

/** The index block of a table, read synchronously. */
export function readIndex (fd: number, size: number): Uint8Array {
  return readBlock(fd, parseFooter(readBytes(fd, size - FOOTER_BYTES, FOOTER_BYTES), size).index)
}

/** The newest entry of a user's key up to a sequence number, or null. It reads one block, synchronously. */
export function seekEntry (fd: number, index: Uint8Array, key: Uint8Array, sequenceMax: number): Pair | null {
  const handle = seekPair(index, key, sequenceMax)?.[1]
  if (handle === undefined) return null
  const entry = seekPair(readBlock(fd, blockAt(new RecordCursor(handle))), key, sequenceMax)
  return entry !== null && compareBytes(userKeyOf(entry[0]), key) === 0 ? entry : null
}

/** The first pair of a block that is not before this version. The key at each restart point is stored in full. */
function seekPair (block: Uint8Array, key: Uint8Array, sequence: number): Pair | null {
  const restarts = block.subarray(entriesOf(block).length, -4)
  const pairsFrom = (restart: number): Generator<Pair> =>
    pairsIn(block.subarray(new RecordCursor(restarts.subarray(4 * restart)).fixed(4)))
  let low = 0
  for (let high = restarts.length / 4 - 1; low < high;) {
    const middle = Math.ceil((low + high) / 2)
    const [first] = pairsFrom(middle)
    if (first !== undefined && isBefore(first[0], key, sequence)) low = middle
    else high = middle - 1
  }
  for (const pair of pairsFrom(low)) if (!isBefore(pair[0], key, sequence)) return pair
  return null
}

function readBytes (fd: number, position: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length)
  if (readSync(fd, bytes, 0, length, position) < length) throw new Damage('it is truncated')
  return bytes
}

function readBlock (fd: number, { offset, size }: Block): Uint8Array {
  const bytes = readBytes(fd, offset, size + TRAILER_BYTES)
  const stored = bytes.subarray(0, size + 1)
  if (!isChecksum(bytes.subarray(size + 1), crc32c(stored))) throw checksumDamage(offset)
  return known(decompressed(stored))
}

function checksumDamage (offset: number): Damage {
  return new Damage(`its block at byte ${offset} fails its checksum`)
}

function known (contents: Uint8Array | null): Uint8Array {
  if (contents === null) throw new Error('a table has an unknown compression')
  return contents
}

async function readFooter (reader: TableReader, size: number): Promise<{ metaIndex: Block, index: Block }> {
  return parseFooter(await reader.read(size - FOOTER_BYTES, FOOTER_BYTES), size)
}

function parseFooter (footer: Uint8Array, size: number): { metaIndex: Block, index: Block } {
  if (footer.subarray(-8).toHex() !== MAGIC) throw new Damage('its footer is damaged')
  const cursor = new RecordCursor(footer)
  const metaIndex = blockAt(cursor)
  const index = blockAt(cursor)
  // The footer has no checksum, but the two indexes lie directly before it.
  if (endOf(metaIndex) !== index.offset || endOf(index) !== size - FOOTER_BYTES) {
    throw new Damage('its footer is damaged')
  }
  return { metaIndex, index }
}

/** Decompresses a block that is followed by its compression type. Null for an unknown type. */
function decompressed (stored: Uint8Array): Uint8Array | null {
  const [bytes, compression] = [stored.subarray(0, -1), stored.at(-1)]
  return compression === UNCOMPRESSED ? bytes : compression === SNAPPY ? uncompress(bytes) : null
}

/** A block's entries are followed by an array of restart points and the array's length. */
export function entriesOf (block: Uint8Array): Uint8Array {
  const restarts = new RecordCursor(block.subarray(-4)).fixed(4)
  return block.subarray(0, -4 * (restarts + 1))
}

function blockAt (cursor: RecordCursor): Block {
  return { offset: cursor.varint(), size: cursor.varint() }
}

function endOf ({ offset, size }: Block): number {
  return offset + size + TRAILER_BYTES
}

/** The blocks that an index lists. */
function * blocksIn (index: Uint8Array): Generator<Block> {
  for (const [, handle] of pairsIn(index)) yield blockAt(new RecordCursor(handle))
}

/** The keys and values of a block. A key is stored as what it adds to a prefix of the one before. */
function * pairsIn (block: Uint8Array): Generator<Pair> {
  const entries = new RecordCursor(entriesOf(block))
  for (let key: Uint8Array = new Uint8Array(0); !entries.isAtEnd;) {
    const [shared, added, valueLength] = [entries.varint(), entries.varint(), entries.varint()]
    key = shared === 0 ? entries.bytes(added) : Buffer.concat([key.subarray(0, shared), entries.bytes(added)])
    yield [key, entries.bytes(valueLength)]
  }
}

/** Reads a table through one buffer, so that neither a large table nor a large block takes more memory. */
class TableReader {
  readonly #file: FileHandle
  readonly #buffer: Uint8Array
  readonly #pace: Throttle
  #start = 0
  #filled: Uint8Array = new Uint8Array(0)

  constructor (file: FileHandle, size: number, pace: Throttle) {
    this.#file = file
    this.#buffer = new Uint8Array(Math.min(size, READ_BYTES))
    this.#pace = pace
  }

  /** Reads at most `READ_BYTES`. The result is valid until the next call. */
  async read (position: number, length: number): Promise<Uint8Array> {
    if (position < this.#start || position + length > this.#start + this.#filled.length) {
      this.#start = position
      this.#filled = await readAt(this.#file, this.#buffer, position)
      if (this.#filled.length < length) throw new Damage('it is truncated')
      await this.#pace(this.#filled.length)
    }
    return this.#filled.subarray(position - this.#start, position - this.#start + length)
  }

  /** Throws unless the block has the right checksum. `copy` gets the block and its compression type. */
  async check ({ offset, size }: Block, copy?: Uint8Array): Promise<void> {
    const length = size + 1
    let crc = 0
    for (let done = 0; done < length; done += READ_BYTES) {
      const piece = await this.read(offset + done, Math.min(length - done, READ_BYTES))
      crc = crc32c(piece, crc)
      copy?.set(piece, done)
    }
    if (!isChecksum(await this.read(offset + length, 4), crc)) throw checksumDamage(offset)
  }

  /** The checked and decompressed block; null if its compression is unknown. */
  async contents (block: Block): Promise<Uint8Array | null> {
    const copy = new Uint8Array(block.size + 1)
    await this.check(block, copy)
    return decompressed(copy)
  }
}
