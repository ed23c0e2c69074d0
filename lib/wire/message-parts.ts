// The codecs of message fields. See `spec/wire.md`, "Messages".
import type { Expulsion } from '../core/model/autopilot.ts'
import { EXPULSIONS_MAX } from '../core/model/autopilot.ts'
import { LINES_MAX, MEMBERS_MAX, REJECTED_NUMBERS } from '../core/model/constants.ts'
import type { Group } from '../core/model/entry.ts'
import { lastPosition } from '../core/model/entry.ts'
import { COPIED_KEYS_MAX } from '../core/model/idempotency.ts'
import type { Denial } from '../core/model/messages.ts'
import { denials } from '../core/model/messages.ts'
import type { OriginRow, Rejected } from '../core/model/origins.ts'
import type { View } from '../core/model/view.ts'
import type { ByteReader, ByteWriter } from './bytes.ts'
import type { Codec } from './codec.ts'
import { checked, flag, list, pair, struct, text, u32, uint } from './codec.ts'
import { decodeGroup, encodeGroup, KEY_BYTES_MAX, LINE_BYTES } from './group.ts'
import {
  NAME_BYTES_MAX, readId, readIds, readOptionalId, readSortedIds, readView, writeId, writeIds, writeOptionalId,
  writeView
} from './view.ts'

const ADDRESSES_MAX = 64
const HOST_BYTES_MAX = 255
/**
 * The most epochs in a log outline, far more than a log keeps. A shortened outline could hide the common entry, and
 * make its sender needlessly cut its log back to the base.
 */
const RUNS_MAX = 4096
const ROWS_MAX = 1024
/** The most owners in a SILENT report: more than the table of origins has rows. */
const OWNERS_MAX = 1024
const GROUPS_MAX = 10_000
const DIGEST_BYTES_MAX = 64

export const id: Codec<string> = { write: writeId, read: readId }
export const ids: Codec<readonly string[]> = { write: writeIds, read: readIds }
export const sortedIds: Codec<readonly string[]> = { write: writeIds, read: readSortedIds }
export const view: Codec<View> = { write: writeView, read: readView }
export const digest = text(DIGEST_BYTES_MAX)

const optionalId: Codec<string> = { write: writeOptionalId, read: readOptionalId }
const name = text(NAME_BYTES_MAX)

export const founding = struct({
  name, witness: flag, founders: uint, required: ids, unresolved: uint, data: digest, vowed: ids
})
export const joining = struct({ name, witness: flag, replaces: name })
export const removals = list(struct({ id, force: flag }), MEMBERS_MAX, 'removals')
export const leases = list(struct({ holder: optionalId, ms: uint }), 2 * MEMBERS_MAX, 'leases')
export const owners = list(struct({ origin: uint, ms: uint }), OWNERS_MAX, 'owners')

export const denial: Codec<Denial> = {
  write (writer, why) { writer.u8(denials[why]) },
  read (reader) {
    const number = reader.u8()
    return (Object.keys(denials) as Denial[]).find(why => denials[why] === number) ?? reader.fail('unknown denial')
  }
}

const expulsion = struct({ id, epoch: uint })

/** Unlike other lists, this does not count towards the items of its frame. */
export const expulsions: Codec<readonly Expulsion[]> = {
  ...list(expulsion),
  read (reader) {
    const length = reader.varint()
    if (length > EXPULSIONS_MAX) reader.fail('too many expulsions')
    return Array.from({ length }, () => expulsion.read(reader))
  }
}

export const addresses = list(
  checked(
    struct({ host: text(HOST_BYTES_MAX), port: uint }),
    'invalid address', ({ host, port }) => host !== '' && port >= 1 && port <= 65535
  ),
  ADDRESSES_MAX, 'addresses'
)

/** Position and epoch are both 0 for the empty log, and both positive for an entry. */
export const entryId = checked(
  struct({ position: uint, epoch: uint }),
  'invalid name', ({ position, epoch }) => (position === 0) === (epoch === 0)
)

export const outline = checked(
  struct({ base: uint, runs: list(entryId, RUNS_MAX, 'runs') }),
  'runs out of order', ({ base, runs }) => rises(runs, run => run.position, base) && rises(runs, run => run.epoch)
)

const line: Codec<string> = {
  write (writer, name) { writer.hex(name) },
  read: reader => reader.raw(LINE_BYTES).toHex()
}

export const lineage = struct({
  stamp: struct({ time: uint, age: uint }),
  lines: byPosition(line, LINES_MAX, 'lines')
})

export const group: Codec<Group> = {
  write (writer, group) { writer.bytes(encodeGroup(group)) },
  read: reader => decodeGroup(reader.bytes(), reader)
}

export const groups = checked(
  list(group, GROUPS_MAX, 'groups'),
  'groups that do not follow one another', groups => groups.every(({ first, epoch }, i) => {
    const previous = groups[i - 1]
    return previous === undefined || (first === lastPosition(previous) + 1 && epoch >= previous.epoch)
  })
)

/** The id of an origin is the position of its first entry. */
export const rows = checked(
  byPosition({ write: writeRow, read: readRow }, ROWS_MAX, 'origins'),
  'origins out of order', rows => rows.every(([id, row]) => row.last >= id)
)

const key = checked(text(KEY_BYTES_MAX), 'an empty key', key => key !== '')
export const keys = byPosition(struct({ key, digest: u32 }), COPIED_KEYS_MAX, 'keys')

/** Encodes [log position, item] pairs in ascending order. */
function byPosition<Item> (
  item: Codec<Item>, max: number, what: string
): Codec<ReadonlyArray<readonly [number, Item]>> {
  return checked(list(pair(uint, item), max, what), `${what} out of order`, all => rises(all, ([position]) => position))
}

/** Whether each item has a higher number than the one before it, and the first a higher one than `floor`. */
function rises<Item> (items: readonly Item[], numberOf: (item: Item) => number, floor = 0): boolean {
  return items.every((item, i) => numberOf(item) > (i === 0 ? floor : numberOf(items[i - 1] as Item)))
}

/** Writes a row of the table of origins, without its id. */
export function writeRow (writer: ByteWriter, row: OriginRow): void {
  writeId(writer, row.node)
  writer.u8((row.observer === true ? 1 : 0) + (row.sessionMs === undefined ? 0 : row.ended === true ? 4 : 2))
  if (row.sessionMs !== undefined) writer.varint(row.sessionMs)
  writer.varint(row.start)
  writer.varint(row.highest)
  writer.varint(row.last)
  writeRejected(writer, row.rejected)
}

export function readRow (reader: ByteReader): OriginRow {
  const node = readId(reader)
  const flags = reader.u8()
  if (flags > 5) reader.fail('unknown kind of origin')
  const observer = flags % 2 === 1 ? { observer: true } as const : {}
  const session = flags < 2 ? {} : { sessionMs: reader.varint(), ...flags < 4 ? {} : { ended: true } as const }
  const row = { node, ...observer, ...session, start: reader.varint(), highest: reader.varint(), last: reader.varint() }
  const rejected = readRejected(reader, row.highest)
  return rejected === null ? row : { ...row, rejected }
}

/** Delta-encodes the ranges of rejected write numbers. */
function writeRejected (writer: ByteWriter, { runs, forgotten }: Rejected = { runs: [], forgotten: 0 }): void {
  writer.varint(forgotten)
  writer.varint(runs.length / 2)
  runs.forEach((number, i) => { writer.varint(number - (runs[i - 1] ?? forgotten)) })
}

/** Returns null if every write up to number `highest` took effect. */
function readRejected (reader: ByteReader, highest: number): Rejected | null {
  const forgotten = reader.varint()
  const count = reader.count(2)
  if (count > REJECTED_NUMBERS / 2) reader.fail('too many runs')
  const runs: number[] = []
  let last = forgotten
  for (let i = 0; i < 2 * count; i++) {
    const gap = reader.varint()
    // A range may hold a single number, but two ranges must not touch.
    if (gap < (i % 2 === 1 ? 0 : i === 0 ? 1 : 2)) reader.fail('runs out of order')
    runs.push(last += gap)
  }
  if (last > highest) reader.fail('a run beyond the highest number')
  return count === 0 && forgotten === 0 ? null : { runs, forgotten }
}
