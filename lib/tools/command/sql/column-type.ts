import type { Description } from '../../../add-ons/table/schema/description.ts'
import { ExactNumber } from '../../../base/exact-number.ts'
import { identifier } from './duckdb.ts'
import type { Kind } from './value-kinds.ts'
import { branchesOf, describedChild, describedKind, kindNames, kindOf } from './value-kinds.ts'

/** Wider or deeper objects get the type JSON, since their keys are probably data. */
export const FIELDS_MAX = 200
const DEPTH_MAX = 8
const NO_STRUCT_NAME = /^$|^__proto__$|[\0\p{Surrogate}]/u
const JSON_RULES = 'Its values compare as text until you cast them, and its arrays count from 0'

const scalarTypes: Partial<Record<Kind, string>> = { boolean: 'BOOLEAN', date: 'DATE', time: 'TIMESTAMPTZ' }

/** Gives the name of the row with this stored key, such as `the row 17`. */
export type NameRow = (key: string) => string

/**
 * The narrowest SQL type that holds all values of a field, and the reasons why a query of it may mislead. DuckDB's own
 * detection would also take strings such as `01-02-03` for dates, and fails on fields that differ only in case.
 */
export class ColumnType {
  readonly #budget: { fields: number }
  readonly #depth: number
  /** The fields of a struct, by their names in lower case. A list has its element under the empty name. */
  readonly #children = new Map<string, { name: string, type: ColumnType }>()
  /** For each kind, the number of values and the first row that has one. */
  readonly #seen = new Map<Kind, { count: number, readonly key: string }>()
  #declared: Kind | undefined
  /** Why the field cannot be a struct or list. Without `key`, the cause is in the description. */
  #jsonReason: { readonly cause: string, readonly key: string | undefined } | undefined
  /** The first rounded `ExactNumber`, or else the first one. */
  #long: { readonly number: ExactNumber, readonly key: string } | undefined
  #exceedsBigint = false

  /** `budget`: how many more nested fields the table may have. */
  constructor (budget: { fields: number }, depth = 0) {
    this.#budget = budget
    this.#depth = depth
  }

  /** The number of physical DuckDB columns for this field. */
  get width (): number {
    return this.#isJson ? 1 : [...this.#children.values()].reduce((sum, { type }) => sum + type.width, 1)
  }

  /**
   * Takes the type from the field's descriptions, one for each variant of the row's schema that has it. Call it before
   * `add()`.
   */
  declare (descriptions: Description[]): void {
    this.#declared = describedKind({ anyOf: descriptions })
    if (this.#declared === undefined) return
    if (this.#depth === DEPTH_MAX) this.#fallBackToJson(`over ${DEPTH_MAX} levels`, undefined)
    else if (this.#declared === 'array') {
      this.#childOf('', undefined)?.declare(describedChild(descriptions, itemsOf))
    } else if (this.#declared === 'object') {
      for (const [name, each] of describedFields(descriptions)) this.#fieldOf(name, undefined)?.declare(each)
    }
  }

  /** Records a value from the row `key`. */
  add (value: unknown, key: string): void {
    if (value === null) return
    const kind = kindOf(value, this.#declared)
    const seen = this.#seen.get(kind)
    if (seen === undefined) this.#seen.set(kind, { count: 1, key })
    else seen.count++
    if (this.#depth === DEPTH_MAX) this.#fallBackToJson(`over ${DEPTH_MAX} levels`, key)
    else if (value instanceof ExactNumber) this.#addLong(value, key)
    else if (typeof value === 'object' && !this.#isJson) this.#addChildren(value, key)
  }

  /** Makes a struct or list JSON, which takes one column. */
  flatten (): void {
    const last = [...this.#children.values()].at(-1)?.type as ColumnType
    this.#fallBackToJson('one of more field names than fit in the memory', [...last.#seen.values()][0]?.key)
  }

  toString (): string {
    if (this.#isJson) return 'JSON'
    const kinds = this.#kinds
    if (kinds.includes('array')) return `${this.#children.get('')?.type ?? 'VARCHAR'}[]`
    if (kinds.includes('object')) {
      const fields = [...this.#children.values()].map(({ name, type }) => `${identifier(name)} ${type}`)
      return fields.length === 0 ? 'JSON' : `STRUCT(${fields.join(', ')})`
    }
    if (kinds.length === 0 || !kinds.every(isNumber)) {
      return (kinds.length === 1 ? scalarTypes[kinds[0] as Kind] : undefined) ?? 'VARCHAR'
    }
    // Long integers that JavaScript has written are doubles.
    const mayBeDoubles = this.#long?.number.isRounded === false && this.#declared === undefined
    if (mayBeDoubles || kinds.includes('number')) return 'DOUBLE'
    // Parquet has no HUGEINT.
    return this.#exceedsBigint ? 'DECIMAL(38, 0)' : 'BIGINT'
  }

  /** Yields the warnings for the field `path` and its nested fields. */
  * warnings (path: string, nameRow: NameRow): Generator<string> {
    const kinds = this.#kinds
    const type = String(this)
    if (this.#jsonReason !== undefined) {
      const { cause, key } = this.#jsonReason
      const source = key === undefined ? 'its description' : nameRow(key)
      yield `${path} is JSON, because ${source} has ${cause}. ${JSON_RULES}`
    } else if (this.#isJson) {
      yield `${path} is JSON, because ${this.#describeKinds(nameRow)}. ${JSON_RULES}`
    } else if (type === 'VARCHAR' && kinds.some(kind => kind !== 'text')) {
      const target = kinds.some(isNumber) ? 'double' : kinds.includes('boolean') ? 'boolean' : 'timestamptz'
      const cast = kinds.includes('text') ? 'try_cast' : 'cast'
      yield `${path} compares as text, because ${this.#describeKinds(nameRow)}. Use ${cast}(… as ${target})`
    } else if (type === 'DOUBLE' && this.#long !== undefined) {
      const { number, key } = this.#long
      const other = kindOf(number, undefined) === 'integer' ? this.#seen.get('number') : undefined
      const cause = other === undefined ? '' : `, because ${nameRow(other.key)} has a fraction or a very large number`
      yield `${path} is a DOUBLE${cause}. It holds 15 digits, but ${nameRow(key)} has ${number.text.slice(0, 64)}`
    } else {
      for (const part of this.#children.values()) {
        yield * part.type.warnings(kinds.includes('array') ? `${path}[]` : `${path}.${part.name}`, nameRow)
      }
    }
  }

  get #kinds (): Kind[] {
    const kinds = [...this.#seen.keys()]
    return this.#declared === undefined || this.#seen.has(this.#declared) ? kinds : [this.#declared, ...kinds]
  }

  get #isJson (): boolean {
    if (this.#jsonReason !== undefined) return true
    const kinds = this.#kinds
    return kinds.length > 1 && (kinds.includes('array') || kinds.includes('object'))
  }

  /** Names the first row of the rarest kind that differs from the usual one. */
  #describeKinds (nameRow: NameRow): string {
    const rarestFirst = [...this.#seen].reverse().sort(([, a], [, b]) => a.count - b.count)
    const usual = this.#declared ?? rarestFirst.at(-1)?.[0] as Kind
    const has = (kind: Kind): string => `${nameRow(this.#seen.get(kind)?.key as string)} has ${kindNames[kind]}`
    const [odd] = rarestFirst.find(([kind]) => kindNames[kind] !== kindNames[usual]) ?? []
    if (odd === undefined) return has(usual)
    return `${has(odd)}, and ${this.#declared === undefined ? has(usual) : `its description has ${kindNames[usual]}`}`
  }

  #addChildren (value: object, key: string): void {
    if (Array.isArray(value)) for (const item of value) this.#childOf('', key)?.add(item, key)
    else for (const [name, item] of Object.entries(value)) this.#fieldOf(name, key)?.add(item, key)
  }

  #addLong (number: ExactNumber, key: string): void {
    if (this.#long === undefined || (number.isRounded && !this.#long.number.isRounded)) this.#long = { number, key }
    if (kindOf(number, undefined) !== 'integer') return
    this.#exceedsBigint ||= BigInt.asIntN(64, BigInt(number.text)) !== BigInt(number.text)
  }

  #fieldOf (name: string, key: string | undefined): ColumnType | undefined {
    if (!NO_STRUCT_NAME.test(name)) return this.#childOf(name, key)
    this.#fallBackToJson('a field whose name SQL does not allow', key)
    return undefined
  }

  #childOf (name: string, key: string | undefined): ColumnType | undefined {
    const folded = name.toLowerCase()
    const part = this.#children.get(folded)
    if (part?.name === name) return part.type
    if (part !== undefined) this.#fallBackToJson('a field whose name differs from another only in case', key)
    else if (this.#children.size === FIELDS_MAX) this.#fallBackToJson(`one of over ${FIELDS_MAX} field names`, key)
    else if (this.#budget.fields-- <= 0) this.#fallBackToJson('one of too many nested fields in this table', key)
    else this.#children.set(folded, { name, type: new ColumnType(this.#budget, this.#depth + 1) })
    return this.#children.get(folded)?.type
  }

  #fallBackToJson (cause: string, key: string | undefined): void {
    this.#jsonReason ??= { cause, key }
  }
}

/** The fields that these descriptions of an object name, each with its own descriptions. */
export function describedFields (descriptions: Description[]): Map<string, Description[]> {
  const names = new Set(descriptions.flatMap(branchesOf).flatMap(({ properties = {} }) => Object.keys(properties)))
  return new Map([...names].map(name => [name, describedChild(descriptions, ({ properties = {} }) =>
    Object.hasOwn(properties, name) ? [properties[name] as Description] : [])]))
}

function itemsOf ({ items, prefixItems = [] }: Description): Description[] {
  const anyOf = prefixItems.concat(items ?? [])
  return anyOf.length > 1 ? [{ anyOf }] : anyOf
}

function isNumber (kind: Kind): boolean {
  return kind === 'integer' || kind === 'number'
}
