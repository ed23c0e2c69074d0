// Validates option values. Errors and warnings name the option.
import { integer } from '../base/options.ts'
import { quoted, quotedAddress } from '../base/quoted.ts'

/** Warns of a setting that is valid, but probably unintended. */
export type Warn = (warning: string) => void

/** Accepts a number, or a string of digits from an environment variable. */
export function readPort (name: string, port: unknown, min = 1): number {
  if (typeof port !== 'string') return integer({ min, max: 65535 })(port, name)
  if (/^\s*\d+\s*$/.test(port) && Number(port) >= min && Number(port) <= 65535) return Number(port)
  throw new TypeError(`The option '${name}' must be an integer from ${min} to 65535, not ${quotedAddress(port)}`)
}

/** Only warns: a member keeps the name with which it joined, and a custom transport defines its own hosts. */
export function warnOfWhitespace (name: string, text: string, warn: Warn, quote = quoted): void {
  if (/^[\s\p{Cf}]|[\s\p{Cf}]$|\p{Cc}/u.test(text)) {
    warn(`The option '${name}' has stray whitespace, which counts as part of it: ${quote(text)}`)
  }
}
