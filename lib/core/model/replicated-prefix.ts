import type { KeyRange } from './read-set.ts'

/** The non-empty key prefix that an observer replicates. */
export type ReplicatedPrefix = Uint8Array

export function samePrefix (a: ReplicatedPrefix | null, b: ReplicatedPrefix | null): boolean {
  return a?.join() === b?.join()
}

export function isInPrefix (prefix: ReplicatedPrefix | null, key: Uint8Array): boolean {
  return prefix === null || comparePrefix(prefix, key) === 0
}

export function isRangeInPrefix (prefix: ReplicatedPrefix | null, [from, to]: KeyRange): boolean {
  return prefix === null || (isInPrefix(prefix, from) && (isInPrefix(prefix, to) || isBound(prefix, to)))
}

/**
 * Whether `key` is the first key after the prefix's range, or the very next one. A sublevel's own range includes that
 * first key, and so ends at the next.
 */
function isBound (prefix: ReplicatedPrefix, key: Uint8Array): boolean {
  const { length } = prefix
  const isFirst = isInPrefix(beforePrefix(prefix), key) && key[length - 1] === (prefix[length - 1] as number) + 1
  return isFirst && (key.length === length || (key.length === length + 1 && key[length] === 0))
}

/** The key after which a transfer of these sorted prefixes continues, once it has reached `key`. */
export function skipToPrefixes (prefixes: readonly ReplicatedPrefix[], key: Uint8Array): Uint8Array {
  const next = prefixes.find(prefix => !isBeyondPrefix(prefix, key))
  return next !== undefined && comparePrefix(beforePrefix(next), key) > 0 ? beforePrefix(next) : key
}

/** The key after which a transfer of the prefix begins. */
function beforePrefix (prefix: ReplicatedPrefix): Uint8Array {
  return prefix.subarray(0, -1)
}

export function isBeyondPrefix (prefix: ReplicatedPrefix, key: Uint8Array): boolean {
  return comparePrefix(prefix, key) < 0
}

/** Positive if the key sorts before the prefix's range, negative if after. */
function comparePrefix (prefix: ReplicatedPrefix, key: Uint8Array): number {
  for (let i = 0; i < prefix.length; i++) {
    const difference = (prefix[i] as number) - (key[i] ?? -1)
    if (difference !== 0) return difference
  }
  return 0
}
