import type { ValuePath } from '../json.ts'
import { isPlain } from '../json.ts'
import type { Row } from '../keys.ts'
import type { Issue } from '../types.ts'

const YEAR_0 = -62_167_219_200_000
/** From this time on, the ISO string of a `Date` begins with `+`, and sorts before all others. */
const YEAR_10000 = 253_402_300_800_000

/** Finds the first value that JSON would lose or alter. `value` must be serializable. */
export function lossIn (value: unknown): Issue & { path: ValuePath } | undefined {
  const message = lossOf(value)
  if (message !== undefined) return { message, path: [] }
  if (typeof value !== 'object' || value === null || typeof (value as Row).toJSON === 'function') return undefined
  const isArray = Array.isArray(value)
  for (const step of isArray ? value.keys() : Object.keys(value)) {
    const inner = (value as Row)[step]
    // In an object, `undefined` means that the field is absent.
    const loss = inner === undefined && !isArray ? undefined : lossIn(inner)
    if (loss !== undefined) return { message: loss.message, path: [step, ...loss.path] }
  }
  return undefined
}

function lossOf (value: unknown): string | undefined {
  if (value === undefined || (typeof value === 'number' && !Number.isFinite(value))) {
    return `JSON stores ${value} as null: pass another value, or null`
  }
  if (typeof value === 'function' || typeof value === 'symbol') return `JSON cannot store a ${typeof value}: remove it`
  if (typeof value !== 'object' || value === null || Array.isArray(value) || isPlain(value)) return undefined
  if (value instanceof Date) {
    const time = value.getTime()
    if (Number.isNaN(time)) return 'JSON stores an invalid Date as null: pass a valid one, or null'
    return time >= YEAR_0 && time < YEAR_10000 ? undefined : 'This Date would sort wrongly: use the years 0 to 9999'
  }
  if (typeof (value as Row).toJSON === 'function') return undefined
  const kind = Object.prototype.toString.call(value).slice(8, -1)
  if (kind === 'Object' && Object.keys(value).length > 0) return undefined
  return `JSON cannot store this ${kind}: convert it to an array, a plain object or a string`
}
