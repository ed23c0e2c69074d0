import { isReserved } from '../../store/keys.ts'
import { isExpiryKey, repairKey, userKeyOf } from '../../store/layout.ts'
import {
  decodeOverwritten, encodeOverwritten, encodeRepair, overwrittenKey, overwrittenNumber, overwrittenRange
} from '../../store/scrub-records.ts'
import { storeError } from '../../store/store-error.ts'
import type { Operation } from '../../wire/operations.ts'
import type { DataEntry } from '../../wire/scrub-messages.ts'
import type { ScrubHost } from './host.ts'

/** The maximum total size of the overwritten entries that a node keeps. */
export const JOURNAL_BYTES = 64 * 2 ** 20
/** A record counts at least this much, which bounds their number. */
const RECORD_BYTES_MIN = 1024
const READ_RECORDS = 16

/** An entry as this node had it before a repair. */
export interface OverwrittenEntry {
  /** The time of the repair, in milliseconds since 1970. */
  readonly at: number
  /** The value of a user's key, the record of its TTL or owner, or a key of the hidden space. */
  readonly kind: 'value' | 'expiry' | 'hidden'
  readonly key: Uint8Array
  readonly value: Uint8Array
}

/** Counts what is missing from the list of overwritten entries. */
export interface JournalGaps {
  /** The number of old entries dropped to make room. */
  readonly dropped: number
  /** Records that fail their checksum. */
  readonly unreadable: number
}

interface Slot {
  readonly number: number
  readonly count: number
  readonly bytes: number
}

type JournalHost = Pick<ScrubHost, 'env' | 'store' | 'fail'>

/** Persists that a repair is running, and the entries that it overwrites. Calls that write must not overlap. */
export class RepairJournal {
  /** The entries that were dropped to make room since this node's start. */
  droppedKeys = 0
  readonly #host: JournalHost
  readonly #bytesMax: number
  /** The stored records, oldest first; null until a repair needs them. */
  #slots: Slot[] | null = null

  constructor (host: JournalHost, bytesMax = JOURNAL_BYTES) {
    this.#host = host
    this.#bytesMax = bytesMax
  }

  /** Records a repair at key `from`, and the `entries` it will overwrite. Await it before changing the data. */
  begin (from: Uint8Array, entries: readonly DataEntry[]): Promise<void> {
    return this.#write(async () =>
      [{ type: 'put', key: repairKey, value: encodeRepair(from) }, ...await this.#append(entries)])
  }

  /** Records that the repair is complete. */
  finish (): Promise<void> { return this.#write(async () => [{ type: 'del', key: repairKey }]) }

  /** The entries that are kept, oldest first. */
  async * entries (): AsyncGenerator<OverwrittenEntry, JournalGaps, void> {
    let dropped: number | null = null
    let unreadable = 0
    for await (const records of this.#host.store.entries(overwrittenRange, READ_RECORDS)) {
      for (const [recordKey, bytes] of records) {
        dropped ??= overwrittenNumber(recordKey)
        const record = decodeOverwritten(bytes)
        if (record === null) unreadable++
        else yield * record.entries.map(entry => describe(entry, record.at))
      }
    }
    return { dropped: dropped ?? 0, unreadable }
  }

  async #append (entries: readonly DataEntry[]): Promise<Operation[]> {
    if (entries.length === 0) return []
    const slots = this.#slots ??= await this.#readSlots()
    const last = slots.at(-1)
    const number = last === undefined ? 0 : last.number + last.count
    const value = encodeOverwritten({ at: this.#host.env.wall(), entries })
    const operations: Operation[] = [{ type: 'put', key: overwrittenKey(number), value }]
    slots.push(slotOf(number, entries.length, value))
    let total = slots.reduce((sum, { bytes }) => sum + bytes, 0)
    while (total > this.#bytesMax && slots.length > 1) {
      const oldest = slots.shift() as Slot
      total -= oldest.bytes
      this.droppedKeys += oldest.count
      operations.push({ type: 'del', key: overwrittenKey(oldest.number) })
    }
    return operations
  }

  async #readSlots (): Promise<Slot[]> {
    const slots: Slot[] = []
    for await (const records of this.#host.store.entries(overwrittenRange, READ_RECORDS)) {
      for (const [key, value] of records) {
        slots.push(slotOf(overwrittenNumber(key), decodeOverwritten(value)?.entries.length ?? 1, value))
      }
    }
    return slots
  }

  /** Writes durably. An error fails the node, since a repair cannot continue without its records. */
  async #write (operations: () => Promise<Operation[]>): Promise<void> {
    try {
      await this.#host.store.batch(await operations(), { sync: true })
    } catch (cause) {
      const error = storeError('A repair could not be recorded in the store', cause)
      this.#host.fail(error)
      throw error
    }
  }
}

function slotOf (number: number, count: number, record: Uint8Array): Slot {
  return { number, count, bytes: Math.max(record.length, RECORD_BYTES_MIN) }
}

function describe ([key, value]: DataEntry, at: number): OverwrittenEntry {
  if (isExpiryKey(key)) return { at, kind: 'expiry', key: userKeyOf(key), value }
  return { at, kind: isReserved(key) ? 'hidden' : 'value', key, value }
}
