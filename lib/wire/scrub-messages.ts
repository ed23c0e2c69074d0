import type { KeyRange } from '../core/model/read-set.ts'
import type { ByteReader, ByteWriter } from './bytes.ts'
import { compareBytes, readList } from './bytes.ts'
import type { Format } from './message-format.ts'

export type DataEntry = readonly [key: Uint8Array, value: Uint8Array]

/** What one member holds at a log position, from the first key of the requested range to before `end`. */
export interface RangeDigest {
  readonly end: Uint8Array
  readonly position: number
  /** The name of the log at `position`. */
  readonly line: string
  readonly checksum: number
  /** In key order. Empty unless they were requested. */
  readonly entries: readonly DataEntry[]
}

/** The counts of a comparison of all data. */
export interface Findings {
  /** Entries that were compared, and their size. */
  readonly keys: number
  readonly bytes: number
  /** Entries on which a member was outvoted, added up over all members. */
  readonly damagedKeys: number
  readonly repairedKeys: number
  /** Entries on which the members differ, without a majority. */
  readonly disputedKeys: number
}

/** What a member has done at the request of another. */
export interface SelfCheck {
  readonly tables: number
  readonly repairedKeys: number
}

/** The messages between scrubbers, from level 4 on. The core never sees them. See `spec/scrub.md`. */
export type ScrubMessage =
  /** Requests the digest of a range, at `position` or later. */
  | {
    readonly type: 'compare'
    readonly id: number
    readonly range: KeyRange
    readonly position: number
    readonly withEntries: boolean
  }
  /** Null: the sender cannot take part. */
  | { readonly type: 'compared', readonly id: number, readonly digest: RangeDigest | null }
  /** Asks the receiver to check its tables or, if it was outvoted at the key `repairFrom`, to repair its data. */
  | { readonly type: 'check', readonly id: number, readonly repairFrom: Uint8Array | null }
  /** Null: the sender could not finish. */
  | { readonly type: 'checked', readonly id: number, readonly result: SelfCheck | null }
  /** The receiver has taken part in all of a comparison that began `tookMs` ago. */
  | { readonly type: 'scrubbed', readonly tookMs: number, readonly findings: Findings }

const LINE_CHARS = 16
/** Far more than a range has. */
const ENTRIES_MAX = 1_000_000

export const scrubbing: { readonly [T in ScrubMessage['type']]: Format<Extract<ScrubMessage, { type: T }>> } = {
  compare: {
    code: 0xb0,
    write (writer, { id, range, position, withEntries }) {
      writer.varint(id)
      for (const key of range) writer.bytes(key)
      writer.varint(position)
      writer.flag(withEntries)
    },
    read (reader) {
      const id = reader.varint()
      const range = [reader.bytes(), reader.bytes()] as const
      if (compareBytes(...range) >= 0) reader.fail('an empty range of keys')
      return { type: 'compare', id, range, position: reader.varint(), withEntries: reader.flag() }
    }
  },

  compared: {
    code: 0xb1,
    write (writer, { id, digest }) {
      writer.varint(id)
      writer.flag(digest !== null)
      if (digest !== null) writeDigest(writer, digest)
    },
    read: reader => ({ type: 'compared', id: reader.varint(), digest: reader.flag() ? readDigest(reader) : null })
  },

  check: {
    code: 0xb2,
    write (writer, { id, repairFrom }) {
      writer.varint(id)
      writer.optionalBytes(repairFrom)
    },
    read: reader => ({ type: 'check', id: reader.varint(), repairFrom: reader.optionalBytes() })
  },

  checked: {
    code: 0xb3,
    write (writer, { id, result }) {
      writer.varint(id)
      writer.flag(result !== null)
      for (const count of result === null ? [] : [result.tables, result.repairedKeys]) writer.varint(count)
    },
    read: reader => ({
      type: 'checked',
      id: reader.varint(),
      result: reader.flag() ? { tables: reader.varint(), repairedKeys: reader.varint() } : null
    })
  },

  scrubbed: {
    code: 0xb4,
    write (writer, { tookMs, findings: { keys, bytes, damagedKeys, repairedKeys, disputedKeys } }) {
      for (const count of [tookMs, keys, bytes, damagedKeys, repairedKeys, disputedKeys]) writer.varint(count)
    },
    read: reader => ({
      type: 'scrubbed',
      tookMs: reader.varint(),
      findings: {
        keys: reader.varint(),
        bytes: reader.varint(),
        damagedKeys: reader.varint(),
        repairedKeys: reader.varint(),
        disputedKeys: reader.varint()
      }
    })
  }
}

export function isScrubMessage (message: { readonly type: string }): message is ScrubMessage {
  return message.type in scrubbing
}

function writeDigest (writer: ByteWriter, { end, position, line, checksum, entries }: RangeDigest): void {
  writer.bytes(end)
  writer.varint(position)
  writer.text(line)
  writer.u32(checksum)
  writer.varint(entries.length)
  for (const entry of entries) for (const bytes of entry) writer.bytes(bytes)
}

function readDigest (reader: ByteReader): RangeDigest {
  return {
    end: reader.bytes(),
    position: reader.varint(),
    line: reader.text(LINE_CHARS),
    checksum: reader.u32(),
    entries: readList(reader, 2, ENTRIES_MAX, 'entries', () => [reader.bytes(), reader.bytes()])
  }
}
