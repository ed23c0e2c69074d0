/** Parses rows and field assignments from the command line. */
import { buffer } from 'node:stream/consumers'
import { whyInexact } from '../../../add-ons/http-api/json-numbers.ts'
import type { TypedField } from '../../../add-ons/http-api/protocol.ts'
import { setAt, valueAt } from '../../../add-ons/http-api/row-paths.ts'
import { nameOfType, typeOf } from '../../../add-ons/http-api/typed-values.ts'
import type { Row } from '../../../add-ons/table/keys.ts'
import { isObject } from '../../../add-ons/table/keys.ts'
import { quoted } from '../../../base/quoted.ts'
import { UsageError } from '../command.ts'
import type { Output } from '../output.ts'
import { printableInLine } from '../printable.ts'
import { textOf } from '../secret.ts'

/** Parses a row. `given` is JSON, or `-` for standard input. */
export async function readRow (given: string, output: Output): Promise<Row> {
  const text = given === '-' ? textOf(await buffer(output.input as AsyncIterable<Uint8Array>)) : given
  const row = parseJson(text ?? '')
  if (isObject(row)) return row
  throw new UsageError(`A row is one JSON object, like '{"id":17}'. ${whyNoRow(text ?? '')}`)
}

function whyNoRow (text: string): string {
  if (text.trim() === '') return 'The input has no text'
  try {
    return `This is ${nameOfType(typeOf(JSON.parse(text)))}`
  } catch (error) {
    return printableInLine((error as Error).message)
  }
}

/**
 * Applies each `FIELD:=JSON` to the row, and returns each `FIELD=VALUE`, whose type the node decides. A value that a
 * later `:=` builds on or replaces is applied here, too, so that their order holds.
 */
export function setFields (row: Row, assignments: readonly string[]): TypedField[] {
  const all = assignments.map(assignment => {
    const [, field, colon, text = ''] = /^([^=]+?)(:?)=(.*)$/s.exec(assignment) ?? []
    if (field === undefined) throw new UsageError(`--set takes FIELD=VALUE or FIELD:=JSON, not ${quoted(assignment)}`)
    return { path: pathOf(row, field), text, isJson: colon !== '' }
  })
  const typed: TypedField[] = []
  for (const [i, { path, text, isJson }] of all.entries()) {
    if (isJson) {
      const value = parseJson(text)
      if (value === undefined) throw new UsageError(`${quoted(text)} is not JSON`)
      set(row, path, value)
    } else if (all.slice(i + 1).some(later => later.isJson && overlap(path, later.path))) {
      setText(row, { path, text })
    } else {
      // A placeholder keeps new fields in assignment order. The node reports invalid paths.
      if (valueAt(row, path) === undefined) setAt(row, path, null)
      typed.push({ path, text })
    }
  }
  return typed
}

/** Sets a field locally. A string field stays a string; otherwise valid JSON is parsed. */
function setText (row: Row, { path, text }: TypedField): void {
  const value = typeof valueAt(row, path) === 'string' ? text : parseJson(text)
  set(row, path, value === undefined ? text : value)
}

export function unsetField (row: Row, field: string): void {
  const path = pathOf(row, field)
  const parent = valueAt(row, path.slice(0, -1))
  if (valueAt(row, path) === undefined) throw new UsageError(`The row has no field ${quoted(field)}`)
  if (Array.isArray(parent)) throw new UsageError('To remove an element, --set the whole array')
  delete (parent as Row)[path.at(-1) as string]
}

function pathOf (row: Row, field: string): string[] {
  const path = Object.hasOwn(row, field) ? [field] : field.split('.')
  if (path.includes('')) throw cannotHave(path)
  return path
}

function overlap (a: readonly string[], b: readonly string[]): boolean {
  return a.every((name, i) => i >= b.length || name === b[i])
}

function set (row: Row, path: readonly string[], value: unknown): void {
  if (!setAt(row, path, value)) throw cannotHave(path)
}

function cannotHave (path: readonly string[]): UsageError {
  return new UsageError(`The row cannot have a field ${quoted(path.join('.'))}`)
}

/** Returns undefined for invalid JSON. Throws for a number too large to store exactly. */
function parseJson (text: string): unknown {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    return undefined
  }
  const why = whyInexact(text)
  if (why !== undefined) throw new UsageError(why)
  return value
}
