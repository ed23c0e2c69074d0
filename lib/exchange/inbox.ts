/** The part of a step that imports. It runs only when every local write has its version. */
import { compareBytes } from '../wire/bytes.ts'
import type { Receipt } from './courier.ts'
import type { Draft, Slot } from './draft.ts'
import { nameOf, needed } from './draft.ts'
import type { Header, Item, Piece } from './model/delta.ts'
import { damagedError, decodeHeader, decodePiece, encodeHeader, isFull } from './model/delta.ts'
import type { Inbox } from './model/head.ts'
import { after } from './model/records.ts'
import { afterJoin } from './model/row.ts'
import type { Dot } from './model/vector.ts'
import { covers, union } from './model/vector.ts'

/** An inbox that gets no piece for so long is deleted. The largest piece takes about that at 64 kbit/s. */
export const IDLE_MS = 3_600_000
/**
 * Another delta takes the place of one that has paused for this long, plus the time that it has taken so far. That
 * doubles with each such change, so two slow senders cannot displace each other forever.
 */
const PATIENCE_MS = 5000
const PATIENCE_MS_MAX = 600_000
const NOTHING = new Uint8Array(0)

/** Null: this step has no room for it. `'applied'` holds of a delta in the inbox only once that is empty. */
export async function takePiece (
  draft: Draft, header: Header, piece: Piece, bytes: Uint8Array
): Promise<Receipt | null> {
  const { head } = draft
  if (covers(head.vector, header.vector)) {
    if (head.inbox?.id === header.id) dropInbox(draft)
    return 'known'
  }
  if (!covers(head.vector, header.since)) return 'stale'
  if (piece.number > 0 || !piece.isLast || isFull(header)) return storePiece(draft, header, piece, bytes)
  if (!draft.take(piece.items.reduce((cost, item) => cost + costOfItem(draft, item), 0))) return null
  await join(draft, header, piece.items)
  raise(draft, header)
  return 'applied'
}

function storePiece (
  draft: Draft, header: Header, { number, isLast, items }: Piece, bytes: Uint8Array
): Receipt | null {
  const { head, author: { now }, scope: { keys, range } } = draft
  const own = head.inbox?.id === header.id ? head.inbox : null
  const other = own === null ? head.inbox : null
  // It was stored by a call that got no answer, or by another node that reads the same folder.
  if (own !== null && number < own.pieces) return 'stored'
  if (number > (own?.pieces ?? 0)) return 'stale'
  if (other !== null && now < other.at + other.patienceMs) return 'busy'
  if (own !== null && isFull(header) && compareBytes(items[0]?.key ?? own.key, own.key) < 0) {
    throw damagedError('its pieces are out of order')
  }
  if (!draft.take(bytes.length)) return null

  if (other !== null) dropInbox(draft)
  if (own === null) draft.store(keys.inbox, encodeHeader(header))
  draft.store(keys.piece(number), bytes)
  const patienceMs = own === null ? 2 * (other?.patienceMs ?? 0) : own.patienceMs + now - own.at
  head.inbox = {
    id: header.id,
    pieces: number + 1,
    at: now,
    patienceMs: Math.min(PATIENCE_MS_MAX, Math.max(PATIENCE_MS, patienceMs)),
    key: !isFull(header) ? NOTHING : isLast ? range[0] : items.at(-1)?.key ?? own?.key ?? NOTHING,
    next: isLast ? { piece: 0, item: 0 } : null
  }
  return isLast ? 'applied' : 'stored'
}

/** Of one that is still arriving. */
export function dropInbox (draft: Draft): void {
  const { head, scope: { keys } } = draft
  for (let number = 0; number < (head.inbox?.pieces ?? 0); number++) draft.store(keys.piece(number), null)
  draft.store(keys.inbox, null)
  head.inbox = null
}

/** Applies the next items of a delta that has arrived whole. The last step raises the vector. */
export async function applyInbox (draft: Draft, inbox: Inbox, next: NonNullable<Inbox['next']>): Promise<void> {
  const { head, snapshot, scope: { keys, range } } = draft
  const records = await snapshot.getMany([keys.inbox, keys.piece(next.piece)])
  const [header, piece] = [decodeHeader(needed(records[0])), decodePiece(needed(records[1]))]
  let end = next.item
  while (end < piece.items.length && draft.take(costOfItem(draft, piece.items[end] as Item))) end++
  let items = piece.items.slice(next.item, end)
  let { key } = inbox
  let isListed = true

  if (isFull(header)) {
    // The sender has no version of the keys that it does not list.
    const last = items.at(-1)
    let to = piece.isLast && end === piece.items.length ? range[1] : last === undefined ? key : after(last.key)
    const rows = await snapshot.entries([keys.row(key), keys.row(to)], draft.scope.batchKeys)
    const own = rows.entries.map(([record]) => keys.keyOfRow(record))
    isListed = rows.isEnd
    if (!isListed) to = after(own.at(-1) as Uint8Array)
    items = items.filter(item => compareBytes(item.key, to) < 0)
    const listed = new Set(items.map(item => nameOf(item.key)))
    await join(draft, header, own.filter(key => !listed.has(nameOf(key))).map(key => ({ key, dots: [], write: null })))
    key = to
  }
  await join(draft, header, items)

  const item = next.item + items.length
  draft.isDirty = true
  head.inbox = { ...inbox, key, next: { piece: next.piece, item } }
  if (item < piece.items.length || !isListed) return
  draft.store(keys.piece(next.piece), null)
  head.inbox = { ...inbox, key, next: { piece: next.piece + 1, item: 0 } }
  if (!piece.isLast) return
  draft.store(keys.inbox, null)
  head.inbox = null
  raise(draft, header)
}

async function join (draft: Draft, { vector, since }: Header, items: readonly Item[]): Promise<void> {
  // A first delta is in key order.
  const slots = await draft.load(items.map(({ key }) => key), since.size === 0)
  items.forEach(({ dots, write }, i) => {
    const slot = slots[i] as Slot
    const row = afterJoin(slot.row, dots, write, vector, draft.head.vector, draft.author.now)
    draft.update(slot, row, write?.value == null ? undefined : { dot: dots[write.index] as Dot, value: write.value })
    if (row.isPending) draft.joined.add(slot)
  })
}

function raise (draft: Draft, { vector, horizon }: Header): void {
  const { head } = draft
  head.vector = union(head.vector, vector)
  // Also from a delta that is not full: its rows may have taken away tombstones that the sender has collected.
  head.horizon = union(head.horizon, horizon)
  draft.isDirty = true
}

function costOfItem (draft: Draft, { key, write }: Item): number {
  return draft.costOf(key, write?.value?.length ?? 0)
}
