import type { Group, EntryId } from '../core/model/entry.ts'
import { DECODED_ENTRIES_MAX, emptyLog, lastPosition } from '../core/model/entry.ts'
import { assert } from '../base/errors.ts'
import { WireError } from '../wire/bytes.ts'
import { decodeGroup, decodeGroupHeader, encodeGroup } from '../wire/group.ts'
import type { Files, WritableFile } from './files.ts'
import { LogDirectory } from './log-directory.ts'
import type { RecoveredRecord } from './live-segment.ts'
import { LiveSegment } from './live-segment.ts'
import type { Segment } from './segment.ts'
import {
  FIRST_BLOCK,
  SEGMENT_MAX,
  blockBytes,
  decodeSegment,
  encodeBlockHeader,
  encodeSegment,
  fileName,
  hasLostHeader,
  makeSegment
} from './segment.ts'

/** A segment that begins before it is needed is made smaller, unless there is a spare: a caller waits for it. */
const SMALL_BYTES = 256 * 1024
/** The size of a segment that is made for what it has to hold is a multiple of this. */
const PAGE_BYTES = 4096
/** The newest segments are written into one when there are so many that hold no more than so many small ones could. */
const MERGE_SEGMENTS_MIN = 8
const MERGE_SIZE_FACTOR = 4
export interface FileLogOptions {
  /** The size of a segment. */
  readonly segmentBytes: number
  /** Unpredictable bytes. */
  randomBytes (length: number): Uint8Array
}

/**
 * A log of groups in files of its own, which are made before they are needed, and used again: to append is one synced
 * write over what is there. One call of `append`, `cut`, `truncate`, `begin` or `start` may be under way at a time, and
 * any of `read`. After an error of the former, all of them reject: the content of the disk is unknown. See
 * `spec/log-files.md`.
 */
export class FileLog {
  readonly #files: Files
  readonly #directory: LogDirectory
  readonly #options: FileLogOptions
  /** Each begins after the one before, in the middle of it if that was cut. The last one is written to. */
  #segments: LiveSegment[] = []
  /** Of what is durable. */
  #end: EntryId = emptyLog
  /** Nothing up to here is needed. */
  #truncated = 0
  /** The newest segment; null before the start. */
  #file: WritableFile | null = null
  #recovered = false
  /** Segments of the log before this one. */
  #previousLog: Segment[] = []
  /** Counts the new segments: with each, something may have left the log. */
  #generation = 0

  constructor (files: Files, options: FileLogOptions) {
    assert(options.segmentBytes > FIRST_BLOCK && options.segmentBytes <= SEGMENT_MAX, 'a segment of an impossible size')
    this.#files = files
    this.#directory = new LogDirectory(files, options.segmentBytes)
    this.#options = options
  }

  /** Where the log begins. What was truncated may be there still. */
  get base (): EntryId {
    return this.#segments[0]?.segment.base ?? emptyLog
  }

  get end (): EntryId {
    return this.#end
  }

  /**
   * Reads the log with this id, in order; null: the one that was begun last. Throws a WireError if that is damaged,
   * after what is before the damage. Writes nothing, so nothing of it is sure to stay until `start()` has resolved.
   */
  async * recover (id: string | null): AsyncGenerator<RecoveredRecord[]> {
    this.#recovered = false
    const chain = await this.#chain(id)
    this.#segments = chain.map(segment => new LiveSegment(this.#files, segment))
    this.#end = this.base
    for (const [i, live] of this.#segments.entries()) {
      this.#end = yield * live.recover(this.#end, chain[i + 1]?.base ?? null)
    }
    this.#truncated = this.base.position
    this.#recovered = true
  }

  /**
   * Makes durable what was recovered, and begins a new segment behind it, unless the log has just begun. Removes the
   * files of all other logs: the id of this one is noted durably by now.
   */
  async start (): Promise<void> {
    await this.#attempt(async () => {
      assert(this.#recovered, 'the log was neither recovered nor begun')
      const directory = this.#directory
      await directory.settled()
      await directory.adoptSpares()
      if (this.#file === null) {
        if (this.#mergeable(this.#end).length === 0) await this.#newest.rewrite()
        await this.#roll(this.#end)
      }
      this.freePreviousLog()
      await directory.settled()
      await directory.keep(this.#segments.map(({ segment }) => segment.name))
      this.#throwIfFailed()
    })
  }

  /** A new log without entries. The files of the one before stay until `forget()`, or the next start. */
  async begin (id: string, base: EntryId): Promise<void> {
    await this.#attempt(async () => {
      await this.#directory.list('log')
      const before = this.#segments.map(({ segment }) => segment)
      await this.#beginSegment(id, base, [], 0)
      this.#previousLog.push(...before)
      this.#truncated = base.position
      this.#recovered = true
    })
  }

  /** The id of this log is noted durably: no start will ask for the one before. */
  freePreviousLog (): void {
    this.#directory.free(this.#previousLog.splice(0))
  }

  async append (groups: readonly Group[]): Promise<void> {
    if (groups.length > 0) await this.#attempt(() => this.#append(groups))
  }

  /** Removes, durably, all that is after `to`, the name of a group's end. */
  async cut (to: EntryId): Promise<void> {
    await this.#attempt(async () => {
      assert(
        to.position >= this.#truncated && to.position <= this.#end.position,
        'what is not in the log cannot be cut'
      )
      // On the disk, it could not be told from damage.
      assert(await this.#epochOf(to.position) === to.epoch, 'the log can be cut at the end of a group only')
      if (to.position < this.#end.position) await this.#roll(to)
    })
  }

  /**
   * The log is not needed up to here. A segment of which nothing is needed goes when a later one begins, and says so.
   * If there are two, one begins now.
   */
  async truncate (position: number): Promise<void> {
    await this.#attempt(async () => {
      assert(position <= this.#end.position, 'what was not appended cannot be truncated')
      this.#truncated = Math.max(this.#truncated, position)
      const needless = this.#segments.filter(
        (_, i) => (this.#segments[i + 1]?.segment.base.position ?? Infinity) <= this.#truncated
      )
      if (needless.length > 1) await this.#roll(this.#end)
    })
  }

  /**
   * Moves the log behind `position` into new files, and deletes all others: old segments and spares still have the
   * bytes of truncated groups. Resolves with false, and changes nothing, unless the log is truncated up to there, and
   * the rest takes at most about `bytesMax`.
   */
  async dropTruncated (position: number, bytesMax: number): Promise<boolean> {
    let isDone = false
    await this.#attempt(async () => {
      if (this.#truncated < position) return
      const epoch = await this.#epochOf(this.#truncated)
      assert(epoch !== null, 'the log is truncated at the end of a group')
      const [base, end, { id }] = [{ position: this.#truncated, epoch }, this.#end, this.#newest.segment]
      const groups = await this.#read(base.position + 1, bytesMax)
      if (endAfter(base, groups).position < end.position) return
      await this.#directory.removeSpares()
      await this.#beginSegment(id, end, groups.length === 0 ? [] : [await this.#writeWhole(id, base, [], groups)], 0)
      await this.#directory.settled()
      await this.#directory.keep(this.#segments.map(({ segment }) => segment.name))
      this.#throwIfFailed()
      isDone = true
    })
    return isDone
  }

  /**
   * Groups in order, beginning with the one that starts at or after a position, until they take `bytesMax` bytes or
   * reach `DECODED_ENTRIES_MAX` (at least one). They follow one on another, and were in the log together at some time
   * of the call. Throws a WireError if they are damaged.
   */
  async read (from: number, bytesMax: number): Promise<Group[]> {
    for (;;) {
      const changes = this.#generation
      try {
        return await this.#read(from, bytesMax)
      } catch (error) {
        // Otherwise, a file may be used for something else by now.
        if (changes === this.#generation) throw error
      }
    }
  }

  /** Nothing is under way any more, and no file open. */
  async close (): Promise<void> {
    await this.#directory.settled()
    const file = this.#file
    this.#file = null
    await file?.close()
  }

  /** Deletes all files of all logs in the directory. */
  async destroy (): Promise<void> {
    await this.close()
    await this.#directory.destroy()
  }

  get #newest (): LiveSegment {
    const live = this.#segments[this.#segments.length - 1]
    assert(live, 'there is no log')
    return live
  }

  async #attempt (work: () => Promise<void>): Promise<void> {
    try {
      this.#throwIfFailed()
      await work()
    } catch (error) {
      this.#directory.failure ??= { error }
      throw error
    }
  }

  #throwIfFailed (): void {
    const { failure } = this.#directory
    if (failure !== null) throw failure.error
  }

  async #append (groups: readonly Group[]): Promise<void> {
    const end = endAfter(this.#end, groups)
    const records = groups.map(encodeGroup)
    const bytes = blockBytes(records)
    if (this.#newest.offset + bytes > this.#newest.segment.size) await this.#roll(this.#end, bytes)

    const live = this.#newest
    const header = encodeBlockHeader(live.segment, live.offset, groups, records)
    assert(this.#file, 'the log has not started')
    await this.#file.write([header, ...records], live.offset)
    live.grow((groups[0] as Group).first, bytes)
    this.#end = end
    if (live.offset - FIRST_BLOCK > (live.segment.size - FIRST_BLOCK) / 2) this.#directory.prepareSpare()
  }

  async #read (from: number, bytesMax: number): Promise<Group[]> {
    const groups: Group[] = []
    const end = this.#end.position
    if (from > end) return groups
    const segments = this.#segments.slice(Math.max(0, this.#indexOf(from)))
    let bytes = 0
    for (const [i, live] of segments.entries()) {
      for await (const records of live.records(from, segments[i + 1]?.segment.base.position ?? end, bytesMax)) {
        for (const { first, count, record } of records) {
          if (first < from) continue
          groups.push(decodeGroup(record))
          bytes += record.length
          if (bytes >= bytesMax || first + count - from >= DECODED_ENTRIES_MAX) return groups
        }
      }
    }
    return groups
  }

  /** Of the group that ends at this position; null if none does. */
  async #epochOf (position: number): Promise<number | null> {
    const live = this.#segments[this.#indexOf(position)]
    if (live === undefined) return position === this.base.position ? this.base.epoch : null
    for await (const records of live.records(position, position, 0)) {
      for (const { first, count, record } of records) {
        if (first + count - 1 === position) return decodeGroupHeader(record).epoch
      }
    }
    return null
  }

  /** The index of the segment that has this position; -1 if it is before all of them. */
  #indexOf (position: number): number {
    let index = this.#segments.length - 1
    while (index >= 0 && (this.#segments[index] as LiveSegment).segment.base.position >= position) index--
    return index
  }

  /** The segments of the log with this id, the oldest first. */
  async #chain (wanted: string | null): Promise<Segment[]> {
    const found = new Map<number, Segment | null>()
    for (const { name, sequence } of await this.#directory.list('log')) {
      found.set(sequence, decodeSegment(await this.#files.read(name, 0, FIRST_BLOCK), sequence))
    }
    const ours = [...found.values()].filter(
      segment => segment !== null && (wanted === null || segment.id === wanted)
    ) as Segment[]
    const newest = ours.reduce<Segment | null>((a, b) => a !== null && a.sequence > b.sequence ? a : b, null)
    if (newest === null) throw new WireError(`there is no file of log ${wanted ?? 'at all'}`)
    const { id } = newest

    const chain = [newest]
    for (let first = newest; first.sequence !== newest.oldest;) {
      const before = found.get(first.previous)
      if (before?.id !== id || before.base.position >= first.base.position) {
        throw new WireError(`${fileName(first.previous, 'log')} is missing or damaged`)
      }
      chain.unshift(before)
      first = before
    }
    for (const { name, size } of chain) {
      if ((await this.#files.size(name)) < size) throw new WireError(`${name} is cut short`)
    }
    for (const [sequence, segment] of found) {
      // A file that was being made has no header yet, but no block either.
      if (segment === null && sequence > newest.sequence && (await hasLostHeader(this.#files, id, sequence))) {
        throw new WireError(`${fileName(sequence, 'log')} has lost its header`)
      }
    }
    return chain
  }

  /** In a new segment behind `base`, in which there is room for a block of so many bytes. What is after it is void. */
  async #roll (base: EntryId, bytes = 0): Promise<void> {
    const before = this.#segments
    const few = bytes === 0 ? this.#mergeable(base) : []
    const rest = before.slice(0, few[0] === undefined ? before.length : before.indexOf(few[0]))
    const segments = few.length === 0 ? rest : [...rest, await this.#merge(few, rest, base)]
    await this.#beginSegment(this.#newest.segment.id, base, segments, bytes)
    this.#directory.free(before.filter(live => !this.#segments.includes(live)).map(({ segment }) => segment))
  }

  /** The newest segments up to `end`, if they are many and hold little. Each start leaves one, and each cut. */
  #mergeable (end: EntryId): LiveSegment[] {
    const segments = this.#needed(this.#segments, end)
    let bytes = MERGE_SIZE_FACTOR * Math.min(this.#options.segmentBytes, SMALL_BYTES)
    let first = segments.length
    for (let live = segments[first - 1]; live !== undefined; live = segments[--first - 1]) {
      bytes -= live.offset - FIRST_BLOCK
      if (bytes < 0) break
    }
    return segments.length - first < MERGE_SEGMENTS_MIN ? [] : segments.slice(first)
  }

  /** Those that have something up to `end` that is not truncated. */
  #needed (segments: readonly LiveSegment[], end: EntryId): LiveSegment[] {
    const needed = segments.filter(({ segment }) => segment.base.position < end.position)
    while (needed.length > 0 && (needed[1]?.segment.base ?? end).position <= this.#truncated) needed.shift()
    return needed
  }

  /**
   * Gathers some segments, up to `end`, in one behind the rest. It is whole when it gets its name: then they can go.
   */
  async #merge (segments: readonly LiveSegment[], rest: readonly LiveSegment[], end: EntryId): Promise<LiveSegment> {
    const { id, base } = (segments[0] as LiveSegment).segment
    const groups = (await this.#read(base.position + 1, Infinity)).filter(group => lastPosition(group) <= end.position)
    return await this.#writeWhole(id, base, rest, groups)
  }

  /** A new file with these groups, which is a segment behind `rest` as soon as it has its name. */
  async #writeWhole (id: string, base: EntryId, rest: readonly LiveSegment[], groups: Group[]): Promise<LiveSegment> {
    const records = groups.map(encodeGroup)
    const offset = FIRST_BLOCK + blockBytes(records)
    const segment = this.#makeSegment(id, base, rest, Math.ceil(offset / PAGE_BYTES) * PAGE_BYTES)
    const header = encodeBlockHeader(segment, FIRST_BLOCK, groups, records)
    await this.#directory.makeWhole(segment, [encodeSegment(segment), header, ...records])
    return new LiveSegment(this.#files, segment, offset)
  }

  /**
   * A new segment behind `base`, which goes on from these. What they have after it is void. Those that have nothing
   * before it, or nothing that is needed, are no part of the log any more.
   */
  async #beginSegment (id: string, base: EntryId, segments: readonly LiveSegment[], bytes: number): Promise<void> {
    const kept = this.#needed(segments, base)
    const segment = this.#makeSegment(id, base, kept, this.#sizeFor(bytes))
    await this.#directory.make(segment)
    const file = await this.#files.open(segment.name)
    try {
      await file.write([encodeSegment(segment)], 0)
    } catch (error) {
      await file.close()
      throw error
    }

    const previous = this.#file
    if (previous !== null) this.#directory.inBackground(() => previous.close())
    this.#file = file
    this.#segments = [...kept, new LiveSegment(this.#files, segment)]
    this.#end = base
    this.#generation++
  }

  #makeSegment (id: string, base: EntryId, before: readonly LiveSegment[], size: number): Segment {
    assert(size <= SEGMENT_MAX, 'too much is appended at once')
    const sequence = this.#directory.takeNumber()
    const previous = before[before.length - 1]?.segment.sequence ?? 0
    const oldest = before[0]?.segment.sequence ?? sequence
    return makeSegment({ id, sequence, previous, oldest, base, size, salt: this.#options.randomBytes(8) })
  }

  /** Of a segment whose first block takes so many bytes; 0 if none is waiting. */
  #sizeFor (bytes: number): number {
    if (bytes === 0 && !this.#directory.hasSpares) return Math.min(this.#options.segmentBytes, SMALL_BYTES)
    const size = Math.ceil((FIRST_BLOCK + bytes) / PAGE_BYTES) * PAGE_BYTES
    return FIRST_BLOCK + bytes > this.#options.segmentBytes ? size : this.#options.segmentBytes
  }
}

/** The end of the log with these groups; they have to go on where it ends. */
function endAfter (end: EntryId, groups: readonly Group[]): EntryId {
  for (const group of groups) {
    assert(group.first === end.position + 1 && group.epoch >= end.epoch, 'the log does not go on with this group')
    end = { position: lastPosition(group), epoch: group.epoch }
  }
  return end
}
