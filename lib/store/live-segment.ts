import type { EntryId } from '../core/model/entry.ts'
import { WireError } from '../wire/bytes.ts'
import { FormatError, decodeGroupHeader } from '../wire/group.ts'
import type { Files } from './files.ts'
import type { Block, BlockRecord, Segment } from './segment.ts'
import { FIRST_BLOCK, encodeSegment, findBlock, readBlocks } from './segment.ts'

/** The index has a mark for about every so many bytes. */
const MARK_BYTES = 32_768
/** How much is read at once, at most, unless a block is larger. */
const WINDOW_BYTES = 1 << 20

/** Of a group: the position of its first entry, and its bytes. */
export type RecoveredRecord = readonly [first: number, record: Uint8Array]

/** A segment that the log is in: where its blocks are, and what they hold. */
export class LiveSegment {
  readonly segment: Segment
  /** Where its blocks end. */
  offset: number
  readonly #files: Files
  /** Where some of its blocks are, in order. */
  readonly #marks: Array<{ readonly first: number, readonly offset: number }> = []

  /** `offset`: of one that is written as a whole, beginning with its first block. */
  constructor (files: Files, segment: Segment, offset = FIRST_BLOCK) {
    this.#files = files
    this.segment = segment
    this.offset = offset
    if (offset > FIRST_BLOCK) this.#marks.push({ first: segment.base.position + 1, offset: FIRST_BLOCK })
  }

  /** A block of so many bytes, whose first group begins at `first`, is at the end by now. */
  grow (first: number, bytes: number): void {
    this.#mark(first)
    this.offset += bytes
  }

  /**
   * Its records up to the group that has `through`, beginning at `from` or soon before. Throws a WireError if they are
   * damaged.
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
   * What it adds to a log that ended at `end`, up to where the next segment begins; null: to its end. Returns where the
   * log ends then. Throws a WireError if it is damaged, after what is before the damage.
   */
  async * recover (end: EntryId, next: EntryId | null): AsyncGenerator<RecoveredRecord[], EntryId> {
    for (let offset = 0; ; offset = this.offset) {
      end = yield * this.#recoverFrom(this.offset, end, next)
      const isWhole =
        next === null
          ? (await findBlock(this.#files, this.segment, this.offset + 1)) === null
          : end.position === next.position && end.epoch === next.epoch
      if (isWhole) return end
      // Whoever only reads may have missed what a node has appended meanwhile: then it is there now.
      if (next !== null || this.offset === offset) throw damaged(this.segment, end.position + 1)
    }
  }

  /**
   * Writes of a killed process may be in the memory of the system, and not on the disk. A sync need not bring them
   * there, if one has failed before: systems take failed writes for written. So all that was recovered is written
   * again.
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

    // The memory of the system may have been given up meanwhile, and then something else was read.
    let end = FIRST_BLOCK
    for await (const blocks of readBlocks(this.#files, segment, FIRST_BLOCK, WINDOW_BYTES)) {
      for (const { length, records } of blocks) {
        if (end < offset && decodeHeaders(records) !== null) end += length
      }
    }
    if (end !== offset) throw new Error(`${name} has changed since it was read`)
  }

  /** The blocks from an offset on, as far as they are whole. */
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

  /** The end of the log with this block; null if the block is not whole: what follows tells what that means. */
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

/** Null if a record is not what was written. */
function decodeHeaders (records: readonly BlockRecord[]): Array<ReturnType<typeof decodeGroupHeader>> | null {
  try {
    return records.map(({ record }) => decodeGroupHeader(record))
  } catch (error) {
    // The header of the block has confirmed the format.
    if (error instanceof FormatError || !(error instanceof WireError)) throw error
    return null
  }
}

function damaged ({ name }: Segment, position: number): WireError {
  return new WireError(`${name} is damaged at position ${position}`)
}
