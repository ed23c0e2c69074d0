/** Background maintenance: collecting tombstones, renewing ephemeral keys, expiring versions, and wiping. */
import { compareBytes, successorOf } from '../../base/bytes.ts'
import { isLegacyOwnKey } from '../../store/own-keys.ts'
import type { StepDraft, Slot } from './draft.ts'
import { findValue, required } from './draft.ts'
import { IDLE_MS } from './inbox.ts'
import type { Head } from './model/head.ts'
import type { List } from './model/records.ts'
import { NUMBER_MAX } from './model/records.ts'
import { afterCollection, afterRenewal } from './model/row.ts'
import { union } from './model/vector.ts'
import { dropParked, PARKED_MS, parkInbox } from './parked.ts'
import type { Scope } from './scope.ts'

const TIMED = ['ended', 'ephemeral', 'expiring'] as const
type Timed = typeof TIMED[number]

/** How long a row is in a list before it is due. */
function waitOf (list: Timed, { keepMs, leaseMs }: Scope): number {
  return list === 'ended' ? keepMs : list === 'ephemeral' ? Math.ceil(leaseMs / 3) : 0
}

/** Returns when `runUpkeep()` next has work, by the site's clock. */
export function nextDue ({ lists, inbox, parked = [] }: Head, scope: Scope): number {
  const times = TIMED.filter(list => lists[list].count > 0).map(list => lists[list].first + waitOf(list, scope))
  return Math.min(...times, ...parked.map(({ at }) => at + PARKED_MS), inbox === null ? Infinity : inbox.at + IDLE_MS)
}

export async function runUpkeep (draft: StepDraft): Promise<void> {
  const { head, author } = draft
  if (head.inbox !== null && head.inbox.at + IDLE_MS <= author.now) await parkInbox(draft)
  for (const entry of head.parked ?? []) if (entry.at + PARKED_MS <= author.now) dropParked(draft, entry)

  const owned = await takeDue(draft, 'ephemeral')
  await draft.loadValues(owned)
  for (const slot of owned) {
    for (const version of slot.row.versions.filter(({ kind }) => kind === 'ephemeral')) {
      const { row, renewed } = afterRenewal(slot.row, version, author)
      draft.update(slot, row, { dot: renewed, value: required(findValue(slot, version)) })
    }
  }

  for (const slot of await takeDue(draft, 'expiring')) draft.update(slot, { ...slot.row, isPending: true })

  const horizon = new Map<string, number>()
  for (const slot of await takeDue(draft, 'ended')) {
    const { row, collected } = afterCollection(slot.row, author)
    draft.update(slot, row)
    for (const { writer, counter } of collected) horizon.set(writer, Math.max(counter, horizon.get(writer) ?? 0))
  }
  head.horizon = union(head.horizon, horizon)
}

/** Loads as many due rows of a list as fit the step. */
async function takeDue (draft: StepDraft, list: Timed): Promise<Slot[]> {
  const { head, snapshot, scope, scope: { keys, batchKeys } } = draft
  const { count, first } = head.lists[list]
  const dueBy = draft.author.now - waitOf(list, scope)
  if (count === 0 || first > dueBy) return []
  const { entries } = await snapshot.entries([keys.listed(list, first), keys.listed(list, NUMBER_MAX)], batchKeys)
  const listed = entries.map(([record]) => keys.readListed(record))
  const due = await draft.load(listed.filter(({ time }) => time <= dueBy).map(({ key }) => key))
  const bytesOf = ({ row }: Slot): number =>
    list === 'ephemeral' ? row.versions.reduce((sum, { bytes }) => sum + bytes, 0) : 0
  let taken = 0
  for (const slot of due) {
    if (!draft.take(draft.costOf(slot.key, bytesOf(slot)))) break
    taken++
  }
  const next = (listed[taken] ?? listed.at(-1))?.time ?? NUMBER_MAX
  head.lists = { ...head.lists, [list]: { count, first: next } }
  draft.isDirty = true
  return due.slice(0, taken)
}

/** Reads the keys of an untimed list (`pending` or `conflicts`), starting at `from`. */
export async function listedFrom (
  { snapshot, scope: { keys } }: Pick<StepDraft, 'snapshot' | 'scope'>, list: List, from: Uint8Array, limit: number
): Promise<Uint8Array[]> {
  const { entries } = await snapshot.entries([keys.listed(list, 0, from), keys.listed(list, 1)], limit)
  return entries.map(([record]) => keys.readListed(record).key)
}

/** Deletes one batch: first user data (for a reset), then the exchange's records. Returns true when finished. */
export async function wipe (draft: StepDraft): Promise<boolean> {
  const { head, snapshot, scope: { keys, range, batchKeys } } = draft
  const from = head.scan?.from ?? range[0]
  const isData = head.wiping === 'reset' && compareBytes(from, range[1]) < 0
  const start = isData || compareBytes(from, keys.state[0]) > 0 ? from : keys.state[0]
  const { entries, isEnd } = await snapshot.entries([start, isData ? range[1] : keys.state[1]], batchKeys)
  for (const [key] of entries) {
    if (!isData) draft.store(key, null)
    else if (!isLegacyOwnKey(key)) draft.erase(key)
  }
  head.scan = { from: isEnd ? keys.state[0] : successorOf(entries.at(-1)?.[0] as Uint8Array), time: 0 }
  draft.isDirty = true
  return isEnd && !isData
}
