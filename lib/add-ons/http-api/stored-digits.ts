/** Preserves the exact digits of stored numbers, such as another language's 64-bit ids, when a row is edited. */
import { invalidRow } from '../table/errors.ts'
import type { Row } from '../table/keys.ts'
import { isObject } from '../table/keys.ts'
import { assertParsable } from './json-memory.ts'
import { isExact, numbersOf, quoteNumbers } from './json-numbers.ts'
import { childOf } from './row-paths.ts'

/** The row is parsed with and without quoted numbers, and then serialized. */
const ROW_COPIES = 3

export interface EditedJson {
  readonly json: string
  /** A number of the stored row that no double holds, and that the edit removes or replaces. */
  readonly lost: string | undefined
}

/**
 * Serializes `row`, writing each unchanged number as in `stored`. Undefined if `stored` writes all numbers as
 * JavaScript does. Throws if a rounded number has moved, since its digits cannot be recovered.
 */
export function withStoredDigits (stored: string, row: Row): EditedJson | undefined {
  const quoted = quoteNumbers(stored, text => String(Number(text)) !== text)
  if (quoted.length === stored.length) return undefined
  assertParsable(quoted, () => 'The stored row', ROW_COPIES)
  const kept = new Set<string>()
  const added = new Set<number>()

  /**
   * Serializes `value`, whose stored version is `before`. `digits` is a copy of `before` in which each number that
   * JavaScript would write differently is a string of its original text.
   */
  function write (value: unknown, before: unknown, digits: unknown): string {
    const writeChild = (name: string): string =>
      write(childOf(value, name), childOf(before, name), childOf(digits, name))
    if (Array.isArray(value)) {
      const isInPlace = Array.isArray(before) && keepsPositions(before, value)
      return `[${value.map((each, i) => isInPlace ? writeChild(String(i)) : write(each, null, null)).join(',')}]`
    }
    if (isObject(value)) {
      return `{${Object.keys(value).map(name => `${JSON.stringify(name)}:${writeChild(name)}`).join(',')}}`
    }
    if (typeof before === 'number' && typeof digits === 'string' && isRoundTripOf(before, value)) {
      kept.add(digits)
      return digits
    }
    if (typeof value === 'number' && value !== before) added.add(value)
    return JSON.stringify(value)
  }

  const json = write(row, JSON.parse(stored), JSON.parse(quoted))
  let lost: string | undefined
  for (const [text] of numbersOf(stored)) {
    if (isExact(text) || kept.has(text)) continue
    lost ??= text.slice(0, 64)
    if (!added.has(Number(text))) continue
    throw invalidRow([{ message: `This would round its stored number ${text.slice(0, 64)}: make that a string` }])
  }
  return { json, lost }
}

/** `JSON.stringify()` writes null for a number beyond the range of a double. */
function isRoundTripOf (before: number, value: unknown): boolean {
  return value === (Number.isFinite(before) ? before : null)
}

/** Whether no element can have moved. Elements may differ only in rounded digits, which must not be swapped. */
function keepsPositions (before: readonly unknown[], after: readonly unknown[]): boolean {
  const changed = before.filter((each, i) => JSON.stringify(each) !== JSON.stringify(after[i])).length
  return after.length === before.length ? changed <= 1 : changed === 0
}
