/** Warns of the arguments that abstract-level ignores, and without which a program means something else. */
import type { WriteGate } from './gate.ts'
import type { OwnProperties } from './own-properties.ts'

type Warner = Pick<WriteGate, 'warn'>

/** For each method, the index of its options. */
const ASYNC_METHODS = Object.entries({ get: 1, getMany: 1, has: 1, hasMany: 1, open: 0, close: 0 })
const ALL_METHODS = [...ASYNC_METHODS, ...Object.entries({ getSync: 1, iterator: 0, keys: 0, values: 0 })]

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
  for (const [name, index] of isBelowRoot ? ASYNC_METHODS : ALL_METHODS) {
    const original = properties.original(name)
    properties.wrap(name, (...args: any[]) => {
      const options = args[index]
      if (typeof options === 'function' || args.length > index + 1) warnOfCallback(warnerOf(), options, args[index + 1])
      // A read of the transaction itself has its step as `snapshot`.
      if (options?.tx != null && options.snapshot == null) {
        warnerOf()?.warn("The option 'tx' of a read has no effect, so updates can be lost: use tx.get(key, { db })")
      }
      return original().apply(level, args)
    })
  }
}
