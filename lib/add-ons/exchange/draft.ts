import { compareBytes, successorOf } from '../../base/bytes.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { keyString } from '../../base/text.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { IMPORT_KEY } from '../../replicator/feeds/imports.ts'
import { ByteWriter } from '../../wire/bytes.ts'
import { OperationsWriter } from '../../wire/operations.ts'
import type { Head } from './model/head.ts'
import type { RecordKeys } from './model/records.ts'
import { decodeRow, decodeValue, LISTS, NUMBER_MAX, timeIn, writeRow, writeValue } from './model/records.ts'
import type { Author, Row, Version, Visible } from './model/row.ts'
import { afterShow, afterWrite, distinctTime, dotLookup, isDeletable, isLive, NO_ROW } from './model/row.ts'
import type { Dot } from './model/vector.ts'
import { sameDot } from './model/vector.ts'
import type { RawSnapshot } from '../../replicator/kernel/raw-snapshot.ts'
import type { Scope } from './scope.ts'

/** One key's row during a step: as stored, and as modified. */
export interface Slot {
  readonly key: Uint8Array
  readonly record: Uint8Array
  readonly stored: Row
  row: Row
  /** The values in memory: those of new versions, and those loaded so far. */
  readonly values: Array<{ readonly dot: Dot, readonly value: Uint8Array }>
}

/** A step's cost budget. Cost is roughly the bytes written, plus an overhead per key. */
const COST_MAX = 6 * 2 ** 20
/** The total overhead charged for `batchKeys` keys. */
const BATCH_COST = 2 * 2 ** 20
/** Up to this cost, a step accepts one more item of any size, so every legal write fits. */
const COST_SMALL = 2 ** 20
const NOTHING = new Uint8Array(0)

/** Buffers the reads and writes of one step. */
export class StepDraft {
  readonly snapshot: RawSnapshot
  readonly scope: Scope
  /** The step's mutable copy of the head. */
  readonly head: Head
  readonly author: Author
  readonly writer: string
  /** Whether the step must commit. May be set without any row changing. */
  isDirty = false
  /** Key ranges in the step's read set, in addition to `guarded`. */
  readonly ranges: KeyRange[] = []
  /** Slots changed by an import, whose user keys still need updating. */
  readonly joined = new Set<Slot>()
  /** The loaded slots, by `keyString()`. */
  readonly slots = new Map<string, Slot>()
  readonly #keys: RecordKeys
  /** The step's writes to the user's keys. */
  readonly #shown = new Map<Slot, Visible>()
  /** The slots whose user key this step writes, or in which a version becomes visible: see `guarded`. */
  readonly #guarded = new Set<Slot>()
  readonly #others: Array<readonly [key: Uint8Array, value: Uint8Array | null]> = []
  readonly #erased: Uint8Array[] = []
  #cost = 0

  /** Each new version increments `last.counter`. */
  constructor (snapshot: RawSnapshot, scope: Scope, head: Head, last: { writer: string, counter: number }) {
    const { site, keepMs, leaseMs } = scope
    this.snapshot = snapshot
    this.scope = scope
    this.head = head
    this.#keys = scope.keys
    const now = Math.max(1, snapshot.age + head.offset)
    this.writer = last.writer
    this.author = { site, now, keepMs, leaseMs, newDot: () => ({ writer: last.writer, counter: ++last.counter }) }
  }

  /** User keys in the read set: a concurrent write to one would replace versions that it never saw. */
  get guarded (): Uint8Array[] { return [...this.#guarded].map(({ key }) => key) }

  /** Whether the step still has room for one more write of any size. */
  get isSmall (): boolean { return this.#cost <= COST_SMALL }

  /** Estimates the cost of storing a version. Its key is repeated in several records. */
  costOf (key: Uint8Array, valueBytes: number): number {
    return BATCH_COST / this.scope.batchKeys + 5 * key.length + valueBytes
  }

  /** Reserves budget. Returns false if the work must wait for a later step. */
  take (cost: number, costMax = COST_MAX): boolean {
    if (this.#cost + cost > costMax && this.#cost > COST_SMALL) return false
    this.#cost += cost
    return true
  }

  /** Whether `cost` fits the budget, without the exception for one oversized item. */
  hasRoom (cost: number, costMax = COST_MAX): boolean { return this.#cost + cost <= costMax }

  /** Loads each key's slot. `areAdjacent` hints that few other rows lie between the keys. */
  async load (keys: readonly Uint8Array[], areAdjacent = false): Promise<Slot[]> {
    const names = keys.map(keyString)
    const missing = new Map<string, Uint8Array>()
    names.forEach((name, i) => { if (!this.slots.has(name)) missing.set(name, keys[i] as Uint8Array) })
    const records = [...missing.values()].map(key => this.#keys.row(key))
    const isNew = areAdjacent && records.length > 1 && await this.#isEmptyAround(records)
    const found = isNew ? [] : await this.snapshot.getMany(records)
    let i = 0
    for (const [name, key] of missing) {
      const [record, bytes] = [records[i] as Uint8Array, found[i++]]
      const stored = bytes === undefined ? NO_ROW : decodeRow(bytes)
      this.slots.set(name, { key, record, stored, row: stored, values: [] })
    }
    return names.map(name => this.slots.get(name) as Slot)
  }

  async loadOne (key: Uint8Array): Promise<Slot> { return (await this.load([key]))[0] as Slot }

  /** Checks with one seek that none of these rows exists, as in an initial sync. */
  async #isEmptyAround (records: readonly Uint8Array[]): Promise<boolean> {
    const least = records.reduce((a, b) => compareBytes(b, a) < 0 ? b : a)
    const greatest = records.reduce((a, b) => compareBytes(b, a) > 0 ? b : a)
    return (await this.snapshot.entries([least, successorOf(greatest)], 1)).entries.length === 0
  }

  /** Replaces the slot's row. `added` is the value of its new version, if any. */
  update (slot: Slot, row: Row, added?: Slot['values'][number]): void {
    if (row === slot.row) return
    this.head.keys += (row.shown === null ? 0 : 1) - (slot.row.shown === null ? 0 : 1)
    slot.row = row
    if (added !== undefined) slot.values.push(added)
    this.isDirty = true
  }

  /** Loads the missing values of these slots' live versions. */
  async loadValues (slots: readonly Slot[]): Promise<void> {
    const missing = slots.flatMap(slot => slot.row.versions
      .filter(version => isLive(version) && findValue(slot, version) === undefined)
      .map(dot => ({ slot, dot })))
    const records = await this.snapshot.getMany(missing.map(({ dot }) => this.#keys.value(dot)))
    missing.forEach(({ slot, dot }, i) => { slot.values.push({ dot, value: decodeValue(required(records[i])).value }) })
  }

  /**
   * Writes the slots' winning or merged values to the user's keys, while the budget lasts. Returns how many slots were
   * done.
   */
  async show (slots: readonly Slot[]): Promise<number> {
    let bytes = 0
    const fitting = slots.filter(({ row }, i) => {
      for (const version of row.versions) bytes += version.bytes
      return i === 0 || bytes <= 2 * COST_MAX
    })
    await this.loadValues(fitting)
    for (const [i, slot] of fitting.entries()) {
      const { row, write } = afterShow(slot.row, {
        of: version => required(findValue(slot, version)),
        merge: values => this.scope.merge(slot.key, values)
      }, this.author)
      if (write !== null && !this.take(slot.key.length + (write.value?.length ?? 0), 2 * COST_MAX)) return i
      if (write !== null) this.#shown.set(slot, write)
      if (write !== null || slot.row.versions.some(({ isShown }) => !isShown)) this.#guarded.add(slot)
      if (write !== null || !isSame(row, slot.row)) this.update(slot, row)
    }
    return fitting.length
  }

  /** Reads the user's key, including this step's writes. */
  async visibleValue (slot: Slot): Promise<Uint8Array | null> {
    const written = this.#shown.get(slot)
    return written === undefined ? (await this.snapshot.getMany([slot.key]))[0] ?? null : written.value
  }

  /** Writes a key for the program, together with its version; null deletes it. */
  write (slot: Slot, value: Uint8Array | null): void {
    if (value === null && !isDeletable(slot.row)) return
    const time = distinctTime(slot.stored, Math.max(2, Math.floor(this.scope.env.wall())))
    const row = afterWrite(slot.row, value && { value, lasts: 0 }, time, this.author)
    this.update(slot, row, value === null ? undefined : { dot: row.versions.at(-1) as Version, value })
    this.#cost += this.costOf(slot.key, 2 * (value?.length ?? 0))
    this.#shown.set(slot, { value, ends: 0, site: this.author.site })
    this.#guarded.add(slot)
  }

  /** Writes an exchange record that belongs to no row; null deletes it. */
  store (key: Uint8Array, value: Uint8Array | null): void {
    this.#others.push([key, value])
    this.isDirty = true
  }

  /** Deletes a user key locally, without a tombstone. */
  erase (key: Uint8Array): void {
    this.#erased.push(key)
    this.isDirty = true
  }

  /** Encodes all the step's writes except the head, and updates the head's counts. */
  finish (): OperationsWriter {
    const out = new OperationsWriter(0, Math.ceil(this.#cost / 2))
    this.#addVisible(out)
    const scratch = new ByteWriter(256 * this.slots.size)
    const cut = (start: number): Uint8Array => scratch.finish().subarray(start)
    const writers = new Set<string>()
    for (const slot of this.slots.values()) {
      const { key, record, stored, row } = slot
      if (row === stored) continue
      const isKept = dotLookup(row.versions)
      for (const version of stored.versions) {
        this.head.bytes -= key.length + version.bytes
        if (!isKept(version)) out.add(this.#keys.value(version), null)
      }
      const wasLive = dotLookup(stored.versions.filter(isLive))
      const wasThere = dotLookup(stored.versions)
      for (const version of row.versions) {
        this.head.bytes += key.length + version.bytes
        if (wasThere(version) && wasLive(version) === isLive(version)) continue
        const start = scratch.length
        writeValue(scratch, key, isLive(version) ? required(findValue(slot, version)) : NOTHING)
        out.add(this.#keys.value(version), cut(start))
        writers.add(version.writer)
      }
      const start = scratch.length
      writeRow(scratch, row)
      out.add(record, row.versions.length === 0 && row.shown === null && !row.isPending ? null : cut(start))
      this.#addLists(out, slot)
    }
    // An end marker stops LevelDB iterators from scanning all deleted values of the next writer.
    for (const writer of writers) out.add(this.#keys.value({ writer, counter: NUMBER_MAX }), NOTHING)
    for (const [key, value] of this.#others) out.add(key, value)
    return out
  }

  #addVisible (out: OperationsWriter): void {
    const { site: here, now } = this.author
    const bySite = new Map<string, Array<readonly [Uint8Array, Visible]>>()
    const gone = { value: null, ends: 0, site: here }
    const note = (key: Uint8Array, write: Visible): void => {
      const site = write.site ?? ''
      if (bySite.get(site)?.push([key, write]) === undefined) bySite.set(site, [[key, write]])
    }
    for (const [{ key }, write] of this.#shown) note(key, write)
    for (const key of this.#erased) note(key, gone)
    if (bySite.size === 0) return
    const table = new ByteWriter()
    for (const [site, writes] of bySite) {
      table.text(site)
      table.varint(writes.length)
    }
    out.add(IMPORT_KEY, table.finish())
    out.add(IMPORT_KEY, null)
    for (const writes of bySite.values()) {
      for (const [key, { value, ends }] of writes) out.add(key, value, ends === 0 ? undefined : Math.max(1, ends - now))
    }
  }

  #addLists (out: OperationsWriter, { key, stored, row }: Slot): void {
    for (const list of LISTS) {
      const [before, time] = [timeIn(list, stored), timeIn(list, row)]
      if (before === time) continue
      if (before !== null) out.add(this.#keys.listed(list, before, key), null)
      if (time !== null) out.add(this.#keys.listed(list, time, key), NOTHING)
      const count = this.head.lists[list].count + (time === null ? 0 : 1) - (before === null ? 0 : 1)
      const first = count === 0 ? NUMBER_MAX : Math.min(this.head.lists[list].first, time ?? NUMBER_MAX)
      this.head.lists = { ...this.head.lists, [list]: { count, first } }
    }
  }
}

export function findValue ({ values }: Slot, dot: Version): Uint8Array | undefined {
  return values.find(each => sameDot(each.dot, dot))?.value
}

/** Throws if a record that another record refers to is missing. */
export function required (bytes: Uint8Array | undefined): Uint8Array {
  if (bytes !== undefined) return bytes
  throw new ReplicatorError(codes.logCorrupt, 'A record of an exchange is missing: call reset() or purge() on it')
}

function isSame (a: Row, b: Row): boolean {
  return a.isPending === b.isPending && a.isConflict === b.isConflict &&
    a.versions.length === b.versions.length && a.versions.every((version, i) => version === b.versions[i])
}
