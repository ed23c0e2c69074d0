import type { StoreGate } from './gate.ts'
import type { OwnProperties } from './own-properties.ts'

/** Marks the replicator's own calls. They must not wait for an apply, which may be waiting for them. */
export const UNGATED = Symbol('ungated')

/**
 * classic-level's `compactRange()` and `approximateSize()` go straight to its files, without a private method. They
 * have to find all acknowledged writes there, so they wait for deferred applies.
 */
export function interceptFileMethods (level: object, properties: OwnProperties, gate: StoreGate): void {
  for (const name of ['compactRange', 'approximateSize']) {
    if (typeof Reflect.get(level, name) !== 'function') continue
    const original = properties.original(name)
    properties.wrap(name, (...args: unknown[]): unknown => {
      const isOwn = (args[2] as { [UNGATED]?: boolean } | null | undefined)?.[UNGATED] === true
      const wait = isOwn ? null : gate.waitForStore()
      return wait === null ? original().apply(level, args) : wait.then(() => original().apply(level, args))
    })
  }
}
