import type { KeyRange } from './read-set.ts'

/** The part of the data that an observer holds: all keys that begin with these bytes, at least one. */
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

/** The first key behind the part has all of its bytes, but for the last. A sublevel's own range includes it. */
function isBound (prefix: ReplicatedPrefix, key: Uint8Array): boolean {
  const { length } = prefix
  const isFirst = isInPrefix(beforePrefix(prefix), key) && key[length - 1] === (prefix[length - 1] as number) + 1
  return isFirst && (key.length === length || (key.length === length + 1 && key[length] === 0))
}

/** The key after which a copy of these sorted parts continues, once it has all keys through `key`. */
export function skipToPrefixes (prefixes: readonly ReplicatedPrefix[], key: Uint8Array): Uint8Array {
  const next = prefixes.find(prefix => !isBeyondPrefix(prefix, key))
  return next !== undefined && comparePrefix(beforePrefix(next), key) > 0 ? beforePrefix(next) : key
}

/** A copy of the part begins after this key. */
function beforePrefix (prefix: ReplicatedPrefix): Uint8Array {
  return prefix.subarray(0, -1)
}

/** Neither this key nor any after it is in the part. */
export function isBeyondPrefix (prefix: ReplicatedPrefix, key: Uint8Array): boolean {
  return comparePrefix(prefix, key) < 0
}

/** Above 0 if the key comes before the part, below if after. */
function comparePrefix (prefix: ReplicatedPrefix, key: Uint8Array): number {
  for (let i = 0; i < prefix.length; i++) {
    const difference = (prefix[i] as number) - (key[i] ?? -1)
    if (difference !== 0) return difference
  }
  return 0
}
