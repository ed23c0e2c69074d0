/** Finds a field's default by running the schema on stored rows without it, which works with any Standard Schema. */
import { codes } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { TableError } from './errors.ts'
import type { FieldValues } from './field-values.ts'
import { copyOf } from './json.ts'
import type { IndexShape, Row } from './keys.ts'
import { fieldOf, isObject } from './keys.ts'
import { foldCase, lacks } from './row-entries.ts'
import { rowPages } from './row-pages.ts'
import { schemasOfField } from './schema/structure/stages.ts'
import { tryValidate } from './schema/validation.ts'
import { withDefaults } from './schema/validator.ts'
import type { TableStorage } from './storage.ts'
import type { Schema } from './types.ts'

const SAMPLE_ROWS = 16

/** Rejects if reads would show another default than an index's `missing`, or if no query could name that value. */
export async function assertMissingAgrees (
  storage: TableStorage, values: FieldValues, signal: AbortSignal | undefined
): Promise<void> {
  const { schema, indexes } = storage.declared
  for (const index of indexes) {
    for (const [field, term] of Object.entries(index.missing ?? {})) {
      const mismatch = (reason: string): TableError => {
        const message = `The index ${quoted(index.name)} of the table ${storage.name} counts a missing ` +
          `${quoted(field)} as ${JSON.stringify(term)}, but ${reason}. Correct 'missing'. If the index is stored ` +
          'already, give the new one another name'
        return new TableError(codes.tableMismatch, message, { index: index.name })
      }
      const sought = values.inQuery(field, term)
      if (sought !== term) throw mismatch(`queries seek that value as ${JSON.stringify(sought)}`)
      if (schema === undefined) continue
      const rows = await probeDefaults(storage, schema, index, field, signal)
      for (const shown of rows.length > 0 ? rows.map(row => fieldOf(row, field)) : await ownDefaults(schema, field)) {
        if (foldCase(index, field, values.inQuery(field, shown)) === foldCase(index, field, term)) continue
        throw mismatch(`the schema's default is ${JSON.stringify(shown)}`)
      }
    }
  }
}

/** What the field's own schemas make of an absent value. This needs no row, so it also judges an empty table. */
async function ownDefaults (schema: Schema, field: string): Promise<unknown[]> {
  const results = await Promise.all(schemasOfField(schema, field).map(async own => await tryValidate(own, undefined)))
  return results.flatMap(result => result.issues === undefined && result.value !== undefined ? [result.value] : [])
}

/**
 * Takes the field out of some rows, and returns those to which the schema adds it, with their defaults. An invalid row
 * gets no defaults, so the search continues until it has met a valid one.
 */
export async function probeDefaults (
  storage: TableStorage, schema: Schema, index: IndexShape, field: string, signal: AbortSignal | undefined
): Promise<Row[]> {
  const path = field.split('.')
  const completedRows: Row[] = []
  for await (const page of rowPages(storage, SAMPLE_ROWS, signal)) {
    let hasValidRow = false
    for (const [, row] of page) {
      // The default may belong to an object around the field.
      for (let depth = 1; depth <= path.length; depth++) {
        const stripped = withoutField(row, path.slice(0, depth)) as Row
        const completed = await withDefaults(schema, stripped, storage.declared.stamps ?? [])
        if (lacks(index, stripped, field) && !lacks(index, completed, field)) completedRows.push(completed)
      }
      hasValidRow ||= (await tryValidate(schema, copyOf(row))).issues === undefined
    }
    if (hasValidRow || completedRows.length > 0) break
  }
  return completedRows
}

function withoutField (value: unknown, path: readonly string[]): unknown {
  if (Array.isArray(value)) return value.map(element => withoutField(element, path))
  const [name = '', ...rest] = path
  if (!isObject(value) || !Object.hasOwn(value, name)) return value
  const { [name]: inner, ...others } = value
  return rest.length === 0 ? others : { ...others, [name]: withoutField(inner, rest) }
}
