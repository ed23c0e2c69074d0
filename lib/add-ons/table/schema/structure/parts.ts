/**
 * The structure of a schema, in one form for all libraries. Standard Schema can only run a whole row, so each library
 * has a reader in this folder. `stages.ts` follows a field through the result.
 */
import type { Row } from '../../keys.ts'

export type Part =
  | Stage
  /** `field` is undefined for a name that the schema strips or refuses. `schemas` are those of the named fields. */
  | { readonly kind: 'object', readonly field: (name: string) => Part | undefined, readonly schemas?: Row }
  | { readonly kind: 'elements', readonly element: Part }
  | { readonly kind: 'union', readonly options: readonly Part[] }
  /** Each of the parts gets the output of the one before it. */
  | { readonly kind: 'sequence', readonly parts: readonly Part[] }

/** One thing that a schema does with the value of a field. */
export type Stage =
  /** Requires a type. `keywords` are JSON Schema, and empty if the type is unknown. */
  | { readonly kind: 'type', readonly keywords: Row, readonly accepts: (text: string) => boolean }
  /** Requires text to be a day or a time. `options` are those of zod's `datetime()`. */
  | { readonly kind: 'format', readonly format: 'date' | 'date-time', readonly options: Row }
  /** Requires text to pass a test. */
  | { readonly kind: 'check', readonly passes: (text: string) => boolean }
  /** Changes the value. `convert` gives undefined for a value that it refuses. */
  | { readonly kind: 'conversion', readonly convert: (value: any) => unknown, readonly keepsType: boolean }
  /** Supplies the value if it is missing. `above` counts the names between that value and the field. */
  | { readonly kind: 'default', readonly above: number }
  /** The stages between the start and the end of an array get one element, and the others get the array. */
  | { readonly kind: 'array', readonly isEnd: boolean }
  /** Code or a loose object around the field lets it have any type. */
  | { readonly kind: 'open' }

/** How many lazy schemas a reader resolves within one field. This ends a recursion. */
export const LAZY_DEPTH_MAX = 3

export const OPEN: Part = { kind: 'open' }
export const UNKNOWN: Part = { kind: 'type', keywords: {}, accepts: () => true }
export const DATE: Part = { kind: 'type', keywords: { type: 'string', format: 'date-time' }, accepts: () => false }
/** Coerces its value to a `Date`. */
export const TO_DATE: Part = { kind: 'conversion', convert: value => new Date(value), keepsType: false }
/** A schema for `null` or `undefined`, which no rule concerns. */
export const NOTHING: Part = { kind: 'union', options: [] }

export function scalar (type: 'string' | 'number' | 'boolean'): Part {
  return { kind: 'type', keywords: { type }, accepts: () => type === 'string' }
}

export function choice (values: readonly unknown[]): Part {
  const types = [...new Set(values.map(value => typeof value))].filter(type => /^(string|number|boolean)$/.test(type))
  return union(types.map(type => ({ kind: 'type', keywords: { type }, accepts: text => values.includes(text) })))
}

export function format (format: 'date' | 'date-time', options: Row = {}): Part {
  return { kind: 'format', format, options }
}

export function check (passes: (text: string) => boolean): Part {
  return { kind: 'check', passes }
}

/** The stage of a check that is a regular expression; none for other checks. */
export function patternOf (requirement: unknown): Part[] {
  // Unlike `test()`, `search()` keeps no state in a global expression.
  return requirement instanceof RegExp ? [check(text => text.search(requirement) >= 0)] : []
}

/** Keeps long text from the later stages, as a write does. A library may count code points, which take two units. */
export function maxLength (length: number): Part {
  return check(text => text.length <= 2 * length)
}

/** A conversion whose result has the type of its argument, as that of `trim()` has. */
export function normalizer (convert: (value: any) => unknown): Part {
  return { kind: 'conversion', convert, keepsType: true }
}

export function transform (convert: (value: any) => unknown): Part {
  return { kind: 'conversion', convert, keepsType: false }
}

export function withDefault (part: Part): Part {
  return sequence([{ kind: 'default', above: 0 }, part])
}

export function sequence (parts: readonly Part[]): Part {
  return { kind: 'sequence', parts }
}

/** An intersection is read as a union too: a field has the rules of each side that names it. */
export function union (options: readonly Part[]): Part {
  return { kind: 'union', options }
}

export function array (elements: readonly Part[]): Part {
  return { kind: 'elements', element: union(elements) }
}

/** `fields` are read on demand, since they may refer to the object. `rest` is the part of all other fields. */
export function object (fields: Row, read: (schema: any) => Part, rest?: () => Part): Part {
  const field = (name: string): Part | undefined => Object.hasOwn(fields, name) ? read(fields[name]) : rest?.()
  return { kind: 'object', field, schemas: fields }
}
