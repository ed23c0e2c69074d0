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
  return JSON.stringify(value, function (this: Record<string, unknown>, name, converted: unknown) {
    const part = this[name]
    return part instanceof ExactNumber ? JSON.rawJSON(part.text) : converted
  }, indent)
}
