import { stringifyDeep } from '../../base/deep-json.ts'

const CONTROL_CHARS = /(?!\n)[\p{Cc}\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/gu

/** Escapes control and bidirectional characters, so that untrusted text cannot manipulate the terminal. */
export function printable (text: string): string {
  return text.replace(CONTROL_CHARS, escape)
}

/** Also escapes newlines, so that untrusted text cannot forge an output line. */
export function printableInLine (text: string): string {
  return printable(text).replaceAll('\n', escape)
}

/** Escapes all control characters, where JSON escapes only the first 32. The parsed value is unchanged. */
export function printableJson (value: unknown): string {
  return printableJsonText(stringifyDeep(value))
}

/** Like `printableJson()`, for JSON text without tabs or line breaks between values. */
export function printableJsonText (json: string): string {
  return json.replace(CONTROL_CHARS, char => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

function escape (char: string): string {
  const code = char.charCodeAt(0).toString(16)
  return code.length > 2 ? `\\u${code.padStart(4, '0')}` : `\\x${code.padStart(2, '0')}`
}
