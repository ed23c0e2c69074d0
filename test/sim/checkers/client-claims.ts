import type { Changed, Piece } from '../../../lib/replicator/feeds/changes.ts'
import { HIDDEN } from '../../../lib/store/keys.ts'
import { toText } from '../../../lib/tools/sim/disk.ts'
import type { SimProcess } from '../../../lib/tools/sim/process.ts'
import type { Change, LogEntry, Operation, Outcome } from '../../support/check/history.ts'
import { describe, inRange, isWrite } from '../../support/check/history.ts'
import { deletionSignature, identify } from '../../support/check/identify.ts'
import { checkSerializability } from '../../support/check/serializability.ts'
import { splitSharedEntries } from '../../support/check/shared-entries.ts'

export const REGISTERS: readonly string[] = ['r0', 'r1', 'r2']
export const COUNTER = 'count'
/** The keys of ordered puts. */
export const ORDERED = { gte: 'o', lt: 'p' }
/** The key of a receipt has its client's id and a slot. */
const RECEIPT = new RegExp(`^${toText(HIDDEN)}c([0-9a-f]{32})/`)

export interface Followed {
  readonly client: string
  readonly process: SimProcess
  readonly items: Array<Changed<string, string> | Piece<string, string>>
}

/** What the clients of a run were told. */
export interface Claims {
  /** The operations on `REGISTERS`. */
  readonly history: Operation[]
  /** Each client numbers its puts in the order of their calls. */
  readonly puts: Array<{ readonly client: string, readonly value: string, readonly number: number, outcome: Outcome }>
  readonly increments: Array<{ readonly invoked: number, completed: number, sum: number, outcome: Outcome }>
  readonly feeds: Followed[]
}

/** Compares the claims with the log, as the disks have applied it. */
export function judgeClaims (claims: Claims, log: readonly LogEntry[]): string[] {
  const ordered = orderedIn(log)
  return [
    ...judgeRegisters(claims.history, log),
    ...judgePuts(claims.puts, ordered),
    ...judgeCounter(claims.increments, log),
    ...claims.feeds.flatMap(feed => judgeFeed(feed, ordered))
  ]
}

/** The live clients whose feed has not yet shown the last value of each key. */
export function laggingFeeds ({ feeds }: Claims, log: readonly LogEntry[]): string[] {
  const last = new Map(orderedIn(log).map(({ key, value }) => [key, value]))
  return feeds.filter(({ process, items }) => {
    const heard = new Map(items.flatMap(item => item.entries?.map(([key, value]) => [key, value] as const) ??
      item.changes?.map(({ key, value }) => [key, value] as const) ?? []))
    return process.alive && [...last].some(([key, value]) => heard.get(key) !== value)
  }).map(({ client }) => client)
}

function orderedIn (log: readonly LogEntry[]): Change[] {
  return log.flatMap(({ changes }) => changes.filter(({ key }) => inRange(key, ORDERED)))
}

/** A client has one call on registers at a time, so an entry has at most one write to them from each client. */
function judgeRegisters (history: readonly Operation[], log: readonly LogEntry[]): string[] {
  const entries = log.map(({ position, changes }) => ({
    position,
    changes: changes.filter(({ key }) => REGISTERS.includes(key)),
    clients: new Set(changes.flatMap(({ key }) => RECEIPT.exec(key)?.[1] ?? [])).size
  })).filter(({ changes }) => changes.length > 0)
  const split = splitSharedEntries(history, entries, REGISTERS)
  const verdict = checkSerializability(history, { log: split })
  if (verdict.verdict === 'ok') return lostWrites(history, split).map(lost => `lost-write: The log lacks ${describe(lost)}`)
  return verdict.verdict === 'undecided' ? [verdict.message] : verdict.problems.map(({ rule, message }) => `${rule}: ${message}`)
}

/** The check of the order passes over a write that has no entry, unless that write only deletes. */
function lostWrites (history: readonly Operation[], log: readonly LogEntry[]): Operation[] {
  const { indexesOf } = identify(history, log)
  return history.filter(each => isWrite(each) && each.outcome === 'ok' && deletionSignature(each) === null && !indexesOf.has(each.id))
}

function judgePuts (puts: Claims['puts'], ordered: readonly Change[]): string[] {
  const problems: string[] = []
  const byValue = new Map<string | null, Claims['puts'][number]>(puts.map(put => [put.value, put]))
  const [applied, newest] = [new Set<string | null>(), new Map<string, number>()]
  for (const { value } of ordered) {
    const put = byValue.get(value)
    if (put === undefined || put.outcome === 'aborted') problems.push(`the put ${value} was aborted or never made, and is in the log`)
    else if (applied.has(value)) problems.push(`the put ${value} is in the log twice`)
    else if (put.number < (newest.get(put.client) ?? 0)) problems.push(`the put ${value} is in the log after a later one`)
    else newest.set(put.client, put.number)
    applied.add(value)
  }
  const lost = puts.filter(({ value, outcome }) => outcome === 'ok' && !applied.has(value))
  return [...problems, ...lost.map(({ value }) => `the put ${value} was acknowledged, and is not in the log`)]
}

function judgeCounter (increments: Claims['increments'], log: readonly LogEntry[]): string[] {
  const total = Number(log.flatMap(({ changes }) => changes).filter(({ key }) => key === COUNTER).at(-1)?.value ?? 0)
  const done = increments.filter(({ outcome }) => outcome === 'ok').sort((a, b) => a.sum - b.sum)
  const unknown = increments.filter(({ outcome }) => outcome === 'unknown').length
  const problems = total >= done.length && total <= done.length + unknown
    ? []
    : [`the counter is ${total} after ${done.length} increments, and ${unknown} with an unknown outcome`]
  let [previous, lastInvoked] = [0, 0]
  for (const { sum, invoked, completed } of done) {
    if (!(sum > previous && sum <= total)) problems.push(`an increment has yielded ${sum}, another ${previous}, and the counter is ${total}`)
    if (completed < lastInvoked) problems.push(`an increment has yielded ${sum} before one with a lower sum was called`)
    previous = sum
    lastInvoked = Math.max(lastInvoked, invoked)
  }
  return problems
}

/** Changes come in the order of the log, and each follows the value of its key that the feed has shown last. */
function judgeFeed ({ client, items }: Followed, ordered: readonly Change[]): string[] {
  const places = new Map<string | null | undefined, { readonly index: number, readonly before: string | null }>()
  const state = new Map<string, string | null>()
  for (const [index, { key, value }] of ordered.entries()) {
    places.set(value, { index, before: state.get(key) ?? null })
    state.set(key, value)
  }
  const heard = new Map<string, string | null>()
  let lastIndex = -1
  for (const item of items) {
    for (const [key, value] of item.entries ?? []) heard.set(key, value)
    for (const { key, value } of item.changes ?? []) {
      const place = places.get(value)
      if (place === undefined || place.index <= lastIndex) return [`the feed of ${client} shows ${value} twice, out of order, or uncommitted`]
      if (place.before !== (heard.get(key) ?? null)) return [`the feed of ${client} shows ${value}, and has skipped ${place.before}`]
      heard.set(key, value ?? null)
      lastIndex = place.index
    }
  }
  return []
}
