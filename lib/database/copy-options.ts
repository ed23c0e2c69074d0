const COPIED = Symbol('copied')
const hidden = { value: true }

/**
 * `{ ...options, ...more }`, for the paths of reads and writes. The V8 of Node.js 20 makes new hidden classes whenever
 * a literal begins with a spread and adds properties, which also slows down all code that reads the result.
 */
export function extended<A extends object, B extends object> (options: A, more: B): A & B {
  return Object.assign({}, options, more)
}

/**
 * Adds a non-enumerable property, which avoids V8's slow path (see `extended()`) when abstract-level spreads these
 * options.
 */
export function cheapToSpread<T extends object> (ownCopy: T): T {
  return Object.defineProperty(ownCopy, COPIED, hidden)
}
