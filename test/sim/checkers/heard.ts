import type { Change, LogEntry } from '../../support/check/history.ts'
import { describeChanges } from '../../support/check/history.ts'
import { Versions } from '../../support/check/versions.ts'

/** From a key on, and before another one. */
export type TextRange = readonly [from: string, to: string]

/** How far a consumer is. */
export interface Mark {
  /** The last position of the log that it knows, or need not know. */
  readonly end: number
  /** It knows all keys of its range before this one; null: all. */
  readonly next: string | null
}

/** What a consumer was told at once. */
export interface Heard {
  readonly who: string
  readonly range: TextRange
  readonly from: Mark
  readonly to: Mark
  /** One write; or nothing, but that it has come so far. */
  readonly changes?: readonly Change[]
  /** The state of these keys. */
  readonly piece?: TextRange
  /** It was told of a time before the last one. */
  readonly isEarlier: boolean
  /** It may have to hear the state anew. */
  readonly mayBeginAnew: boolean
  /** The copy that the consumer has made, where it is looked at. */
  readonly entries?: ReadonlyMap<string, string>
}

export function isWithin (key: string, [from, to]: TextRange): boolean {
  return key >= from && key < to
}

/**
 * What a consumer has heard, put together, is the log, as far as that touches its range: each write that changes what
 * it knows, whole, once, in order. And the copy that it makes is the database at the position that it is told.
 */
export function checkHeard (all: readonly Heard[], log: readonly LogEntry[], initial: ReadonlyMap<string, string>): string[] {
  if (all.length === 0) return []
  const versions = new Versions(log, initial)
  const keys = new Set([...initial.keys(), ...log.flatMap(({ changes }) => changes.map(({ key }) => key))])
  return all.flatMap((heard) => {
    const { who, from, to } = heard
    return problemsOf(heard, log, versions, keys).map(problem => `changes: ${who}, from ${from.end} to ${to.end}, ${problem}`)
  }).slice(0, 10)
}

function problemsOf ({ range, from, to, changes, piece, isEarlier, mayBeginAnew, entries }: Heard, log: readonly LogEntry[], versions: Versions, keys: ReadonlySet<string>): string[] {
  const problems: string[] = []
  if (to.end < from.end) problems.push('goes back')
  if (isEarlier) problems.push('is told of an earlier time')
  const beginsAnew = piece !== undefined && piece[0] === range[0] && from.next !== range[0]
  if (beginsAnew && !mayBeginAnew) problems.push('hears the state anew')
  if (piece !== undefined && !beginsAnew && piece[0] !== from.next) problems.push(`hears of ${piece[0]} after ${from.next}`)

  // Of what it does not know yet, it is told nothing.
  const known: TextRange = [range[0], beginsAnew ? range[0] : from.next ?? range[1]]
  for (let i = indexAfter(log, from.end); i < log.length; i++) {
    const { position, changes: written } = log[i] as LogEntry
    if (position > to.end) break
    const expected = written.filter(({ key }) => isWithin(key, known))
    const told = position === to.end ? changes ?? [] : []
    if (describeChanges(expected) !== describeChanges(told)) problems.push(`is told ${describeChanges(told) || 'nothing'} of ${position}, which is ${describeChanges(expected) || 'nothing to it'}`)
  }

  if (entries === undefined) return problems
  const covered: TextRange = [range[0], to.next ?? range[1]]
  const state = indexAfter(log, to.end)
  for (const key of keys) {
    if (!isWithin(key, covered)) continue
    const value = versions.valueAt(key, state)
    if ((entries.get(key) ?? null) !== value) problems.push(`has ${key}=${entries.get(key)}, and the database ${value}`)
  }
  for (const key of entries.keys()) if (isWithin(key, covered) && !keys.has(key)) problems.push(`has ${key}, which nobody has written`)
  return problems
}

/** Of the first entry behind a position: so many are at or before it. */
function indexAfter (log: readonly LogEntry[], position: number): number {
  let low = 0
  let high = log.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((log[middle] as LogEntry).position <= position) low = middle + 1
    else high = middle
  }
  return low
}
