/** Begins the strings that stand for exact numbers within one call. It is random, so that no stored text has it. */
export const EXACT_MARK = `exact${crypto.getRandomValues(new Uint32Array(4)).join('-')}:`
const MARKED = new RegExp(`"${EXACT_MARK}([^"]*)"`, 'g')

/** A number of JSON with its stored digits, such as a 64-bit id or an exact amount from another language. */
export class ExactNumber {
  readonly text: string

  constructor (text: string) {
    this.text = text
  }

  get isInteger (): boolean { return /^-?\d+$/.test(this.text) }

  /** Whether converting to a double would change the digits. */
  get isRounded (): boolean { return String(Number(this.text)) !== this.text }

  toJSON (): string | number { return this.isRounded ? this.text : Number(this.text) }
}

/** Like `JSON.stringify()`, but writes an `ExactNumber` without quotes. */
export function stringifyExact (value: unknown, indent = 0): string | undefined {
  const json = JSON.stringify(value, function (this: Record<string, unknown>, name, converted: unknown) {
    const part = this[name]
    return part instanceof ExactNumber ? EXACT_MARK + part.text : converted
  }, indent) as string | undefined
  return json && withoutExactMarks(json)
}

/** Turns the strings of JSON that begin with `EXACT_MARK` into the numbers that they stand for. */
export function withoutExactMarks (json: string): string {
  return json.replace(MARKED, '$1')
}
