import type { Data, DecodedItem, RangeItems } from '../protocol.ts'
import { calls, forms } from '../protocol.ts'
import type { DatabaseProxy, Output } from './proxies.ts'
import { nameOf, outputOf, SnapshotProxy } from './proxies.ts'
import type { Range } from './ranges.ts'
import { keyOf } from './ranges.ts'

/** The addons first ask for one entry. A range with an end or a limit gets this many, so a short one takes one trip. */
const FIRST_ENTRIES = 16
/** The default of the addons. */
const HIGH_WATER_MARK = 16 * 2 ** 10
/** The pages of a scan grow to this share of what it has read, since the program may stop within any of them. */
const AHEAD = { share: 0.25, bytesMax: 128 * 2 ** 10 }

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

/** The entries of a reply, and the offsets in both buffers of the first one that was not handed out. */
interface Page {
  readonly sizes: Buffer
  readonly data: Buffer
  index: number
  at: number
}

/** Keeps the iterator's position, so that one which the program forgets costs the supervisor almost nothing. */
export class IteratorProxy {
  isAborted = false
  /** Whether nothing was read since the start or the last seek. */
  isAtStart = true
  readonly #db: DatabaseProxy
  readonly #settings: IteratorSettings
  readonly #snapshot: SnapshotProxy
  /** The forms of keys and values. */
  readonly #forms: readonly [number, number]
  /** The database's `closings` while this iterator is open; -1 once it was closed. */
  #closings: number
  /** The last page's last key, or a seek's target, in Latin-1, since a buffer retains its pool. Null at the end. */
  #position: string | null | undefined
  #page: Page | undefined
  /** The size of the pages since the start or the last seek. */
  #readBytes = 0
  /** The entries that the limit still allows. */
  #left: number

  constructor (db: DatabaseProxy, settings: IteratorSettings) {
    const { range: { items }, snapshot, keys, values, keyAsBuffer, valueAsBuffer } = settings
    this.#db = db
    this.#settings = settings
    this.#forms = [formOf(keys, keyAsBuffer), formOf(values, valueAsBuffer)]
    this.#snapshot = snapshot === undefined ? this.#sharedSnapshot() : new SnapshotProxy(db, snapshot, items)
    this.#closings = db.closings
    this.#left = items[5] < 0 ? Infinity : items[5]
  }

  seek (target: Data): void {
    this.#assertOpen()
    this.isAtStart = true
    this.#page = undefined
    this.#readBytes = 0
    this.#position = this.#settings.range.admits(target) ? Buffer.from(keyOf(target)).toString('latin1') : null
  }

  /** Ends the result where the real addon does, because that decides how much of a `limit` is left after a seek. */
  async next (count: number): Promise<[entries: Array<[Output, Output]>, hasEnded: boolean]> {
    this.#assertOpen()
    const { highWaterMark, state } = this.#settings
    const [wanted, entries] = [Math.max(1, count >>> 0), [] as Array<[Output, Output]>]
    let room = typeof highWaterMark === 'number' ? highWaterMark >>> 0 : HIGH_WATER_MARK
    const hasRoom = (): boolean => entries.length < wanted && room >= 0 && this.#closings === this.#db.closings
    while (hasRoom() && this.#left > 0 && !this.isAborted && (this.#page !== undefined || this.#position !== null)) {
      if (this.#page === undefined) this.#onPage(await this.#askPage(wanted - entries.length, room))
      else room -= this.#handOut(this.#page, entries)
    }
    if (this.isAborted) {
      throw Object.assign(new Error('Operation has been aborted'), { code: 'LEVEL_ABORTED', name: 'AbortError' })
    }
    const hasEnded = hasRoom()
    if (state !== undefined) state[0] = Number(hasEnded)
    return [entries, hasEnded]
  }

  close (): void {
    if (this.#closings !== -1) this.#snapshot.close()
    this.#closings = -1
    this.#page = undefined
  }

  /** Returns the snapshot of an equal iterator that is still open and current, or else a new one. */
  #sharedSnapshot (): SnapshotProxy {
    const [db, { items }] = [this.#db, this.#settings.range]
    const name = `${db.handle}r${items.map(nameOf).join('')}${this.#forms.join('')}`
    const known = db.recent.find<SnapshotProxy>(name)
    if (known === undefined || known.holders === 0) return db.recent.add(name, new SnapshotProxy(db, undefined, items))
    known.holders++
    return known
  }

  /** Adds the page's next entry to `entries`, and returns its size. */
  #handOut (page: Page, entries: Array<[Output, Output]>): number {
    const { sizes, data, index, at: start } = page
    const middle = start + sizes.readUInt32LE(index)
    const end = page.at = middle + sizes.readUInt32LE(index + 4)
    const { keyAsBuffer, valueAsBuffer } = this.#settings
    entries.push([outputOf(data, keyAsBuffer, start, middle), outputOf(data, valueAsBuffer, middle, end)])
    if ((page.index += 8) === sizes.length) this.#page = undefined
    this.#left--
    return end - start
  }

  #askPage (wanted: number, room: number): Promise<DecodedItem[]> {
    const [db, { handle }, isAtStart] = [this.#db, this.#snapshot, this.isAtStart]
    const [lower, includesLower, upper, includesUpper, reverse, , guard] = this.#settings.range.items
    const position = typeof this.#position === 'string' ? Buffer.from(this.#position, 'latin1') : undefined
    const mayBeShort = position === undefined && (this.#left < Infinity || (reverse ? lower : upper) !== undefined)
    const count = Math.min(mayBeShort ? Math.max(wanted, FIRST_ENTRIES) : wanted, this.#left)
    const bytes = Math.max(room, Math.min(AHEAD.share * this.#readBytes, AHEAD.bytesMax))
    const rest: RangeItems = position === undefined
      ? [lower, includesLower, upper, includesUpper, reverse, count, guard]
      : reverse
        ? [lower, includesLower, position, isAtStart, reverse, count, undefined]
        : [position, isAtStart, upper, includesUpper, reverse, count, undefined]
    const items = [db.handle, handle, ...rest, ...this.#forms, bytes]
    this.isAtStart = false
    return position === undefined ? db.readShared(`${handle}p`, calls.page, items) : db.channel.read(calls.page, items)
  }

  #onPage (reply: DecodedItem[]): void {
    const [last, sizes, data] = reply as [Buffer | undefined, Buffer, Buffer]
    if (this.#position === undefined) this.#db.recent.weigh(data.length)
    this.#readBytes += data.length
    this.#position = last?.toString('latin1') ?? null
    if (sizes.length > 0) this.#page = { sizes, data, index: 0, at: 0 }
  }

  #assertOpen (): void {
    if (this.#closings !== this.#db.closings) throw new Error('iterator has ended')
  }
}

function formOf (isWanted: boolean, asBuffer: boolean): number {
  return !isWanted ? forms.none : asBuffer ? forms.bytes : forms.text
}
