import type { WriteGate } from './gate.ts'
import { OwnProperties } from './own-properties.ts'
import type { PrivateLevel } from './private-api.ts'

type Closer = Pick<WriteGate, 'onCloseCalled' | 'onCloseSettled' | 'drained'>

/** A database can have several gates, one per wrapped sublevel. */
const watched = new WeakMap<PrivateLevel, { readonly gates: Set<Closer>, readonly properties: OwnProperties }>()

/**
 * abstract-level refuses all calls from the moment of `close()`, and tasks need the database to finish. So `close()` of
 * `level`, and of each database that contains it, asks `gate` first. Returns a function that undoes this.
 */
export function interceptCloseCalls (level: PrivateLevel, gate: Closer): () => void {
  const undoParent = level.parent == null ? null : interceptCloseCalls(level.parent, gate)
  const { gates, properties } = watched.get(level) ?? watch(level)
  gates.add(gate)
  return () => {
    undoParent?.()
    if (!gates.delete(gate) || gates.size > 0) return
    properties.restore()
    watched.delete(level)
  }
}

function watch (level: PrivateLevel): NonNullable<ReturnType<typeof watched.get>> {
  const [gates, properties] = [new Set<Closer>(), new OwnProperties(level)]
  const [open, close] = [properties.original('open'), properties.original('close')]
  /** Delays `open()` and `close()` by the same number of microtasks, which preserves their order. */
  const after = (waits: Array<Promise<unknown> | null>, call: () => Promise<void>): Promise<void> =>
    waits.some(wait => wait !== null) ? Promise.all(waits).then(call) : call()

  const closeNow = (): Promise<void> => {
    // Return this very promise: with any delay, a queued `open()` would start before the caller resumes.
    const closed = close().call(level)
    const onSettled = (): void => { for (const gate of gates) gate.onCloseSettled() }
    open().call(level, { passive: true }).then(onSettled, onSettled)
    return closed
  }
  properties.wrap('close', () => after([...gates].map(gate => gate.onCloseCalled()), closeNow))
  properties.wrap('open', (options?: { passive?: boolean }) =>
    after(options?.passive === true ? [] : [...gates].map(gate => gate.drained), () => open().call(level, options))
  )
  watched.set(level, { gates, properties })
  return { gates, properties }
}
