import { stringifyDeep } from '../../base/deep-json.ts'

const CONTROL_CHARS = /(?!\n)[\p{Cc}\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/gu

/** Names that others have chosen must not steer the terminal, nor have it show what follows backwards. */
export function printable (text: string): string {
  return text.replace(CONTROL_CHARS, escape)
}

/** In a line, nor may they begin another, which would look like one of ours. */
export function printableInLine (text: string): string {
  return printable(text).replaceAll('\n', escape)
}

/** JSON itself escapes only the first 32 control characters. Programs read the same value. */
export function printableJson (value: unknown): string {
  return printableJsonText(stringifyDeep(value))
}

/** The same for JSON that has no tab or line break between its values. */
export function printableJsonText (json: string): string {
  return json.replace(CONTROL_CHARS, char => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

function escape (char: string): string {
  const code = char.charCodeAt(0).toString(16)
  return code.length > 2 ? `\\u${code.padStart(4, '0')}` : `\\x${code.padStart(2, '0')}`
}
