import type { EntryId } from '../core/model/entry.ts'
import { WireError } from '../wire/bytes.ts'
import { FormatError, decodeGroupHeader } from '../wire/group.ts'
import type { Files } from './files.ts'
import type { Block, BlockRecord, Segment } from './segment.ts'
import { FIRST_BLOCK, encodeSegment, findBlock, readBlocks } from './segment.ts'

/** The approximate distance between entries of the sparse block index. */
const MARK_BYTES = 32_768
/** The largest read, unless one block is larger. */
const WINDOW_BYTES = 1 << 20

/** A group's first position, and its encoding. */
export type RecoveredRecord = readonly [first: number, record: Uint8Array]

/** Reads, recovers and indexes one segment of the current log. */
export class LiveSegment {
  readonly segment: Segment
  /** The file offset after the last block. */
  offset: number
  readonly #files: Files
  /** A sparse index from log positions to block offsets. */
  readonly #marks: Array<{ readonly first: number, readonly offset: number }> = []

  /** Pass `offset` for a segment that was created with its content. */
  constructor (files: Files, segment: Segment, offset = FIRST_BLOCK) {
    this.#files = files
    this.segment = segment
    this.offset = offset
    if (offset > FIRST_BLOCK) this.#marks.push({ first: segment.base.position + 1, offset: FIRST_BLOCK })
  }

  /** Records that a block was appended, whose first log position is `first`. */
  grow (first: number, bytes: number): void {
    this.#mark(first)
    this.offset += bytes
  }

  /**
   * Yields the records from `from`, or slightly before, to the group containing `through`. Throws a WireError on
   * damage.
   */
  async * records (from: number, through: number, bytesMax: number): AsyncGenerator<BlockRecord[]> {
    let { first: next, offset } = this.#marks[0] ?? { first: this.segment.base.position + 1, offset: FIRST_BLOCK }
    for (const mark of this.#marks) if (mark.first <= from) ({ first: next, offset } = mark)
    if (next > through) return

    const windowBytes = Math.min(Math.max(bytesMax, 0) + 2 * MARK_BYTES, WINDOW_BYTES)
    for await (const blocks of readBlocks(this.#files, this.segment, offset, windowBytes)) {
      const all = blocks.flatMap(({ records }) => records)
      if (all[0]?.first !== next) break
      yield all.filter(({ first }) => first <= through)
      const last = all[all.length - 1] as BlockRecord
      next = last.first + last.count
      if (next > through) return
    }
    throw damaged(this.segment, next)
  }

  /**
   * Yields the records after `end`, up to the next segment's base `next` (null: all), and returns the new log end.
   * Throws a WireError on reaching damage.
   */
  async * recover (end: EntryId, next: EntryId | null): AsyncGenerator<RecoveredRecord[], EntryId> {
    for (let offset = 0; ; offset = this.offset) {
      end = yield * this.#recoverFrom(this.offset, end, next)
      const isWhole =
        next === null
          ? (await findBlock(this.#files, this.segment, this.offset + 1)) === null
          : end.position === next.position && end.epoch === next.epoch
      if (isWhole) return end
      // A read-only tool can race with a node's appends, so retry while there is progress.
      if (next !== null || this.offset === offset) throw damaged(this.segment, end.position + 1)
    }
  }

  /**
   * Rewrites the recovered blocks, because a killed process's writes may be only in the page cache. An fsync is not
   * enough: after a failed one, the kernel treats the pages as clean.
   */
  async rewrite (): Promise<void> {
    const { segment, offset } = this
    const { name } = segment
    const file = await this.#files.open(name)
    try {
      await file.write([encodeSegment(segment)], 0)
      for (let at = FIRST_BLOCK; at < offset; at += WINDOW_BYTES) {
        await file.write([await this.#files.read(name, at, Math.min(WINDOW_BYTES, offset - at))], at)
      }
    } finally {
      await file.close()
    }

    // Verify, because evicted pages may have been reread with other content.
    let end = FIRST_BLOCK
    for await (const blocks of readBlocks(this.#files, segment, FIRST_BLOCK, WINDOW_BYTES)) {
      for (const { length, records } of blocks) {
        if (end < offset && decodeHeaders(records) !== null) end += length
      }
    }
    if (end !== offset) throw new Error(`${name} has changed since it was read`)
  }

  /** Yields the records from `offset` up to the first invalid block. */
  async * #recoverFrom (
    offset: number, end: EntryId, next: EntryId | null
  ): AsyncGenerator<RecoveredRecord[], EntryId> {
    for await (const blocks of readBlocks(this.#files, this.segment, offset, WINDOW_BYTES)) {
      const found: RecoveredRecord[] = []
      let error: unknown = null
      let goesOn = true
      try {
        for (let i = 0; goesOn && i < blocks.length; i++) {
          const after = this.#recoverBlock(blocks[i] as Block, end, next, found)
          goesOn = after !== null && after.position !== next?.position
          end = after ?? end
        }
      } catch (cause) {
        error = cause
      }
      if (found.length > 0) yield found
      if (error !== null) throw error
      if (!goesOn) break
    }
    return end
  }

  /** Returns the log end after this block, or null if the block is torn or damaged. */
  #recoverBlock (
    { offset, length, records }: Block,
    end: EntryId,
    next: EntryId | null,
    found: RecoveredRecord[]
  ): EntryId | null {
    const headers = decodeHeaders(records)
    if (headers === null) return null
    for (const [i, { first, count, epoch }] of headers.entries()) {
      if (end.position === next?.position) return end
      if (first !== end.position + 1 || epoch < end.epoch) throw damaged(this.segment, end.position + 1)
      if (i === 0) this.#mark(first)
      found.push([first, (records[i] as BlockRecord).record])
      end = { position: first + count - 1, epoch }
    }
    this.offset = offset + length
    return end
  }

  #mark (first: number): void {
    const last = this.#marks[this.#marks.length - 1]
    if (last === undefined || this.offset - last.offset >= MARK_BYTES) this.#marks.push({ first, offset: this.offset })
  }
}

/** Returns null if a record is damaged. */
function decodeHeaders (records: readonly BlockRecord[]): Array<ReturnType<typeof decodeGroupHeader>> | null {
  try {
    return records.map(({ record }) => decodeGroupHeader(record))
  } catch (error) {
    // The block header vouches for the format byte, so a FormatError is not a torn write.
    if (error instanceof FormatError || !(error instanceof WireError)) throw error
    return null
  }
}

function damaged ({ name }: Segment, position: number): WireError {
  return new WireError(`${name} is damaged at position ${position}`)
}
