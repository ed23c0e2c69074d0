import type { KeyRange } from './read-set.ts'

/** The part of the data that an observer holds: all keys that begin with these bytes, at least one. */
export type Part = Uint8Array

export function samePart (a: Part | null, b: Part | null): boolean {
  return a?.join() === b?.join()
}

export function isInPart (part: Part | null, key: Uint8Array): boolean {
  return part === null || comparePart(part, key) === 0
}

export function isRangeInPart (part: Part | null, [from, to]: KeyRange): boolean {
  return part === null || (isInPart(part, from) && (isInPart(part, to) || isBound(part, to)))
}

/** The first key behind the part has all of its bytes, but for the last. A sublevel's own range includes it. */
function isBound (part: Part, key: Uint8Array): boolean {
  const { length } = part
  const isFirst = isInPart(beforePart(part), key) && key[length - 1] === (part[length - 1] as number) + 1
  return isFirst && (key.length === length || (key.length === length + 1 && key[length] === 0))
}

/** The key after which a copy of these sorted parts continues, once it has all keys through `key`. */
export function skipToParts (parts: readonly Part[], key: Uint8Array): Uint8Array {
  const next = parts.find(part => !isBeyondPart(part, key))
  return next !== undefined && comparePart(beforePart(next), key) > 0 ? beforePart(next) : key
}

/** A copy of the part begins after this key. */
function beforePart (part: Part): Uint8Array {
  return part.subarray(0, -1)
}

/** Neither this key nor any after it is in the part. */
export function isBeyondPart (part: Part, key: Uint8Array): boolean {
  return comparePart(part, key) < 0
}

/** Above 0 if the key comes before the part, below if after. */
function comparePart (part: Part, key: Uint8Array): number {
  for (let i = 0; i < part.length; i++) {
    const difference = (part[i] as number) - (key[i] ?? -1)
    if (difference !== 0) return difference
  }
  return 0
}
