/** Like `instanceof Uint8Array`, but also in a test environment such as jsdom, whose globals are of another realm. */
export function isBytes (value: unknown): value is Uint8Array {
  return ArrayBuffer.isView(value) && (value as Uint8Array)[Symbol.toStringTag] === 'Uint8Array'
}

/** Bytewise, shorter first: the order of keys in a store. */
export function compareBytes (a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length)
  for (let i = 0; i < length; i++) {
    const difference = (a[i] as number) - (b[i] as number)
    if (difference !== 0) return difference
  }
  return a.length - b.length
}

/** Compares in variable time. For secrets and tags, use `lib/net/equal-bytes.ts`. */
export function sameBytes (a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && beginsWith(a, b)
}

export function beginsWith (key: Uint8Array, prefix: Uint8Array): boolean {
  for (let i = 0; i < prefix.length; i++) if (key[i] !== prefix[i]) return false
  return true
}

export function concat (a: Uint8Array, b: Uint8Array): Uint8Array {
  const result = new Uint8Array(a.length + b.length)
  result.set(a)
  result.set(b, a.length)
  return result
}

/** The least key after this one. */
export function successorOf (key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1)
  next.set(key)
  return next
}
