/** The local records of a node's scrubber. See `spec/scrub.md`, "Records". */
import type { ByteReader, ByteWriter } from '../wire/bytes.ts'
import { readList, setU64, WireError } from '../wire/bytes.ts'
import type { DataEntry } from '../wire/scrub-messages.ts'
import { decodeState, encodeState, localKey, localKinds } from './layout.ts'

/** A comparison of all data that has not ended. All keys before `next` were compared. */
export interface UnfinishedPass {
  readonly startedAt: number
  readonly next: Uint8Array
}

/** Times are milliseconds since 1970. */
export interface ProgressRecord {
  /** When this node first had to scrub. */
  readonly since: number
  /** When the last completed table check and data comparison began; null if none. */
  readonly tablesAt: number | null
  readonly comparedAt: number | null
  readonly pass: UnfinishedPass | null
}

/** The entries that one step of a repair has overwritten or deleted. */
export interface OverwrittenRecord {
  readonly at: number
  readonly entries: readonly DataEntry[]
}

/** The repairs of a node that nobody has acknowledged. */
export interface RepairedRecord {
  /** The time of the last repair, in milliseconds since 1970. */
  at: number
  /** The total number of repaired entries. */
  keys: number
}

export const overwrittenRange = { gte: localKey(localKinds.overwritten), lt: localKey(localKinds.overwritten + 1) }

/** `number`: how many entries this node has overwritten before those of this record. */
export function overwrittenKey (number: number): Uint8Array {
  const key = Uint8Array.of(...overwrittenRange.gte, ...new Uint8Array(8))
  setU64(key, overwrittenRange.gte.length, number)
  return key
}

export function overwrittenNumber (key: Uint8Array): number {
  return key.subarray(overwrittenRange.gte.length).reduce((number, byte) => number * 256 + byte, 0)
}

export function encodeRepair (from: Uint8Array): Uint8Array {
  return encodeState(writer => { writer.bytes(from) })
}

/** Returns the key at which the repair resumes. A damaged record restarts it from the beginning. */
export function decodeRepair (record: Uint8Array): Uint8Array {
  return tryDecode(record, reader => new Uint8Array(reader.bytes())) ?? new Uint8Array(0)
}

export function encodeRepaired ({ at, keys }: RepairedRecord): Uint8Array {
  return encodeState(writer => {
    writeTime(writer, at)
    writer.varint(keys)
  })
}

/** Null if the record is damaged. */
export function decodeRepaired (record: Uint8Array): RepairedRecord | null {
  return tryDecode(record, reader => ({ at: reader.varint(), keys: reader.varint() }))
}

export function encodeProgress ({ since, tablesAt, comparedAt, pass }: ProgressRecord): Uint8Array {
  return encodeState(writer => {
    writeTime(writer, since)
    for (const time of [tablesAt, comparedAt, pass?.startedAt ?? null]) {
      writer.flag(time !== null)
      if (time !== null) writeTime(writer, time)
    }
    if (pass !== null) writer.bytes(pass.next)
  })
}

/** Null if the record is damaged. */
export function decodeProgress (record: Uint8Array): ProgressRecord | null {
  return tryDecode(record, reader => {
    const optional = (): number | null => reader.flag() ? reader.varint() : null
    const [since, tablesAt, comparedAt, startedAt] = [reader.varint(), optional(), optional(), optional()]
    const pass = startedAt === null ? null : { startedAt, next: new Uint8Array(reader.bytes()) }
    return { since, tablesAt, comparedAt, pass }
  })
}

export function encodeOverwritten ({ at, entries }: OverwrittenRecord): Uint8Array {
  return encodeState(writer => {
    writeTime(writer, at)
    writer.varint(entries.length)
    for (const entry of entries) for (const bytes of entry) writer.bytes(bytes)
  })
}

/** Null if the record is damaged. */
export function decodeOverwritten (record: Uint8Array): OverwrittenRecord | null {
  return tryDecode(record, reader => ({
    at: reader.varint(),
    entries: readList(reader, 2, record.length, 'entries', (): DataEntry => [reader.bytes(), reader.bytes()])
  }))
}

function writeTime (writer: ByteWriter, time: number): void {
  writer.varint(Math.max(0, Math.floor(time)))
}

/** Damage in these records must not stop a node whose data may be sound. */
function tryDecode<T> (record: Uint8Array, read: (reader: ByteReader) => T): T | null {
  try {
    return decodeState(record, read)
  } catch (error) {
    if (error instanceof WireError) return null
    throw error
  }
}
