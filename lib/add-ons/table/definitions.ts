/** What a program declares about a table, and what is stored about it. */
import { codes } from '../../base/errors.ts'
import { checked, flag, optional, optionsOf } from '../../base/options.ts'
import { quoted } from '../../base/quoted.ts'
import { TableError } from './errors.ts'
import type { Index } from './keys.ts'
import { isObject, parseRow } from './keys.ts'
import type { Schema } from './types.ts'

/** The name under which queries take the rows' key for an index. */
export const PRIMARY = 'primary'
const FORMAT = 1

export type DeclaredIndex = Omit<Index, 'id' | 'ready'>

export interface Declaration {
  readonly schema: Schema | undefined
  readonly key: readonly string[] | null
  readonly indexes: readonly DeclaredIndex[]
}

export interface Definitions {
  readonly format: number
  readonly key: readonly string[] | null
  readonly nextId: number
  readonly indexes: readonly Index[]
  /** The ids of dropped indexes whose entries may still be there. */
  readonly dropped: readonly number[]
}

const isPath = (value: unknown): boolean => typeof value === 'string' && !value.split('.').includes('')
const paths = checked('an array of one or more different field names', value =>
  Array.isArray(value) && value.length > 0 && value.every(isPath) && new Set(value).size === value.length)

const readTable = optionsOf<{ schema?: Schema, key?: string[], indexes?: object }>()({
  schema: optional(checked('a Standard Schema', value => typeof value?.['~standard']?.validate === 'function')),
  key: optional(paths),
  indexes: optional(checked('an object', isObject))
})

const readIndex = optionsOf<{ fields: string[], unique?: boolean, each?: string }>()({
  fields: paths,
  unique: flag,
  each: optional(checked('a field name', isPath))
})

export function declarationOf (options: object): Declaration {
  const { schema, key, indexes = {} } = readTable(options)
  return {
    schema,
    key: key === undefined ? null : [...key],
    indexes: Object.entries(indexes).map(([name, index]) => {
      if (name === PRIMARY) throw new TypeError(`No index can be named '${PRIMARY}': in queries, that is the key`)
      const { fields, unique, each } = readIndex(isObject(index) ? index as any : { fields: index })
      if (each !== undefined && !fields.includes(each)) {
        throw new TypeError(`The option 'each' of the index ${quoted(name)} must be one of its fields`)
      }
      return { name, fields: [...fields], unique, each }
    })
  }
}

/** Throws if the stored definitions contradict the declaration. */
export function parseDefinitions (text: string, declared: Declaration, table: string): Definitions {
  const stored = parseRow(text) as Definitions | undefined
  if (stored?.format !== FORMAT) {
    const message = `The definitions of the table ${table} are of a newer version of this package, or are other data`
    throw new TableError(codes.tableMismatch, message)
  }
  const [storedKey, declaredKey] = [JSON.stringify(stored.key), JSON.stringify(declared.key)]
  if (storedKey !== declaredKey) {
    throw new TableError(codes.tableMismatch, `The key of the table ${table} is ${storedKey}, not ${declaredKey}`)
  }
  for (const index of declared.indexes) {
    const other = indexNamed(stored, index.name)
    if (other === undefined || shapeOf(other) === shapeOf(index)) continue
    const message = `The index ${quoted(index.name)} of the table ${table} is ${shapeOf(other)}, ` +
      `not ${shapeOf(index)}: give the new index another name`
    throw new TableError(codes.tableMismatch, message, { index: index.name })
  }
  return stored
}

function shapeOf ({ fields, unique, each }: DeclaredIndex): string {
  return JSON.stringify({ fields, unique, each })
}

export function indexNamed (definitions: Definitions | undefined, name: string): Index | undefined {
  return definitions?.indexes.find(index => index.name === name)
}

export function hasAll (stored: Definitions | undefined, declared: Declaration): stored is Definitions {
  return stored !== undefined && declared.indexes.every(({ name }) => indexNamed(stored, name) !== undefined)
}

/** Adds the declared indexes that are not stored. In an empty table they need no build. */
export function withDeclared (stored: Definitions | undefined, declared: Declaration, isEmpty: boolean): Definitions {
  const before = stored ?? { format: FORMAT, key: declared.key, nextId: 1, indexes: [], dropped: [] }
  const added = declared.indexes
    .filter(({ name }) => indexNamed(before, name) === undefined)
    .map((index, i) => ({ id: before.nextId + i, ...index, ready: isEmpty }))
  return { ...before, nextId: before.nextId + added.length, indexes: [...before.indexes, ...added] }
}
