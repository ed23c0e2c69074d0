// What the value of an option may be. All of these throw a TypeError that names the option.
import { quoted, quotedAddress } from '../base/quoted.ts'

/** Called with each setting that is no error, but has no effect, or hardly the intended one. */
export type Warn = (warning: string) => void

export function integer (name: string, value: number, min: number, max: number): number {
  if (!Number.isInteger(value) || value < min || value > max) {
    const others = name === 'failAfter' ? ', or Infinity' : ''
    // What comes from the environment, or from a file, looks like a number.
    const given = typeof value === 'string' ? ', and not a string' : ''
    throw new TypeError(`The option '${name}' must be an integer from ${min} to ${max}${others}${given}`)
  }
  return value
}

/** A number, or its digits, as an environment variable has them. */
export function readPort (name: string, port: unknown, min = 1): number {
  if (typeof port !== 'string') return integer(name, port as number, min, 65535)
  if (/^\s*\d+\s*$/.test(port) && Number(port) >= min && Number(port) <= 65535) return Number(port)
  throw new TypeError(`The option '${name}' must be an integer from ${min} to 65535, not ${quotedAddress(port)}`)
}

/** For a text that is used as it is. Releases took any, so this is no error. */
export function warnOfWhitespace (name: string, text: string, warn: Warn, quote = quoted): void {
  if (/^[\s\p{Cf}]|[\s\p{Cf}]$|\p{Cc}/u.test(text)) {
    warn(`The option '${name}' has stray whitespace, which counts as part of it: ${quote(text)}`)
  }
}

export function oneOf (name: string, value: string, values: readonly string[]): void {
  if (!values.includes(value)) throw new TypeError(`The option '${name}' must be one of: ${values.join(', ')}`)
}
