import { invalidKey } from './errors.ts'
import { encodeKey, isKeyValue, KEY_VALUE } from './keys.ts'

/** Encodes a row key, or a prefix if values are missing. Without key fields, the string is used unchanged. */
export function encodeGivenKey (fields: readonly string[] | null, given: readonly unknown[]): string {
  const values = [...given]
  if (!values.every(isKeyValue)) throw invalidKey(`Each value of a key must be ${KEY_VALUE}`)
  if (fields !== null) return encodeKey(values, fields.length)
  if (values.some(value => typeof value !== 'string')) throw invalidKey("A table without 'key' has strings as keys")
  return values.join('')
}
