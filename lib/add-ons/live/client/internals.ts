/** The internals for `collection()` and `copyState()`, which are free functions so that bundlers can drop them. */
import type { AnyLevel } from '../../../base/any-level.ts'
import type { Delta } from './revision.ts'
import type { Store } from './store.ts'

/** Gets each batch that a tab announces. It is called without one whenever anything else may have changed. */
export type Watcher = (delta?: Delta) => void

export interface CopyInternals {
  /** The database that was given to `mirror()`. */
  readonly db: AnyLevel
  readonly store: Store
  readonly owner: string
  readonly watchers: Set<Watcher>
}

export const copyInternals = new WeakMap<object, CopyInternals>()

export function internalsOf (copy: object): CopyInternals {
  const internals = copyInternals.get(copy)
  if (internals === undefined) throw new TypeError("The argument 'copy' must be what mirror() has resolved with")
  return internals
}
