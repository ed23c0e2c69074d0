import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Bytes } from './protocol.ts'
import { adminLimits, bytesOf } from './protocol.ts'

/** Reads a field of a request, or throws. */
export type Field<Value> = (json: unknown, name: string) => Value

type Fields = Record<string, Field<unknown>>
type Read<Shape extends Fields> = { [Name in keyof Shape]: ReturnType<Shape[Name]> }

/** Refuses unknown fields, because an ignored bound would delete too much. */
export function object<Shape extends Fields> (shape: Shape): Field<Read<Shape>> {
  const fields = Object.entries(shape)
  return (json, name) => {
    if (typeof json !== 'object' || json === null || Array.isArray(json)) throw fieldError(name, 'an object')
    const unknown = Object.keys(json).find(field => !Object.hasOwn(shape, field))
    if (unknown !== undefined) {
      throw new ReplicatorError(codes.protocol, `This node knows no field ${JSON.stringify(unknown.slice(0, 64))}`)
    }
    const given = json as Record<string, unknown>
    return Object.fromEntries(fields.map(([field, read]) => [field, read(given[field], field)])) as Read<Shape>
  }
}

export function optional<Value> (read: Field<Value>): Field<Value | undefined> {
  return (json, name) => json === undefined ? undefined : read(json, name)
}

export function list<Value> (read: Field<Value>, max: number = adminLimits.items): Field<Value[]> {
  return (json, name) => {
    if (!Array.isArray(json)) throw fieldError(name, 'an array')
    if (json.length > max) {
      throw new ReplicatorError(codes.tooLarge, `'${name}' has more than ${max} items`)
    }
    return json.map(item => read(item, name))
  }
}

export function bytes (json: unknown, name: string): Buffer {
  if (typeof json === 'string' && !/\p{Surrogate}/u.test(json)) return bytesOf(json)
  const { base64 } = Object(json) as { base64?: unknown }
  const read = typeof base64 === 'string' ? bytesOf(json as Bytes) : null
  // Re-encode to validate, since the decoder skips invalid characters.
  if (read === null || read.toString('base64') !== base64) throw fieldError(name, 'text, or like {"base64":"AA=="}')
  return read
}

export function text (json: unknown, name: string): string {
  if (typeof json !== 'string' || json === '') throw fieldError(name, 'text')
  return json
}

export function count (json: unknown, name: string): number {
  if (!Number.isSafeInteger(json) || (json as number) < 1) throw fieldError(name, 'a whole number from 1')
  return json as number
}

export function flag (json: unknown = false, name: string): boolean {
  if (typeof json !== 'boolean') throw fieldError(name, 'true or false')
  return json
}

export function oneOf<const Word extends string> (...words: Word[]): Field<Word> {
  return (json, name) => {
    if (!words.includes(json as Word)) throw fieldError(name, `one of ${words.join(', ')}`)
    return json as Word
  }
}

/** Accepts any value, leaving validation to the table or queue. */
export function anyJson (json: unknown): unknown {
  return json
}

/** The values of a row's key. One needs no array. */
export function values (json: unknown, name: string): unknown[] {
  if (json === undefined) throw fieldError(name, 'given')
  return Array.isArray(json) ? json : [json]
}

/** Null is the first page, so that a loop can begin with it. */
export function cursor (json: unknown, name: string): string | undefined {
  return json === undefined || json === null ? undefined : text(json, name)
}

export function fieldError (name: string, wanted: string): ReplicatorError {
  return new ReplicatorError(codes.protocol, `'${name}' must be ${wanted}`)
}
