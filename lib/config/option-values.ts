// What the value of an option may be. All of these throw a TypeError that names the option.
import { integer } from '../base/options.ts'
import { quoted, quotedAddress } from '../base/quoted.ts'

/** Called with each setting that is no error, but has no effect, or hardly the intended one. */
export type Warn = (warning: string) => void

/** A number, or its digits, as an environment variable has them. */
export function readPort (name: string, port: unknown, min = 1): number {
  if (typeof port !== 'string') return integer({ min, max: 65535 })(port, name)
  if (/^\s*\d+\s*$/.test(port) && Number(port) >= min && Number(port) <= 65535) return Number(port)
  throw new TypeError(`The option '${name}' must be an integer from ${min} to 65535, not ${quotedAddress(port)}`)
}

/** For a text that is used as it is. Releases took any, so this is no error. */
export function warnOfWhitespace (name: string, text: string, warn: Warn, quote = quoted): void {
  if (/^[\s\p{Cf}]|[\s\p{Cf}]$|\p{Cc}/u.test(text)) {
    warn(`The option '${name}' has stray whitespace, which counts as part of it: ${quote(text)}`)
  }
}
