/**
 * `update()` passes a stored row through its schema again, which must not transform a value twice. Standard Schema
 * does not describe transforms, so this module finds them by trial. Strict tables never get here. Released programs
 * rely on its verdicts, so they stay as they are. See `spec/tables.md`.
 */
import type { ValuePath } from '../../json.ts'
import { asStored, copyOf, fieldNameOf, textsAt, valueAt } from '../../json.ts'
import type { Row } from '../../keys.ts'
import { isObject } from '../../keys.ts'
import type { Schema, Validation } from '../../types.ts'

const TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:/i
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i
/** Matches short random ids, such as a nanoid or ULID. A salted hash is longer, or has a separator. */
const RANDOM_ID = /^(0\.)?[\w+/=-]{1,36}$/
/**
 * Matches long random ids: a UUID with a short prefix, or 160 or 256 bits, which is too short for a usual digest plus
 * its salt.
 */
const LONG_ID = /^([\da-f]{40}|[\da-f]{64}|[\w+/-]{43}=?|.{1,16}[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12})$/i
/** The length of 128 bits in base64. */
const DIGEST_LENGTH_MIN = 22

/** Validates a value that no caller has passed, so an exception of the schema counts as a refusal. */
export function trial (schema: Schema, input: unknown): Validation<unknown> | Promise<Validation<unknown>> {
  const refusal = (error: unknown): Validation<unknown> => ({ issues: [{ message: String(error) }] })
  try {
    const result = schema['~standard'].validate(input)
    return 'then' in result ? Promise.resolve(result).catch(refusal) : result
  } catch (error) {
    return refusal(error)
  }
}

async function outputOf (schema: Schema, input: unknown): Promise<Row | undefined> {
  const result = await trial(schema, copyOf(input))
  return result.issues === undefined ? asStored(result.value) : undefined
}

/** Finds a value that the schema would transform twice. `row` is its output for `given`. */
export async function repeatedTransform (
  schema: Schema, stored: Row, given: unknown, row: Row
): Promise<ValuePath | undefined> {
  const second = await outputOf(schema, row)
  const suspects = [...differingPaths(row, second ?? given)]
  if (suspects.length === 0) return undefined
  const repeated = await outputOf(schema, given)
  const storedValues = new Map<string, Set<string>>()
  const outputs = new Map<string, Row | undefined>()
  const cleared = new Set<string>()
  for (const path of suspects) {
    const value = valueAt(row, path)
    const varies = !isSame(value, valueAt(repeated, path))
    if (second !== undefined && !varies) return path

    const field = fieldNameOf(path)
    if (!storedValues.has(field)) storedValues.set(field, new Set(textsAt(stored, path)))
    const isLeftAlone = storedValues.get(field)?.has(JSON.stringify(valueAt(given, path))) === true
    if (!isLeftAlone || cleared.has(field)) continue
    const name = path[0] as string
    // The schema may have refused its output for another field, such as a `Date` that the caller converts.
    if (!outputs.has(name)) outputs.set(name, second ?? await outputOf(schema, replaced(given, [name], row[name])))
    const next = valueAt(outputs.get(name), path)
    if (!varies && isSame(next, value)) continue
    // Detect values generated at each write. If two different inputs gave the same new value, it comes from a coarse
    // clock that has just advanced.
    const isStamp = varies && (isSame(next, valueAt(repeated, path)) || isNumberTimeOrUuid(value) ||
      (isRandomId(value, next) && !mayBeDigest(row, path, suspects) && !await convertsInput(schema, given, path)))
    if (!isStamp && !await ignoresInput(schema, given, path, value, varies)) return path
    cleared.add(field)
  }
  return undefined
}

function isNumberTimeOrUuid (value: unknown): boolean {
  return typeof value === 'number' || (typeof value === 'string' && (TIME.test(value) || UUID.test(value)))
}

/**
 * Whether `value` and its revalidated form `next` look like random ids. Encryption would lengthen the value, and a
 * suffix would preserve it.
 */
function isRandomId (value: unknown, next: unknown): boolean {
  if (typeof value !== 'string' || typeof next !== 'string' || next.includes(value)) return false
  return RANDOM_ID.test(value) ? RANDOM_ID.test(next) : LONG_ID.test(value) && next.length === value.length
}

/** Whether the text at `path` may be a hash whose salt is at another of the `changing` paths. */
function mayBeDigest (row: Row, path: ValuePath, changing: readonly ValuePath[]): boolean {
  const text = valueAt(row, path) as string
  const mayBeSalt = (value: unknown): boolean =>
    !isNumberTimeOrUuid(value) || (LONG_ID.test(text) && UUID.test(String(value)))
  return text.length >= DIGEST_LENGTH_MIN &&
    changing.some(other => fieldNameOf(other) !== fieldNameOf(path) && mayBeSalt(valueAt(row, other)))
}

/** Whether the schema generates the value at `path` regardless of its input. */
async function ignoresInput (
  schema: Schema, given: unknown, path: ValuePath, value: unknown, varies: boolean
): Promise<boolean> {
  const made = valueAt(await outputOf(schema, replaced(given, path, undefined)), path)
  if (!varies && isSame(made, value)) return true
  if (typeof made !== typeof value) return false
  // The value may come from a clock that has just ticked.
  if (!varies) return !isSame(valueAt(await outputOf(schema, given), path), value)
  if (isSame(made, valueAt(await outputOf(schema, replaced(given, path, undefined)), path))) return false
  return !await convertsInput(schema, given, path)
}

/** Whether the schema accepts an object at `path`, and converts it to text. */
async function convertsInput (schema: Schema, given: unknown, path: ValuePath): Promise<boolean> {
  let isUsed = false
  const use = (): string => {
    isUsed = true
    return ''
  }
  const { issues } = await trial(schema, copyOf(replaced(given, path, { toString: use, toJSON: use })))
  return issues === undefined && isUsed
}

function isSame (a: unknown, b: unknown): boolean {
  return a === b || JSON.stringify(a) === JSON.stringify(b)
}

/** The innermost paths of `json` at which `other` has another value. */
function * differingPaths (json: unknown, other: unknown, path: ValuePath = []): Generator<ValuePath> {
  if (Array.isArray(json) && Array.isArray(other) && json.length === other.length) {
    for (const [i, element] of json.entries()) yield * differingPaths(element, other[i], [...path, i])
  } else if (isObject(json) && isObject(other)) {
    for (const [name, value] of Object.entries(json)) yield * differingPaths(value, other[name], [...path, name])
  } else if (!isSame(json, other)) yield path
}

/** A copy of `outer` with another value at `path`, or with none. */
function replaced (outer: unknown, [step, ...rest]: ValuePath, value: unknown): unknown {
  if (step === undefined) return value
  if (Array.isArray(outer)) return outer.map((element, i) => i === step ? replaced(element, rest, value) : element)
  const { [step]: old, ...others } = outer as Row
  const inner = replaced(old, rest, value)
  return inner === undefined ? others : { ...others, [step]: inner }
}
