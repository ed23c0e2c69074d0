/** JSON whose numbers keep their digits, such as the 64-bit ids and exact amounts that other languages store. */
import { inexactNumberOf, isExact, numbersOf } from '../../admin/json-numbers.ts'

/** A number that a double cannot hold. */
export class ExactNumber {
  readonly text: string

  constructor (text: string) {
    this.text = text
  }
}

/** Begins the strings that stand for such numbers during one call. It is random, so that no stored text has it. */
const MARK = `exact${crypto.getRandomValues(new Uint32Array(4)).join('-')}:`
const MARKED = new RegExp(`"${MARK}([^"]*)"`, 'g')

export function parseExact (json: string): unknown {
  const plain: unknown = JSON.parse(json)
  if (inexactNumberOf(json) === undefined) return plain
  let marked = ''
  let done = 0
  for (const [text, at] of numbersOf(json)) {
    if (isExact(text)) continue
    marked += `${json.slice(done, at)}"${MARK}${text}"`
    done = at + text.length
  }
  return JSON.parse(marked + json.slice(done), (_, value: unknown) =>
    typeof value === 'string' && value.startsWith(MARK) ? new ExactNumber(value.slice(MARK.length)) : value)
}

export function stringifyExact (value: unknown, indent = 0): string | undefined {
  const json = JSON.stringify(value, (_, part) => part instanceof ExactNumber ? MARK + part.text : part, indent)
  return (json as string | undefined)?.replace(MARKED, '$1')
}

/**
 * The value with doubles, as a request has it. The node gives a number its digits back where the stored value has it.
 * Anywhere else it would be stored with other digits, so this throws.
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
