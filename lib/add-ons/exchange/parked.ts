/**
 * Keeps the pieces of interrupted deltas, so that any sender can continue them from a later snapshot. Each continuation
 * is a segment with a header of its own. See `spec/exchange.md`, "Continuing a delta".
 */
import type { RawSnapshot } from '../../replicator/kernel/raw-snapshot.ts'
import type { StepDraft } from './draft.ts'
import { required } from './draft.ts'
import type { Header, Remainder } from './model/delta.ts'
import { decodeHeader, decodePiece, isFull } from './model/delta.ts'
import type { Head, Inbox, Parked } from './model/head.ts'
import type { RecordKeys } from './model/records.ts'
import { NUMBER_MAX } from './model/records.ts'
import type { Vector } from './model/vector.ts'
import { covers } from './model/vector.ts'

/** A parked delta is deleted after this long without a new piece. */
export const PARKED_MS = 7 * 86_400_000
const PARKED_MAX = 16
/** Each staged delta stores its pieces in its own block of record numbers, of this size. */
const SLOT = 2 ** 32

/** Returns the first record number of the block that contains this piece. */
export function startOf (piece: number): number {
  return piece - piece % SLOT
}

/** Returns the first unused block of piece numbers. */
export function freeStart ({ parked = [] }: Head): number {
  const used = new Set(parked.map(({ end }) => startOf(end)))
  let start = 0
  while (used.has(start)) start += SLOT
  return start
}

export function asParked ({ id, pieces, at, key, first = 0, phase = 0 }: Inbox): Parked {
  return { id, at, key, phase, end: first + pieces }
}

/** Returns the partly received deltas, newest first. */
export function interruptedIn ({ inbox, parked = [] }: Head): Parked[] {
  return [...parked, ...inbox?.next === null ? [asParked(inbox)] : []].reverse()
}

/** Reads the header of the segment that contains this piece. */
export async function headerAt (
  snapshot: RawSnapshot, keys: RecordKeys, { inbox }: Head, piece: number
): Promise<Header> {
  const first = inbox?.first ?? 0
  const bytes = inbox !== null && startOf(piece) === startOf(first) && piece >= first
    ? (await snapshot.getMany([keys.inbox]))[0]
    : (await snapshot.entries([keys.segment(piece + 1), keys.segment(NUMBER_MAX)], 1)).entries[0]?.[1]
  return decodeHeader(required(bytes))
}

/** Returns the missing part of the newest interrupted delta that `sender` covers, or null. */
export async function remainderFor (
  snapshot: RawSnapshot, keys: RecordKeys, head: Head, sender: Vector
): Promise<Remainder | null> {
  for (const { id, phase, end } of interruptedIn(head)) {
    const { vector: needs } = await headerAt(snapshot, keys, head, end - 1)
    if (!covers(sender, needs) || covers(head.vector, needs)) continue
    const first = await headerAt(snapshot, keys, head, phase)
    const { isLast, items } = decodePiece(required((await snapshot.getMany([keys.piece(end - 1)]))[0]))
    if (isLast) return { id, end, needs, since: first.vector, isFull: false, rest: null }
    const item = items.at(-1)
    if (item === undefined) continue
    const sent = item.write === null ? item.dots : item.dots.slice(0, item.write.index + 1)
    const rest = { until: first.vector, key: new Uint8Array(item.key), sent }
    return { id, end, needs, since: first.since, isFull: isFull(first), rest }
  }
  return null
}

/** Moves an incomplete delta out of the inbox, keeping its pieces if the protocol level allows. */
export async function parkInbox (draft: StepDraft): Promise<void> {
  const { head, snapshot, scope: { keys, canPark } } = draft
  if (head.inbox === null) return
  if (!canPark && head.inbox.first === undefined) return dropInbox(draft)
  const entry = asParked(head.inbox)
  draft.store(keys.segment(entry.end), required((await snapshot.getMany([keys.inbox]))[0]))
  draft.store(keys.inbox, null)
  head.inbox = null
  head.parked = [...head.parked ?? [], entry]
  if (head.parked.length > PARKED_MAX) dropParked(draft, head.parked[0] as Parked)
}

/** Deletes the delta that is still arriving in the inbox. */
export function dropInbox (draft: StepDraft): void {
  if (draft.head.inbox !== null) deletePieces(draft, asParked(draft.head.inbox), draft.head.inbox.first !== undefined)
  draft.store(draft.scope.keys.inbox, null)
  draft.head.inbox = null
}

export function dropParked (draft: StepDraft, entry: Parked): void {
  deletePieces(draft, entry, true)
  unpark(draft.head, entry)
}

/** Deletes the interrupted deltas that this header's vector covers. */
export async function dropSuperseded (draft: StepDraft, { vector }: Header): Promise<void> {
  const { head, snapshot, scope: { keys } } = draft
  const isSuperseded = async ({ end }: Parked): Promise<boolean> =>
    covers(vector, (await headerAt(snapshot, keys, head, end - 1)).vector)
  for (const entry of head.parked ?? []) if (await isSuperseded(entry)) dropParked(draft, entry)
  if (head.inbox !== null && await isSuperseded(asParked(head.inbox))) dropInbox(draft)
}

export function unpark (head: Head, { id }: Pick<Parked, 'id'>): void {
  head.parked = (head.parked ?? []).filter(other => other.id !== id)
}

function deletePieces (draft: StepDraft, { end }: Parked, hasSegments: boolean): void {
  const { keys } = draft.scope
  for (let piece = startOf(end); piece < end; piece++) {
    draft.store(keys.piece(piece), null)
    if (hasSegments) draft.store(keys.segment(piece + 1), null)
  }
}
