/**
 * Checks a row's changes against the table's JSON Schema. The library validates single values. This file walks objects,
 * arrays and alternatives itself, because the library's walk is unbounded, and cannot ignore pre-existing faults.
 */
import { isDeepStrictEqual } from 'node:util'
import { Validator } from '@cfworker/json-schema'
import type { Description } from '../table/schema/description.ts'
import { invalidRow } from '../table/errors.ts'
import type { Row } from '../table/keys.ts'
import { isObject } from '../table/keys.ts'
import type { FieldType } from './described-fields.ts'
import { childSchemas, elementOf, fieldTypeOf, flatten, isReadOnly, propertyOf } from './described-fields.ts'
import { childOf, setAt, valueAt } from './row-paths.ts'
import type { StepBudget } from './step-budget.ts'
import { normalTimeOf, TIME_EXAMPLE } from '../table/times.ts'
import { nameOfType } from './typed-values.ts'

const FAULTS_MAX = 10
const CHOICES_SHOWN = 20
/** The characters of a string or enum that cost one budget step. */
const STEP_LENGTH = 64
/** No valid value is longer, and longer text could overflow the stack in the validator's regular expressions. */
const FORMAT_LENGTH_MAX = 320

const formatNames = {
  'date-time': `a time with its zone, like ${TIME_EXAMPLE}`,
  date: 'a date like 2026-01-31',
  uuid: 'a UUID',
  email: 'an email address'
}

const limitNames: Readonly<Record<string, string>> = {
  minimum: 'be at least #',
  maximum: 'be at most #',
  exclusiveMinimum: 'be more than #',
  exclusiveMaximum: 'be less than #',
  minLength: 'have a length of at least #',
  maxLength: 'have a length of at most #',
  minItems: 'have a length of at least #',
  maxItems: 'have a length of at most #'
}

/** A path as a linked list, so that descending copies nothing. Null is the root. */
type PathNode = { readonly parent: PathNode, readonly name: string } | null

interface Fault {
  readonly place: PathNode
  /** The keyword of `schema` that the value has failed. */
  readonly keyword: string
  readonly schema: Description
}

interface Findings {
  readonly faults: Fault[]
  /** The timestamps to normalize, with their new text. */
  readonly times: Array<readonly [PathNode, string]>
}

/** Normalizes the changed timestamps in `row`, and throws for faults that the old row `before` lacked. */
export function checkRow (description: Description, before: Row | undefined, row: Row, budget: StepBudget): void {
  const checker = new RowChecker(budget)
  const { faults, times } = checker.check(description, before, row, null)
  if (faults.length === 0) {
    for (const [place, time] of times) {
      const path = pathOf(place)
      if (valueAt(before, path) !== valueAt(row, path)) setAt(row, path, time)
    }
    if (before !== undefined) new RowChecker(budget).findReadOnly([description], before, row, null, faults)
  }
  if (faults.length === 0) return
  throw invalidRow(faults.slice(0, FAULTS_MAX).map(fault => ({ message: messageOf(fault), path: pathOf(fault.place) })))
}

/** Caches comparisons, so the row must not change during use. */
class RowChecker {
  readonly #budget: StepBudget
  readonly #validators = new Map<Description, { validator: Validator, steps: number }>()
  readonly #isUnchanged = new Map<object, boolean>()
  readonly #oldElements = new Map<readonly unknown[], unknown[]>()

  constructor (budget: StepBudget) {
    this.#budget = budget
  }

  /** `before` is what `value` replaces; with undefined, all of `value` is checked. */
  check (
    schema: Description, before: unknown, value: unknown, place: PathNode, found: Findings = { faults: [], times: [] }
  ): Findings {
    this.#budget.spend(1)
    if (found.faults.length >= FAULTS_MAX || this.#equals(before, value)) return found
    if (!this.#checkValue(schema, value, place, found)) return found
    if (Array.isArray(value)) this.#checkElements(schema, before, value, place, found)
    else if (isObject(value)) this.#checkFields(schema, before, value, place, found)
    for (const each of schema.allOf ?? []) this.check(each, before, value, place, found)
    if (schema.anyOf !== undefined) {
      const { faults, times } = this.#checkAlternatives(schema.anyOf, before, value, place)
      found.faults.push(...faults)
      for (const time of times) found.times.push(time)
    }
    return found
  }

  /**
   * Finds changed fields that any alternative marks read-only. Array and record elements may still be added or removed.
   */
  findReadOnly (schemas: Description[], before: unknown, value: unknown, place: PathNode, faults: Fault[]): void {
    if (schemas.length === 0 || faults.length >= FAULTS_MAX || this.#equals(before, value)) return
    const all = flatten(schemas)
    this.#budget.spend(all.length)
    if (place !== null && isReadOnly(schemas)) {
      faults.push({ place, keyword: 'readOnly', schema: {} })
      return
    }
    const old = Array.isArray(value) ? this.#oldElementsOf(before, value) : before
    const names = new Set([old, value].flatMap(side => typeof side === 'object' ? Object.keys(side ?? {}) : []))
    for (const name of names) {
      this.#budget.spend(all.length)
      const sides = [childOf(old, name), childOf(value, name)] as const
      if (sides.includes(undefined) && !all.some(schema => propertyOf(schema, name))) continue
      this.findReadOnly(childSchemas(schemas, name, this.#budget), ...sides, { parent: place, name }, faults)
    }
  }

  #checkValue (schema: Description, value: unknown, place: PathNode, found: Findings): boolean {
    const { validator, steps } = this.#validatorOf(schema)
    if (schema.format !== undefined && typeof value === 'string' && value.length > FORMAT_LENGTH_MAX) {
      found.faults.push({ place, keyword: 'format', schema })
      return false
    }
    const readsText = typeof value === 'string' && (schema.format ?? schema.minLength ?? schema.maxLength) !== undefined
    this.#budget.spend(steps + (readsText ? 4 + value.length / STEP_LENGTH : 0))
    const time = schema.format === 'date-time' ? normalTimeOf(value) : undefined
    if (time !== undefined && time !== value) found.times.push([place, time])
    // Pass `{}` for an object, whose fields the validator would enumerate needlessly.
    const [error] = validator.validate(time ?? (isObject(value) ? {} : value)).errors
    const isOtherTime = schema.format === 'date-time' && typeof value === 'string' && time === undefined
    const keyword = error?.keyword ?? (isOtherTime ? 'format' : undefined)
    if (keyword !== undefined) found.faults.push({ place, keyword, schema })
    return keyword === undefined
  }

  #checkFields (schema: Description, before: unknown, value: Row, place: PathNode, found: Findings): void {
    const { required = [], properties, additionalProperties } = schema
    const names = (properties ?? additionalProperties) === undefined ? [] : Object.keys(value)
    this.#budget.spend(required.length + names.length)
    for (const name of names) {
      const inner = propertyOf(schema, name) ?? additionalProperties
      if (inner !== undefined) this.check(inner, childOf(before, name), value[name], { parent: place, name }, found)
    }
    for (const name of required) {
      if (Object.hasOwn(value, name) || (isObject(before) && !Object.hasOwn(before, name))) continue
      if (found.faults.push({ place: { parent: place, name }, keyword: 'required', schema }) >= FAULTS_MAX) break
    }
  }

  #checkElements (schema: Description, before: unknown, value: unknown[], place: PathNode, found: Findings): void {
    // The position of an element of a tuple decides its type.
    const old = schema.prefixItems === undefined ? this.#oldElementsOf(before, value) : before
    for (const [i, element] of value.entries()) {
      const inner = elementOf(schema, i)
      if (inner === undefined) break
      const name = String(i)
      this.check(inner, childOf(old, name), element, { parent: place, name }, found)
    }
  }

  /**
   * An unchanged field can be invalid in another alternative, so it is excused only if the old value was invalid too.
   */
  #checkAlternatives (alternatives: Description[], before: unknown, value: unknown, place: PathNode): Findings {
    const { schema, found } = this.#closest(alternatives, value, place)
    if (found.faults.length === 0) return found
    if (found.faults.some(fault => fault.place === place && isOtherKind(fault))) {
      return { faults: [{ place, keyword: 'type', schema: { anyOf: alternatives } }], times: [] }
    }
    const wasFaulty = before !== undefined && this.#closest(alternatives, before, place).found.faults.length > 0
    return wasFaulty ? this.check(schema, before, value, place) : found
  }

  /** The first alternative that all of `value` fits, or else the one that was most likely meant. */
  #closest (alternatives: Description[], value: unknown, place: PathNode): { schema: Description, found: Findings } {
    const checked = new Map<Description, Findings>()
    // Nested alternatives multiply the work, so those that cannot fit are checked only if no other one does.
    for (const schema of alternatives) {
      if (this.#hasOtherTag(schema, value)) continue
      const found = this.check(schema, undefined, value, place)
      if (found.faults.length === 0) return { schema, found }
      checked.set(schema, found)
    }
    return alternatives.map(schema => {
      const found = checked.get(schema) ?? this.check(schema, undefined, value, place)
      return { schema, found, distance: distanceOf(found, place) }
    }).reduce((best, next) => next.distance < best.distance ? next : best)
  }

  /**
   * Whether a discriminator field rules out `schema`. Fields with formats are ignored, since equal times can be spelled
   * differently.
   */
  #hasOtherTag (schema: Description, value: unknown): boolean {
    if (schema.properties === undefined || !isObject(value)) return false
    const names = Object.keys(value)
    this.#budget.spend(names.length / 4)
    return names.some(name => {
      const field = propertyOf(schema, name)
      return field?.enum?.length === 1 && field.format === undefined && field.enum[0] !== value[name]
    })
  }

  #validatorOf (schema: Description): { validator: Validator, steps: number } {
    let known = this.#validators.get(schema)
    if (known === undefined) {
      const { properties, required, additionalProperties, prefixItems, items, anyOf, allOf, ...keywords } = schema
      known = { validator: new Validator(keywords), steps: JSON.stringify(schema.enum ?? '').length / STEP_LENGTH }
      this.#budget.spend(4)
      this.#validators.set(schema, known)
    }
    return known
  }

  #equals (before: unknown, value: unknown): boolean {
    if (typeof value !== 'object' || value === null || before === undefined || before === value) return before === value
    if (!this.#isUnchanged.has(value)) this.#isUnchanged.set(value, isDeepStrictEqual(before, value))
    return this.#isUnchanged.get(value) === true
  }

  /** Returns each element's predecessor: itself if it only moved, or else the removed element at its position. */
  #oldElementsOf (before: unknown, value: readonly unknown[]): unknown[] {
    if (!Array.isArray(before)) return []
    let old = this.#oldElements.get(value)
    if (old === undefined) {
      const [oldTexts, newTexts] = [before, value].map(side => side.map(each => JSON.stringify(each))) as string[][]
      const [had, has] = [new Set(oldTexts), new Set(newTexts)]
      old = value.map((element, i) =>
        had.has(newTexts?.[i] as string) ? element : has.has(oldTexts?.[i] as string) ? undefined : before[i])
      this.#oldElements.set(value, old)
    }
    return old
  }
}

function isOtherKind ({ keyword }: Fault): boolean {
  return keyword === 'type' || keyword === 'enum'
}

/** Scores how badly an alternative fits. A wrong type weighs most, then a wrong discriminator. */
function distanceOf ({ faults }: Findings, place: PathNode): number {
  const weightOf = (fault: Fault): number => fault.place === place && isOtherKind(fault)
    ? 10_000
    : fault.keyword === 'enum' && fault.schema.enum?.length === 1 ? 100 : 1
  return faults.reduce((sum, fault) => sum + weightOf(fault), 0)
}

function pathOf (place: PathNode): string[] {
  return place === null ? [] : [...pathOf(place.parent), place.name]
}

function messageOf ({ keyword, schema }: Fault): string {
  if (keyword === 'required') return 'It is missing'
  if (keyword === 'readOnly') return 'It is read-only: only the application may change it'
  const limit = limitNames[keyword]?.replace('#', String(schema[keyword as 'minimum']))
  return `It must ${limit ?? `be ${describeType({ format: schema.format, ...fieldTypeOf([schema]) })}`}`
}

function describeType ({ types = ['string'], format, choices }: FieldType): string {
  if (choices === undefined) {
    const ofString = formatNames[format as keyof typeof formatNames] ?? nameOfType('string')
    return types.map(type => type === 'string' ? ofString : nameOfType(type)).join(' or ')
  }
  const shown = choices.slice(0, CHOICES_SHOWN).map(choice => JSON.stringify(choice).slice(0, 64)).join(', ')
  return choices.length === 1 ? shown : `one of ${shown}${choices.length > CHOICES_SHOWN ? ', …' : ''}`
}
