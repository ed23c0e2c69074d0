const COPIED = Symbol('copied')
const hidden = { value: true }

/**
 * `{ ...options, ...more }`, for the paths of reads and writes. The V8 of Node.js 20 makes new hidden classes whenever
 * a literal begins with a spread and adds properties, which also slows down all code that reads the result.
 */
export function extended<A extends object, B extends object> (options: A, more: B): A & B {
  return Object.assign({}, options, more)
}

/** abstract-level adds to options in that way. V8 does not have the flaw if a property is not enumerable. */
export function cheapToSpread<T extends object> (ownCopy: T): T {
  return Object.defineProperty(ownCopy, COPIED, hidden)
}
