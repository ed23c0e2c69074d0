import { ExactNumber } from '../../../base/exact-number.ts'

/**
 * Converts each `ExactNumber` to a double for a request. The node restores the digits only if `stored` has that number
 * at the same path, so this throws otherwise.
 */
export function roundedAgainst (value: unknown, stored: unknown): unknown {
  if (value instanceof ExactNumber) {
    if (stored instanceof ExactNumber && stored.text === value.text) return Number(value.text)
    throw new Error(`${value.text} is too large or too long for a number. Put it in "quotes" to store it as text.`)
  }
  if (typeof value !== 'object' || value === null) return value
  const inner = (name: string | number): unknown => (stored as Record<string, unknown> | null | undefined)?.[name]
  return Array.isArray(value)
    ? value.map((part, i) => roundedAgainst(part, inner(i)))
    : Object.fromEntries(Object.entries(value).map(([name, part]) => [name, roundedAgainst(part, inner(name))]))
}
