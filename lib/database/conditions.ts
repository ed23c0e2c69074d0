import { compareBytes } from '../base/bytes.ts'
import { flag } from '../base/options.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { toBytes } from '../base/text.ts'
import { assertEncoded, copyData, dataOf } from './formats.ts'
import type { PrivateLevel } from './private-api.ts'
import { rootOf } from './private-api.ts'
import type { ConditionOptions } from './write-options.ts'

/** A write's precondition on one key. */
export interface Condition {
  /** The key as the caller gave it, for errors. */
  readonly name: unknown
  /** Whether the key has to be absent. */
  readonly isAbsent: boolean
  /** Whether these stored bytes are the expected value; null if no value is expected. */
  readonly matches: ((stored: Uint8Array) => boolean) | null
}

/** A condition did not hold: nothing was written. */
export class ConditionError extends ReplicatorError {
  override readonly key: unknown

  constructor (key: unknown, why: string) {
    super(codes.condition, `Nothing was written: the key ${nameOf(key)} ${why}`, { outcome: 'aborted' })
    this.key = key
  }
}

export function hasCondition (options: ConditionOptions<unknown>): boolean {
  return options.ifAbsent !== undefined || 'ifValue' in options
}

/** Builds an operation's condition; null if it has none. Its `valueEncoding` must still be the caller's. */
export function conditionOf (
  level: PrivateLevel,
  operation: ConditionOptions<unknown> & { readonly key: unknown, readonly valueEncoding?: any }
): Condition | null {
  const { key: name, ifValue } = operation
  const isAbsent = isToBeAbsent(operation)
  if (ifValue === undefined) return isAbsent ? { name, isAbsent, matches: null } : null
  const encoding = level.valueEncoding(operation.valueEncoding)
  const encoded = encoding.encode(ifValue)
  assertEncoded(encoded, 'value')
  const expected = toBytes(copyData(encoded))
  const matches = (stored: Uint8Array): boolean => {
    if (compareBytes(stored, expected) === 0) return true
    // The encoding may have stored the same value in an older form.
    try {
      const value = encoding.decode(dataOf(rootOf(level))(stored, encoding.format))
      return compareBytes(toBytes(encoding.encode(value)), expected) === 0
    } catch {
      // The value was written with another encoding.
      return false
    }
  }
  return { name, isAbsent, matches }
}

export function isToBeAbsent (options: ConditionOptions<unknown>): boolean {
  return flag(options.ifAbsent, 'ifAbsent') || ('ifValue' in options && options.ifValue === undefined)
}

/** Throws unless the condition holds for a key with this value. */
export function assertHolds ({ name, isAbsent, matches }: Condition, stored: Uint8Array | undefined): void {
  if (isAbsent && stored !== undefined) throw new ConditionError(name, 'is there already')
  if (matches === null) return
  if (stored === undefined) throw new ConditionError(name, 'is not there')
  if (!matches(stored)) throw new ConditionError(name, 'has another value')
}

export function nameOf (key: unknown): string {
  const text = typeof key === 'string' ? JSON.stringify(key) : String(key)
  return text.length > 100 ? `${text.slice(0, 100)}…` : text
}
