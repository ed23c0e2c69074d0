/** Converts stored bytes to text that a person can read and type, and back. */
import type { Bytes } from '../../http-api/protocol.ts'

/** Characters that are invisible or reorder text, and the backslash that escapes them. */
const ESCAPED = /(?! )[\p{C}\p{Z}\\]/gu
const DUMP_WIDTH = 16

const hexOf = (char: string): string => char.charCodeAt(0).toString(16).padStart(2, '0')

/** Returns a string with one character for each byte. */
function binaryOf (bytes: Bytes): string {
  if (typeof bytes !== 'string') return atob(bytes.base64)
  return Array.from(new TextEncoder().encode(bytes), byte => String.fromCharCode(byte)).join('')
}

export function byteLength (bytes: Bytes): number {
  return typeof bytes === 'string' ? new TextEncoder().encode(bytes).length : atob(bytes.base64).length
}

/** Keeps the first `count` characters of text, or bytes of anything else. */
export function startOf (bytes: Bytes, count: number): Bytes {
  if (typeof bytes === 'string') return bytes.slice(0, count).replace(/\p{Surrogate}$/u, '')
  return { base64: btoa(atob(bytes.base64).slice(0, count)) }
}

/** Writes unprintable bytes like `\xff`, and a backslash as `\\`. */
export function escapeBytes (bytes: Bytes): string {
  const escape = (part: Bytes): string =>
    binaryOf(part).replace(/[^ -~]|\\/g, char => char === '\\' ? '\\\\' : `\\x${hexOf(char)}`)
  return typeof bytes === 'string' ? bytes.replace(ESCAPED, escape) : escape(bytes)
}

/** Like `escapeBytes()`, and also shows a space at the end. */
export function escapeKey (key: Bytes): string {
  return escapeBytes(key).replace(/ $/, '\\x20')
}

/** Like `escapeBytes()`, but leaves the backslashes of text as they are, since a preview is never parsed. */
export function escapePreview (bytes: Bytes): string {
  return typeof bytes === 'string' ? bytes.split('\\').map(escapeBytes).join('\\') : escapeBytes(bytes)
}

/** The inverse of `escapeBytes()`. Throws if a backslash begins no escape. */
export function parseBytes (text: string): { base64: string } {
  const binary = binaryOf(text).replace(/\\(?:x([\da-fA-F]{2})|\\)?/g, (match, hex?: string) => {
    if (match === '\\') throw new Error('Write a byte like \\xff, and a backslash as \\\\.')
    return hex === undefined ? '\\' : String.fromCharCode(parseInt(hex, 16))
  })
  return { base64: btoa(binary) }
}

/** Formats lines of an offset, bytes in hex, and the same bytes in ASCII. */
export function hexDump (bytes: Bytes): string {
  const binary = binaryOf(bytes)
  return Array.from({ length: Math.ceil(binary.length / DUMP_WIDTH) }, (_, i) => {
    const line = binary.slice(i * DUMP_WIDTH, (i + 1) * DUMP_WIDTH)
    const hex = [...line].map(hexOf).join(' ').padEnd(3 * DUMP_WIDTH)
    return `${(i * DUMP_WIDTH).toString(16).padStart(8, '0')}  ${hex} ${line.replace(/[^ -~]/g, '.')}`
  }).join('\n')
}
