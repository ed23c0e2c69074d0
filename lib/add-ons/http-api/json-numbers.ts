/** Finds the numbers that parsing would change, such as the 64-bit ids of other languages. Pages import this, too. */
import { ExactNumber } from '../../base/exact-number.ts'

/** A number that a double cannot hold has at least 16 digits, or a three-digit exponent. */
const MAY_BE_INEXACT = /[\d.]{16}|\d[eE][+-]?\d{3}/

/** The numbers of valid JSON as they are written, each with its position. */
export function * numbersOf (json: string): Generator<[text: string, at: number]> {
  const token = /"|-?\d[\d.eE+-]*/g
  for (let match; (match = token.exec(json)) !== null;) {
    if (match[0] !== '"') {
      yield [match[0], match.index]
      continue
    }
    let end = token.lastIndex
    while (end < json.length && json[end] !== '"') end += json[end] === '\\' ? 2 : 1
    token.lastIndex = end + 1
  }
}

/** Whether a JSON number keeps its value through a round trip, as `1.50` does. */
export function isExact (text: string): boolean {
  if (!MAY_BE_INEXACT.test(text)) return true
  const number = Number(text)
  return Number.isFinite(number) && significantDigitsOf(text) === significantDigitsOf(String(number))
}

const isInexact = (text: string): boolean => !isExact(text)

function significantDigitsOf (text: string): string {
  const digits = text.replace(/[eE].*|[-.]/g, '')
  let end = digits.length
  while (digits[end - 1] === '0') end--
  return digits.slice(0, end).replace(/^0+/, '')
}

/** The first number whose value parsing would change. */
export function inexactNumberOf (json: string): string | undefined {
  if (!MAY_BE_INEXACT.test(json)) return undefined
  for (const [text] of numbersOf(json)) if (!isExact(text)) return text
  return undefined
}

/** Turns numbers of valid JSON into strings with their digits: by default, those whose value parsing would change. */
export function quoteNumbers (json: string, isQuoted = isInexact): string {
  let result = ''
  let done = 0
  const parts: string[] = []
  for (const [text, at] of numbersOf(json)) {
    if (!isQuoted(text)) continue
    // A string of many small parts takes far more memory than its characters, so they are joined in steps.
    if (parts.push(`${json.slice(done, at)}"${text}"`) === 4096) result += parts.splice(0).join('')
    done = at + text.length
  }
  return result + parts.join('') + json.slice(done)
}

/**
 * Parses JSON with an `ExactNumber` for each `MAY_BE_INEXACT` number that `isKept` accepts: by default, those whose
 * value parsing would change. `plain`: the result of `JSON.parse()`, if the caller has it.
 */
export function parseExact (json: string, isKept = isInexact, plain: unknown = JSON.parse(json)): unknown {
  if (!MAY_BE_INEXACT.test(json) || !numbersOf(json).some(([text]) => isKept(text))) return plain
  return JSON.parse(json, (_, value: unknown, { source = '' }: { source?: string } = {}) =>
    typeof value === 'number' && isKept(source) ? new ExactNumber(source) : value)
}

/** Says why the JSON cannot be stored: an integer would get other digits, or a number would become null. */
export function whyInexact (json: string): string | undefined {
  for (const [text] of numbersOf(json)) {
    const number = Number(text)
    if (Math.abs(number) <= Number.MAX_SAFE_INTEGER) continue
    if (Number.isFinite(number) && (!/^-?\d+$/.test(text) || String(number) === text)) continue
    return `${text.slice(0, 64)} is too large for a number: put it in double quotes`
  }
  return undefined
}
