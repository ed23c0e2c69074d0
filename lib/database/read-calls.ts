/** Refuses the arguments of reads that abstract-level would silently ignore. */
import { checkArguments, refusalOf, warnOfCallback } from './call-options.ts'
import type { WriteGate } from './gate.ts'
import type { OwnProperties } from './own-properties.ts'

/** Adds these checks to the non-writing methods of `level`. `gateOf` returns undefined after release. */
export function checkReadCalls (level: object, properties: OwnProperties, gateOf: () => WriteGate | undefined): void {
  const isIntercepted = (): boolean => gateOf() !== undefined
  const refusal = (place: 'read' | null, options: unknown, last?: unknown): Promise<never> | null =>
    (options === undefined && last === undefined) || !isIntercepted() ? null : refusalOf(place, options, last)
  // Each wrapper keeps the `length` of its method, from which memoizers take the number of arguments to compare.
  for (const name of ['getMany', 'has', 'hasMany']) {
    const holder = properties.holder(name)
    properties.wrap(name, function (_key, options) {
      return refusal('read', options, arguments[2]) ?? holder[name].apply(level, arguments)
    })
  }
  // A sublevel that is still opening creates its iterators later, when no caller would get the root's error.
  for (const name of ['iterator', 'keys', 'values']) {
    const holder = properties.holder(name)
    properties.wrap(name, function (options) {
      if (isIntercepted()) checkArguments('read', options, arguments[1])
      return holder[name].apply(level, arguments)
    })
  }
  const [ofOpen, ofClose, ofGet, ofGetSync] = ['open', 'close', 'get', 'getSync'].map(name => properties.holder(name))
  properties.wrap('open', function (options) {
    return refusal(null, options, arguments[1]) ?? ofOpen.open.apply(level, arguments)
  })
  properties.wrap('close', (...args) => {
    warnOfCallback(gateOf(), args[0])
    return ofClose.close.apply(level, args)
  })
  // `get` and `getSync` have separate wrappers, because a dynamic method lookup slows them by a tenth.
  properties.wrap('get', function (_key, options) {
    const last = arguments.length > 2 ? arguments[2] : undefined
    return refusal('read', options, last) ?? ofGet.get.apply(level, arguments)
  })
  properties.wrap('getSync', function (_key, options) {
    if (options !== undefined && isIntercepted()) checkArguments('read', options)
    return ofGetSync.getSync.apply(level, arguments)
  })
}
