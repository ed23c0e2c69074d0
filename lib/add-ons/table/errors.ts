import type { ErrorCode } from '../../base/errors.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { nameOf } from '../../database/conditions.ts'
import { decodeKey, ENTRY_LENGTH_MAX } from './keys.ts'
import type { Duplicate, Issue, RefusedRow } from './types.ts'

type Details = Pick<TableError, 'index' | 'key' | 'issues' | 'duplicates' | 'refused'>

interface KeyedTable {
  readonly key: readonly string[] | null
}

/** The failed call has written no rows, except those counted in `done`. */
export class TableError extends ReplicatorError {
  /** The index that the error concerns. `LEVEL_CONDITION_FAILED` has none if the row's key is taken. */
  declare readonly index?: string
  /** With `LEVEL_INVALID_ROW`: what is wrong, in the form of Standard Schema. */
  declare readonly issues?: readonly Issue[]
  /** If the build of a unique index has failed: up to 100 pairs of rows. */
  declare readonly duplicates?: readonly Duplicate[]
  /** From `updateMany()`: up to 100 rows that it could not update. */
  declare readonly refused?: readonly RefusedRow[]
  /** From `putMany()`, `updateMany()` and `delMany()`: how many rows are committed. */
  declare readonly done?: number
  /** From `putMany()`: the position in the input, from 0, of the row at which it has stopped. */
  declare readonly position?: number

  constructor (code: ErrorCode, message: string, details: Details = {}) {
    super(code, message, code === codes.invalidCursor || code === codes.indexNotReady ? {} : { outcome: 'aborted' })
    Object.assign(this, details)
  }
}

export function describeIssues (issues: readonly Issue[]): string {
  return issues.slice(0, 5).map(({ message, path = [] }) => {
    const field = path.map(step => String(typeof step === 'object' ? step.key : step)).join('.')
    return field === '' ? message : `${field}: ${message}`
  }).join('; ')
}

export function invalidRow (issues: readonly Issue[]): TableError {
  return new TableError(codes.invalidRow, `The row is invalid: ${describeIssues(issues)}`, { issues })
}

export function invalidField (field: string, message: string): TableError {
  return invalidRow([{ message, path: field.split('.') }])
}

/** The error for an invalid key or query value, with abstract-level's code. */
export function invalidKey (message: string): TypeError {
  return Object.assign(new TypeError(message), { code: 'LEVEL_INVALID_KEY' })
}

/** Formats a stored key for an error message. */
export function describeKey (table: KeyedTable, key: string): string {
  const values = (decodeKey(table.key, key) ?? [key]).map(nameOf)
  return values.length === 1 ? values.join('') : `[${values.join(', ')}]`
}

export function tooLong (table: KeyedTable, index: string, key: string): TableError {
  const message = `The entry of the row ${describeKey(table, key)} in the index ${quoted(index)} exceeds ` +
    `${ENTRY_LENGTH_MAX} characters: index a hash or the beginning of a long text`
  return new TableError(codes.tooLarge, message, { index, key })
}

export function tooManyEntries (
  table: KeyedTable, index: string, key: string, bytes: number,
  remedy = 'index fewer elements, or shorter fields beside them'
): TableError {
  const message = `With the index ${quoted(index)}, the entries of the row ${describeKey(table, key)} exceed`
  return new TableError(codes.tooLarge, `${message} ${bytes} bytes: ${remedy}`, { index, key })
}
