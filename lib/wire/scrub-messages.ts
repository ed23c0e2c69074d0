import { compareBytes } from '../base/bytes.ts'
import type { KeyRange } from '../core/model/read-set.ts'
import { bytes, checked, flag, list, nullable, pair, struct, text, u32, uint } from './codec.ts'
import type { Formats } from './message-format.ts'
import { message } from './message-format.ts'

export type DataEntry = readonly [key: Uint8Array, value: Uint8Array]

/** What one member holds at a log position, from the first key of the requested range to before `end`. */
export interface RangeDigest {
  readonly end: Uint8Array
  readonly position: number
  /** The history id at `position`. */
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

/** The result of a check or repair that another member has requested. */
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
  /** `digest` is null if the sender cannot take part. */
  | { readonly type: 'compared', readonly id: number, readonly digest: RangeDigest | null }
  /** Asks the receiver to check its tables or, if it was outvoted at the key `repairFrom`, to repair its data. */
  | { readonly type: 'check', readonly id: number, readonly repairFrom: Uint8Array | null }
  /** `result` is null if the sender could not finish. */
  | { readonly type: 'checked', readonly id: number, readonly result: SelfCheck | null }
  /** Reports a completed comparison that began `tookMs` ago, to a member that took part throughout. */
  | { readonly type: 'scrubbed', readonly tookMs: number, readonly findings: Findings }

const LINE_CHARS = 16
/** Far more entries than a compared range holds. */
const ENTRIES_MAX = 1_000_000

const range = checked(pair(bytes, bytes), 'an empty range of keys', range => compareBytes(...range) < 0)
const entries = list(pair(bytes, bytes), ENTRIES_MAX, 'entries')
const digest = struct({ end: bytes, position: uint, line: text(LINE_CHARS), checksum: u32, entries })
const findings = struct({ keys: uint, bytes: uint, damagedKeys: uint, repairedKeys: uint, disputedKeys: uint })

export const scrubbing: Formats<ScrubMessage> = {
  compare: message('compare', 0xb0, { id: uint, range, position: uint, withEntries: flag }),
  compared: message('compared', 0xb1, { id: uint, digest: nullable(digest) }),
  check: message('check', 0xb2, { id: uint, repairFrom: nullable(bytes) }),
  checked: message('checked', 0xb3, { id: uint, result: nullable(struct({ tables: uint, repairedKeys: uint })) }),
  scrubbed: message('scrubbed', 0xb4, { tookMs: uint, findings })
}

export function isScrubMessage (message: { readonly type: string }): message is ScrubMessage {
  return message.type in scrubbing
}
