/** Warns of the arguments that abstract-level ignores, and without which a program means something else. */
import type { WriteGate } from './gate.ts'
import type { OwnProperties } from './own-properties.ts'

type Warner = Pick<WriteGate, 'warn'>

/** `options` and `last` are the two places in which a program of levelup passes a callback. */
export function warnOfCallback (warner: Warner | undefined, options: unknown, last?: unknown): void {
  if (typeof options !== 'function' && typeof last !== 'function') return
  warner?.warn('A callback is never called: await the promise that the method returns')
}

/**
 * Wraps the methods of `level` that do not write. `isBelowRoot`: it is a sublevel of a wrapped root, which sees the
 * options of its iterators. `warnerOf` returns undefined once the database is released.
 */
export function checkArguments (
  level: object, isBelowRoot: boolean, properties: OwnProperties, warnerOf: () => Warner | undefined
): void {
  const check = (options: any, last?: unknown): void => {
    if (typeof options === 'function' || last !== undefined) warnOfCallback(warnerOf(), options, last)
    // A read of the transaction itself has its step as `snapshot`.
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
  // These two are written out, because looking a method up by a variable name slows such a short read by a tenth.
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
