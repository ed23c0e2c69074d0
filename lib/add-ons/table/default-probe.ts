/** Finds a field's default, from the field's own schema, or by running any Standard Schema on rows without it. */
import { codes } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { TableError } from './errors.ts'
import type { FieldValues } from './field-values.ts'
import { copyOf, valueAt } from './json.ts'
import type { IndexShape, Row } from './keys.ts'
import { fieldOf, isObject } from './keys.ts'
import { foldCase, lacks } from './row-entries.ts'
import { rowPages } from './row-pages.ts'
import { alternativesOf, schemasOfField } from './schema/structure/stages.ts'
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
      // Code around the field may change its default.
      if (rows.length === 0 && alternativesOf(schema, field).flat().some(({ kind }) => kind === 'open')) continue
      for (const shown of rows.length > 0 ? rows.map(row => fieldOf(row, field)) : await ownDefaults(schema, field)) {
        if (foldCase(index, field, values.inQuery(field, shown)) === foldCase(index, field, term)) continue
        throw mismatch(`the schema's default is ${JSON.stringify(shown)}`)
      }
    }
  }
}

/** What the schemas of the field, and of the objects around it, make of an absent value. This needs no row. */
export async function ownDefaults (schema: Schema, field: string): Promise<unknown[]> {
  const path = field.split('.')
  const defaults = await Promise.all(path.flatMap((_, i) =>
    schemasOfField(schema, path.slice(0, i + 1).join('.')).map(async own => {
      const result = await tryValidate(own, undefined)
      return result.issues === undefined ? valueAt(result.value, path.slice(i + 1)) : undefined
    })))
  return defaults.filter(value => value !== undefined)
}

/**
 * Takes the field out of some rows, and returns those to which the schema adds it, with their defaults. An invalid row
 * gets no defaults, so the search continues until it has met a valid one.
 */
export async function probeDefaults (
  storage: TableStorage, schema: Schema, index: IndexShape, field: string, signal: AbortSignal | undefined
): Promise<Row[]> {
  try {
    return await completeSample(storage, schema, index, field, signal)
  } catch (error) {
    // A refinement reads an index that this start has yet to build. The next start probes again.
    if ((error as { code?: unknown }).code === codes.indexNotReady) return []
    throw error
  }
}

async function completeSample (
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
