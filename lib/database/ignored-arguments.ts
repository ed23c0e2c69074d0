/** Warns about arguments that abstract-level silently ignores, although the application relies on them. */
import type { WriteGate } from './gate.ts'
import type { OwnProperties } from './own-properties.ts'

type Warner = Pick<WriteGate, 'warn'>

/** Warns if `options` or `last` is a levelup-style callback. */
export function warnOfCallback (warner: Warner | undefined, options: unknown, last?: unknown): void {
  if (typeof options !== 'function' && typeof last !== 'function') return
  warner?.warn('A callback is never called: await the promise that the method returns')
}

/**
 * Adds these warnings to the non-writing methods of `level`. With `isBelowRoot`, the wrapped root already checks
 * iterator options. `warnerOf` returns undefined after release.
 */
export function checkArguments (
  level: object, isBelowRoot: boolean, properties: OwnProperties, warnerOf: () => Warner | undefined
): void {
  const check = (options: any, last?: unknown): void => {
    if (typeof options === 'function' || last !== undefined) warnOfCallback(warnerOf(), options, last)
    // Reads made through the transaction have `snapshot` set, and need no warning.
    if (options?.tx != null && options.snapshot == null) {
      warnerOf()?.warn("The option 'tx' of a read has no effect, so updates can be lost: use tx.get(key, { db })")
    }
  }
  // Each wrapper keeps the `length` of its method, from which memoizers take the number of arguments to compare.
  for (const name of ['getMany', 'has', 'hasMany']) {
    const holder = properties.holder(name)
    properties.wrap(name, function (_key, options) {
      check(options, arguments[2])
      return holder[name].apply(level, arguments)
    })
  }
  for (const name of isBelowRoot ? ['open'] : ['open', 'iterator', 'keys', 'values']) {
    const holder = properties.holder(name)
    properties.wrap(name, function (options) {
      check(options, arguments[1])
      return holder[name].apply(level, arguments)
    })
  }
  const [ofClose, ofGet, ofGetSync] = ['close', 'get', 'getSync'].map(name => properties.holder(name))
  properties.wrap('close', (...args) => {
    check(args[0])
    return ofClose.close.apply(level, args)
  })
  // `get` and `getSync` have separate wrappers, because a dynamic method lookup slows them by a tenth.
  properties.wrap('get', function (_key, options) {
    check(options, arguments.length > 2 ? arguments[2] : undefined)
    return ofGet.get.apply(level, arguments)
  })
  if (isBelowRoot) return
  properties.wrap('getSync', function (_key, options) {
    check(options)
    return ofGetSync.getSync.apply(level, arguments)
  })
}
