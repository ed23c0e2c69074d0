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

/**
 * The size of a segment that is rolled early without a spare file. It is small because a caller waits for its creation.
 */
const SMALL_BYTES = 256 * 1024
/** Segments sized to their content are rounded up to a multiple of this. */
const PAGE_BYTES = 4096
/** The newest segments are merged once this many would fit into `MERGE_SIZE_FACTOR` small ones. */
const MERGE_SEGMENTS_MIN = 8
const MERGE_SIZE_FACTOR = 4
export interface FileLogOptions {
  readonly segmentBytes: number
  randomBytes (length: number): Uint8Array
}

/**
 * The log, in preallocated and recycled segment files, so that an append is one synced overwrite. Only one call that
 * changes the log may run at a time; reads may be concurrent. Once such a call fails, later writes reject, because the
 * disk's content is unknown. See `spec/log-files.md`.
 */
export class FileLog {
  readonly #files: Files
  readonly #directory: LogDirectory
  readonly #options: FileLogOptions
  /**
   * The segments, oldest first. After a cut, a segment supersedes the tail of its predecessor. Appends go to the last.
   */
  #segments: LiveSegment[] = []
  /** The last durable entry. */
  #end: EntryId = emptyLog
  /** Entries up to this position may be deleted. */
  #truncated = 0
  /** The newest segment; null before the start. */
  #file: WritableFile | null = null
  #recovered = false
  /** The segments of the log that `begin()` has replaced. */
  #previousLog: Segment[] = []
  /** Counts new segments, so that a read can detect that its files may have been recycled. */
  #generation = 0

  constructor (files: Files, options: FileLogOptions) {
    assert(options.segmentBytes > FIRST_BLOCK && options.segmentBytes <= SEGMENT_MAX, 'a segment of an impossible size')
    this.#files = files
    this.#directory = new LogDirectory(files, options.segmentBytes)
    this.#options = options
  }

  /** The entry before the oldest segment. It may precede the truncation point. */
  get base (): EntryId {
    return this.#segments[0]?.segment.base ?? emptyLog
  }

  get end (): EntryId {
    return this.#end
  }

  /**
   * Reads the log with this id, or the newest log for null. If it is damaged, yields the records before the damage, and
   * throws a WireError. The records are not certain to be durable until `start()` resolves.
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
   * Makes the recovered records durable and rolls a new segment, unless the log is new. Deletes the files of all other
   * logs, so this log's id must already be durable.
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

  /** Begins an empty log. The previous log's files stay until `freePreviousLog()` or the next start. */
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

  /** Call this only once the new log's id is durable. */
  freePreviousLog (): void {
    this.#directory.free(this.#previousLog.splice(0))
  }

  append (groups: readonly Group[]): Promise<void> {
    return groups.length === 0 ? Promise.resolve() : this.#attempt(() => this.#append(groups))
  }

  /** Durably removes all entries after `to`, which must end a group. */
  async cut (to: EntryId): Promise<void> {
    await this.#attempt(async () => {
      assert(
        to.position >= this.#truncated && to.position <= this.#end.position,
        'what is not in the log cannot be cut'
      )
      // Recovery would mistake a cut inside a group for damage.
      assert(await this.#epochOf(to.position) === to.epoch, 'the log can be cut at the end of a group only')
      if (to.position < this.#end.position) await this.#roll(to)
    })
  }

  /**
   * Marks the log up to `position` as obsolete. Obsolete segments are freed at the next roll, which happens immediately
   * if there are two or more.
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
   * Rewrites the untruncated log into new files, and deletes all others, which still contain truncated groups. Returns
   * false, changing nothing, if the log is not truncated up to `position`, or the rest exceeds about `bytesMax`.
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
   * Reads consecutive groups from `from` on, until they reach `bytesMax` or `DECODED_ENTRIES_MAX` (at least one). All
   * were in the log together at some time during the call. Throws a WireError on damage.
   */
  async read (from: number, bytesMax: number): Promise<Group[]> {
    for (;;) {
      const changes = this.#generation
      try {
        return await this.#read(from, bytesMax)
      } catch (error) {
        // Retry after a roll, which may have recycled the file.
        if (changes === this.#generation) throw error
      }
    }
  }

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

  /** Returns the epoch of the group that ends at `position`, or null. */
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
      // A crash while creating a segment leaves no header, but no block either.
      if (segment === null && sequence > newest.sequence && (await hasLostHeader(this.#files, id, sequence))) {
        throw new WireError(`${fileName(sequence, 'log')} has lost its header`)
      }
    }
    return chain
  }

  /** Begins a new segment after `base`, with room for a block of `bytes`. Discards entries after `base`. */
  async #roll (base: EntryId, bytes = 0): Promise<void> {
    const before = this.#segments
    const few = bytes === 0 ? this.#mergeable(base) : []
    const rest = before.slice(0, few[0] === undefined ? before.length : before.indexOf(few[0]))
    const segments = few.length === 0 ? rest : [...rest, await this.#merge(few, rest, base)]
    await this.#beginSegment(this.#newest.segment.id, base, segments, bytes)
    this.#directory.free(before.filter(live => !this.#segments.includes(live)).map(({ segment }) => segment))
  }

  /** Returns the newest segments up to `end`, if they are many and nearly empty. Each start or cut adds one. */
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

  /** Returns the segments with untruncated entries up to `end`. */
  #needed (segments: readonly LiveSegment[], end: EntryId): LiveSegment[] {
    const needed = segments.filter(({ segment }) => segment.base.position < end.position)
    while (needed.length > 0 && (needed[1]?.segment.base ?? end).position <= this.#truncated) needed.shift()
    return needed
  }

  /**
   * Atomically copies `segments`, up to `end`, into one segment that follows `rest`. The originals may be freed
   * afterwards.
   */
  async #merge (segments: readonly LiveSegment[], rest: readonly LiveSegment[], end: EntryId): Promise<LiveSegment> {
    const { id, base } = (segments[0] as LiveSegment).segment
    const groups = (await this.#read(base.position + 1, Infinity)).filter(group => lastPosition(group) <= end.position)
    return await this.#writeWhole(id, base, rest, groups)
  }

  /** Atomically creates a segment with these groups that follows `rest`. */
  async #writeWhole (id: string, base: EntryId, rest: readonly LiveSegment[], groups: Group[]): Promise<LiveSegment> {
    const records = groups.map(encodeGroup)
    const offset = FIRST_BLOCK + blockBytes(records)
    const segment = this.#makeSegment(id, base, rest, Math.ceil(offset / PAGE_BYTES) * PAGE_BYTES)
    const header = encodeBlockHeader(segment, FIRST_BLOCK, groups, records)
    await this.#directory.makeWhole(segment, [encodeSegment(segment), header, ...records])
    return new LiveSegment(this.#files, segment, offset)
  }

  /**
   * Begins a segment after `base` that continues `segments`. Their entries after `base` are discarded, and segments
   * without needed entries leave the log.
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

  /** Chooses the size of a segment whose first block takes `bytes` (0 if no block is waiting). */
  #sizeFor (bytes: number): number {
    if (bytes === 0 && !this.#directory.hasSpares) return Math.min(this.#options.segmentBytes, SMALL_BYTES)
    const size = Math.ceil((FIRST_BLOCK + bytes) / PAGE_BYTES) * PAGE_BYTES
    return FIRST_BLOCK + bytes > this.#options.segmentBytes ? size : this.#options.segmentBytes
  }
}

/** Returns the log's end after appending `groups`, asserting that they are contiguous. */
function endAfter (end: EntryId, groups: readonly Group[]): EntryId {
  for (const group of groups) {
    assert(group.first === end.position + 1 && group.epoch >= end.epoch, 'the log does not go on with this group')
    end = { position: lastPosition(group), epoch: group.epoch }
  }
  return end
}
