import type { LogEntry, Outcome } from '../../support/check/history.ts'

/** Each writing run also puts what it has read and written under this prefix and its token: `call:attempt`. */
export const RECORDS = 'record/'

/** The cells from `gte` to `lte`, as a run has found them. */
export interface CellRead {
  readonly gte: string
  readonly lte: string
  readonly entries: ReadonlyArray<readonly [string, string]>
}

export interface CellRecord {
  readonly reads: readonly CellRead[]
  /** Null deletes. */
  readonly writes: ReadonlyArray<readonly [string, string | null]>
}

export interface CellCall {
  readonly name: string
  readonly invoked: number
  completed: number
  outcome: Outcome
  told?: { readonly reads: readonly CellRead[], readonly token?: string }
}

function holds (reads: readonly CellRead[], cells: ReadonlyMap<string, string>): boolean {
  return reads.every(({ gte, lte, entries }) =>
    [...cells].filter(([key]) => key >= gte && key <= lte).map(String).sort().join() === entries.map(String).join())
}

/** The order of the records in the log must explain each read, and agree with real time. */
export function judgeCells (calls: readonly CellCall[], log: readonly LogEntry[]): string[] {
  const problems: string[] = []
  const states = [new Map<string, string>()]
  const tokens: string[] = []
  for (const { key, value } of log.flatMap(({ changes }) => changes).filter(({ key }) => key.startsWith(RECORDS))) {
    const { reads, writes }: CellRecord = JSON.parse(value as string)
    const cells = new Map(states.at(-1))
    tokens.push(key.slice(RECORDS.length))
    if (!holds(reads, cells)) problems.push(`${tokens.at(-1)} has committed although its reads no longer held`)
    for (const [cell, text] of writes) text === null ? cells.delete(cell) : cells.set(cell, text)
    states.push(cells)
  }
  for (const { name, outcome, told, invoked } of calls) {
    const own = tokens.filter(token => token.startsWith(`${name}:`))
    const isRight = outcome === 'unknown' ? own.length <= 1 : own.join() === (told?.token ?? '')
    if (!isRight) problems.push(`${name} is ${outcome} with ${told?.token}, and the log has [${own.join()}]`)
    if (told === undefined || told.token !== undefined) continue
    const earlier = calls.filter(({ completed }) => completed < invoked).map(({ told }) => tokens.indexOf(told?.token ?? '') + 1)
    if (!states.slice(Math.max(0, ...earlier)).some(cells => holds(told.reads, cells))) {
      problems.push(`${name} has read no state from after it was called`)
    }
  }
  return problems
}
