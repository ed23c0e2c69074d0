/** Imports deltas, staging large ones in the site's single inbox. Runs only when all local writes have versions. */
import { compareBytes, successorOf } from '../../base/bytes.ts'
import { keyString } from '../../base/text.ts'
import type { Receipt } from './delta-transport.ts'
import type { StepDraft, Slot } from './draft.ts'
import { required } from './draft.ts'
import type { Header, Item, Piece, Remainder } from './model/delta.ts'
import { canContinue, damagedError, decodePiece, encodeHeader, isFull } from './model/delta.ts'
import type { Inbox, Parked } from './model/head.ts'
import { afterRemoteRow } from './model/row.ts'
import type { Dot } from './model/vector.ts'
import { covers, union } from './model/vector.ts'
import {
  asParked, dropInbox, dropSuperseded, freeStart, headerAt, interruptedIn, parkInbox, startOf, unpark
} from './parked.ts'

/** A delta idle for this long is moved out of the inbox. The largest piece takes about this long at 64 kbit/s. */
export const IDLE_MS = 3_600_000
/**
 * Another delta may take over the inbox when the current one has stalled this long, plus its duration so far. Each
 * takeover doubles the wait, so two slow senders cannot displace each other forever.
 */
const TAKEOVER_MS_MIN = 5000
const TAKEOVER_MS_MAX = 600_000
const NOTHING = new Uint8Array(0)

/**
 * Applies a piece, or stages it in the inbox; null if the step is full. For a staged delta, the result `'applied'` only
 * means that all pieces have arrived: later steps apply them. `remainder` is given if the delta continues an
 * interrupted one.
 */
export async function receivePiece (
  draft: StepDraft, header: Header, piece: Piece, bytes: Uint8Array, remainder?: Remainder
): Promise<Receipt | null> {
  const { head } = draft
  if (covers(head.vector, header.vector)) {
    if (head.inbox?.id === header.id) dropInbox(draft)
    return 'known'
  }
  if (head.inbox?.id === header.id || remainder !== undefined) return storePiece(draft, header, piece, bytes, remainder)
  if (!covers(head.vector, header.since)) return 'stale'
  if (piece.number > 0 || !piece.isLast || isFull(header)) return storePiece(draft, header, piece, bytes)
  if (!draft.take(piece.items.reduce((cost, item) => cost + costOfItem(draft, item), 0))) return null
  await join(draft, header, piece.items)
  advanceVector(draft, header)
  return 'applied'
}

async function storePiece (
  draft: StepDraft, header: Header, { number, isLast, items }: Piece, bytes: Uint8Array, remainder?: Remainder
): Promise<Receipt | null> {
  const { head, snapshot, author: { now }, scope: { keys, range } } = draft
  const own = head.inbox?.id === header.id ? head.inbox : null
  // The piece was already stored, by an unanswered call or by another node reading the same folder.
  if (own !== null && number < own.pieces) return 'stored'
  if (number > (own?.pieces ?? 0)) return 'stale'
  const continued = own === null && remainder !== undefined ? continuedBy(draft, header, remainder) : null
  const other = own === null && head.inbox?.id !== continued?.id ? head.inbox : null
  if (other !== null && now < other.at + other.patienceMs) return 'busy'
  if (own === null && remainder !== undefined && continued === null) return 'stale'
  const before = own ?? continued
  if (before !== null && isFull(header) && compareBytes(items[0]?.key ?? before.key, before.key) < 0) {
    throw damagedError('its pieces are out of order')
  }
  if (!draft.take(bytes.length)) return null

  const phase = own === null ? remainder?.rest == null ? undefined : continued?.phase : own.phase
  // A continuation from a later snapshot lacks the versions replaced meanwhile, so one more delta must follow.
  const hasAllPieces = isLast &&
    (phase === undefined || covers((await headerAt(snapshot, keys, head, phase)).vector, header.vector))
  const patienceMs = own === null ? 2 * (other?.patienceMs ?? 0) : own.patienceMs + now - own.at
  const first = own === null ? await makeRoom(draft, header, continued) : own.first ?? 0
  draft.store(keys.piece(first + number), bytes)
  head.inbox = {
    id: header.id,
    pieces: number + 1,
    at: now,
    patienceMs: Math.min(TAKEOVER_MS_MAX, Math.max(TAKEOVER_MS_MIN, patienceMs)),
    key: hasAllPieces ? range[0] : isFull(header) ? items.at(-1)?.key ?? before?.key ?? NOTHING : NOTHING,
    next: hasAllPieces ? { piece: startOf(first), item: 0 } : null,
    ...first > 0 && { first, phase: phase ?? first }
  }
  return hasAllPieces ? 'applied' : isLast ? 'stale' : 'stored'
}

/** Moves a parked delta of one segment back to an empty inbox. Returns how many of its pieces the inbox has then. */
export async function restoreInbox (draft: StepDraft, id: string): Promise<number> {
  const { head, snapshot, author: { now }, scope: { keys } } = draft
  const entry = head.parked?.find(entry => entry.id === id)
  if (entry !== undefined && head.inbox === null) {
    const { key, end } = entry
    const first = startOf(end)
    draft.store(keys.inbox, required((await snapshot.getMany([keys.segment(end)]))[0]))
    draft.store(keys.segment(end), null)
    unpark(head, entry)
    const segment = first > 0 && { first, phase: first }
    head.inbox = { id, key, pieces: end - first, at: now, patienceMs: TAKEOVER_MS_MIN, next: null, ...segment }
  }
  return head.inbox?.id === id ? head.inbox.pieces : 0
}

/** Finds the interrupted delta that `header` continues; null if it was deleted or has advanced. */
function continuedBy ({ head }: StepDraft, header: Header, remainder: Remainder): Parked | null {
  const { since, id, end } = remainder
  if (!canContinue(remainder, header) || !covers(since, header.since) || !covers(header.since, since)) {
    throw damagedError('it does not continue the delta that was asked for')
  }
  return interruptedIn(head).find(entry => entry.id === id && entry.end === end) ?? null
}

/** Empties the inbox for a new delta or segment, and returns the number for its first piece. */
async function makeRoom (draft: StepDraft, header: Header, continued: Parked | null): Promise<number> {
  const { head } = draft
  if (continued === null) await dropSuperseded(draft, header)
  else unpark(head, continued)
  await parkInbox(draft)
  if (continued !== null) unpark(head, continued)
  draft.store(draft.scope.keys.inbox, encodeHeader(header))
  return continued?.end ?? freeStart(head)
}

/** Applies the next items of a delta that has arrived whole. The last step raises the vector. */
export async function applyInbox (draft: StepDraft, inbox: Inbox, next: NonNullable<Inbox['next']>): Promise<void> {
  const { head, snapshot, scope: { keys, range } } = draft
  const header = await headerAt(snapshot, keys, head, next.piece)
  const piece = decodePiece(required((await snapshot.getMany([keys.piece(next.piece)]))[0]))
  let end = next.item
  while (end < piece.items.length && draft.take(costOfItem(draft, piece.items[end] as Item))) end++
  let items = piece.items.slice(next.item, end)
  let { key } = inbox
  let isListed = true

  if (isFull(header)) {
    // The sender has no version of the keys that it does not list.
    const last = items.at(-1)
    let to = piece.isLast && end === piece.items.length ? range[1] : last === undefined ? key : successorOf(last.key)
    const rows = await snapshot.entries([keys.row(key), keys.row(to)], draft.scope.batchKeys)
    const own = rows.entries.map(([record]) => keys.keyOfRow(record))
    isListed = rows.isEnd
    if (!isListed) to = successorOf(own.at(-1) as Uint8Array)
    items = items.filter(item => compareBytes(item.key, to) < 0)
    const listed = new Set(items.map(item => keyString(item.key)))
    await join(
      draft, header, own.filter(key => !listed.has(keyString(key))).map(key => ({ key, dots: [], write: null }))
    )
    key = to
  }
  await join(draft, header, items)

  const item = next.item + items.length
  draft.isDirty = true
  head.inbox = { ...inbox, key, next: { piece: next.piece, item } }
  if (item < piece.items.length || !isListed) return
  draft.store(keys.piece(next.piece), null)
  head.inbox = { ...inbox, key, next: { piece: next.piece + 1, item: 0 } }
  if (inbox.first !== undefined) draft.store(keys.segment(next.piece + 1), null)
  if (next.piece + 1 < asParked(inbox).end) return
  draft.store(keys.inbox, null)
  head.inbox = null
  advanceVector(draft, header)
}

async function join (draft: StepDraft, { vector, since }: Header, items: readonly Item[]): Promise<void> {
  // An initial delta is in key order, so its rows are adjacent.
  const slots = await draft.load(items.map(({ key }) => key), since.size === 0)
  items.forEach(({ dots, write }, i) => {
    const slot = slots[i] as Slot
    const row = afterRemoteRow(slot.row, dots, write, vector, draft.head.vector, draft.author.now)
    draft.update(slot, row, write?.value == null ? undefined : { dot: dots[write.index] as Dot, value: write.value })
    if (row.isPending) draft.joined.add(slot)
  })
}

function advanceVector (draft: StepDraft, { vector, horizon }: Header): void {
  const { head } = draft
  head.vector = union(head.vector, vector)
  // Even an incremental delta may remove tombstones that the sender has garbage-collected.
  head.horizon = union(head.horizon, horizon)
  draft.isDirty = true
}

function costOfItem (draft: StepDraft, { key, write }: Item): number {
  return draft.costOf(key, write?.value?.length ?? 0)
}
