/**
 * Finds indexed timestamps that are not in the format of `toISOString()`, which the tools write. An index compares
 * text, so it treats two formats of one time as different values.
 */
import { quoted } from '../../base/quoted.ts'
import type { Description } from './schema/description.ts'
import { readDescription } from './schema/description.ts'
import type { IndexShape, Row } from './keys.ts'
import { isObject } from './keys.ts'
import type { TableStorage } from './storage.ts'

const OTHER_FORM = /^\d{4}-\d\d-\d\d(?!T\d\d:\d\d:\d\d\.\d{3}Z$)[Tt ]\d\d/

export function indexedFields (key: readonly string[] | null, indexes: readonly IndexShape[]): string[] {
  return [...new Set([...key ?? [], ...indexes.flatMap(({ fields }) => fields)])]
}

/** Returns the `fields` that any alternative of the description declares as `date-time`. */
export function timeFields (description: Description | undefined, fields: readonly string[]): string[] {
  return description === undefined ? [] : fields.filter(field => hasTimeAt(description, field.split('.')))
}

function hasTimeAt (schema: Description, path: readonly string[]): boolean {
  const { format, anyOf = [], allOf = [], prefixItems = [], items, properties = {}, additionalProperties } = schema
  if ([...anyOf, ...allOf, ...prefixItems, ...items ? [items] : []].some(each => hasTimeAt(each, path))) return true
  const [name, ...rest] = path
  if (name === undefined) return format === 'date-time'
  const inner = Object.hasOwn(properties, name) ? properties[name] : additionalProperties
  return inner !== undefined && hasTimeAt(inner, rest)
}

/** The strings that a row has in a field, which may be an array or lie within the objects of one. */
export function stringsIn (row: Row, field: string): string[] {
  let values: unknown[] = [row]
  for (const name of field.split('.')) {
    values = values.flatMap(value => isObject(value) && Object.hasOwn(value, name) ? value[name] : [])
  }
  return values.filter(value => typeof value === 'string')
}

export function hasOtherTimeForm (row: Row, field: string): boolean {
  return stringsIn(row, field).some(text => OTHER_FORM.test(text))
}

/** For each database, the prefixes of the tables that have warned. A program may declare one table many times. */
const warned = new WeakMap<object, Set<string>>()

/** Warns once if a strict table stores an indexed timestamp not formatted by `toISOString()`. */
export class TimeFormWarning {
  readonly #storage: TableStorage
  /** The fields to inspect: all indexed fields until the description is known, and then only the timestamps. */
  #fields: readonly string[]
  /** Undefined once the description is known. */
  #describe: (() => string | undefined) | undefined

  /** `describe` is called only if a write before `ready()` contains a suspicious timestamp. */
  constructor (storage: TableStorage, describe: () => string | undefined) {
    const { strict, key, indexes } = storage.declared
    this.#storage = storage
    this.#fields = strict === undefined ? [] : indexedFields(key, indexes)
    this.#describe = describe
  }

  setDescription (text: string | undefined): void {
    this.#fields = timeFields(readDescription(text), this.#fields)
    this.#describe = undefined
  }

  inspect (row: Row | undefined): void {
    if (row === undefined || this.#fields.length === 0) return
    const { handle: { db }, prefix, name } = this.#storage
    const field = this.#fields.find(field => hasOtherTimeForm(row, field))
    if (field === undefined || warned.get(db)?.has(prefix) === true) return
    if (this.#describe !== undefined) {
      this.setDescription(textOrNone(this.#describe))
      return this.inspect(row)
    }
    this.#fields = []
    warned.set(db, (warned.get(db) ?? new Set<string>()).add(prefix))
    console.warn(`quorum-level: In the table ${name}, the indexed time ${quoted(field)} is stored in another form ` +
      'than 2026-01-31T09:30:00.000Z, which the tools use. An index takes two forms of one time for different ' +
      'values, also a unique one. Store what toISOString() gives, let the schema allow only that, as ' +
      'z.iso.datetime({ precision: 3 }) does, and correct the rows that check() lists. See docs/tables.md#times')
  }
}

/** A schema that cannot be described makes `ready()` reject, and must not fail a write. */
function textOrNone (describe: () => string | undefined): string | undefined {
  try {
    return describe()
  } catch {
    return undefined
  }
}
