/** What the two validators share: that of strict tables in `strict/`, and that of all others in `trial/`. */
import type { WriteSlot } from '../../handle/call-order.ts'
import type { Declaration } from '../definitions.ts'
import { invalidField, invalidRow } from '../errors.ts'
import { asStored } from '../json.ts'
import type { Row } from '../keys.ts'
import { fieldOf, isKeyValue, KEY_VALUE } from '../keys.ts'
import { unindexableField } from '../row-entries.ts'
import type { Schema, Validation } from '../types.ts'

/** What a write of a table that is not strict does about a value that JSON or an index would spoil. */
export type OnLoss = 'warn' | 'refuse'

/** One run of `update()` or `upsert()` on a stored row. */
export interface RowUpdate {
  readonly turn: WriteSlot
  readonly stored: Row
  readonly change: (row: Row) => unknown
  readonly isUpsert: boolean
  /** The transaction is the caller's. */
  readonly hasTx: boolean
  /** Throws if the new row has another key. */
  readonly assertKey: (row: Row) => void
}

/** Turns what a caller passes into the row that is stored. Only an asynchronous schema gives an optional promise. */
export interface RowValidator {
  /** The schema's output, after JSON. */
  validateNew (given: unknown, onLoss: OnLoss): Row | Promise<Row>
  /** Calls the function of an update, and resolves with the row to store. */
  update (update: RowUpdate): Promise<Row>
  /** Adds the schema's defaults to a row that a read returns. A row that the schema refuses gets none. */
  addDefaults (row: Row): void | Promise<void>
  /** Only of a strict table: why a stored row breaks its rule, if it does, in a way that `accepted` does not. */
  faultOf? (row: Row, accepted?: Row): Error | undefined | Promise<Error | undefined>
}

export function andThen<Value extends object, Result> (
  value: Value | Promise<Value>, next: (value: Value) => Result | Promise<Result>
): Result | Promise<Result> {
  return typeof (value as Promise<Value>).then === 'function' ? Promise.resolve(value).then(next) : next(value as Value)
}

/**
 * Validates a stored row. The schema may not be written for such an input, so its exception counts as a refusal, unless
 * it comes from a call of the database. Such a refusal has the exception as `thrown`.
 */
export function tryValidate (schema: Schema, row: Row): Validation<unknown> | Promise<Validation<unknown>> {
  const refusal = (error: unknown): Validation<unknown> & { thrown: unknown } => {
    if (String((error as { code?: unknown } | undefined)?.code).startsWith('LEVEL_')) throw error
    return { issues: [{ message: String(error) }], thrown: error }
  }
  try {
    const result = schema['~standard'].validate(row)
    return 'then' in result ? Promise.resolve(result).catch(refusal) : result
  } catch (error) {
    return refusal(error)
  }
}

/** The stored form of a schema's output. It throws unless that is a row which the key and the indexes can take. */
export function storedRowOf (result: Validation<unknown>, { key, indexes }: Declaration): Row {
  if (result.issues !== undefined) throw invalidRow(result.issues)
  const row = asStored(result.value)
  for (const field of key ?? []) {
    if (!isKeyValue(fieldOf(row, field))) throw invalidField(field, `A field of the key must be ${KEY_VALUE}`)
  }
  for (const index of indexes) {
    const field = unindexableField(index, row)
    if (field === undefined) continue
    const message = `The index '${index.name}' takes strings, numbers, booleans and null, and arrays with 'each'`
    throw invalidField(field, message)
  }
  return row
}
