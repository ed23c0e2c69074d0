/** Finds the errors of merged calls that no lone call repeats. Importing this watches all merges of the process. */
import { codes } from '../../lib/base/errors.ts'
import type { MergeWatcher } from '../../lib/base/merge-watcher.ts'
import { MERGE_WATCHER } from '../../lib/base/merge-watcher.ts'

/** A correct merge can have these errors by itself. */
const legitimate = new Set<unknown>([
  // The merge is larger than each call.
  codes.tooLarge, codes.queueFull,
  // The lone calls come later, when the data have changed, or an outage has ended.
  codes.conflict, codes.condition, codes.timeout, codes.inDoubt, codes.unreachable, codes.connectionLost, codes.snapshotLost,
  codes.withdrawn, codes.incomplete, codes.damaged, codes.storeFailed, codes.corruption, codes.diverged, codes.removed,
  'LEVEL_IO_ERROR',
  // A prefetch can outlast the node's attempt, and so its snapshot.
  'LEVEL_SNAPSHOT_NOT_OPEN',
  // Nobody waits for the lone calls.
  codes.closed, codes.transactionEnded, 'LEVEL_DATABASE_NOT_OPEN', 'LEVEL_ABORTED'
])

interface Dropped {
  readonly error: unknown
}

class Watcher implements MergeWatcher {
  readonly hidden = new Set<Dropped>()
  readonly #byCall = new WeakMap<object, Dropped[]>()

  onDropped (error: unknown, calls: readonly object[]): void {
    if (calls.length === 0 || legitimate.has(kindOf(error))) return
    const dropped = { error }
    this.hidden.add(dropped)
    for (const call of calls) this.#byCall.set(call, [...this.#hiddenOf(call), dropped])
  }

  onFailed (error: unknown, call: object): void {
    for (const dropped of this.#hiddenOf(call)) if (kindOf(dropped.error) === kindOf(error)) this.hidden.delete(dropped)
  }

  #hiddenOf (call: object): Dropped[] {
    return this.#byCall.get(call)?.filter(dropped => this.hidden.has(dropped)) ?? []
  }
}

function kindOf (error: unknown): unknown {
  const { code, name } = Object(error) as { code?: unknown, name?: unknown }
  return code ?? name
}

// The runner and a compiled test may each have a copy of this module.
const watcher = (globalThis as { [MERGE_WATCHER]?: Watcher })[MERGE_WATCHER] ??= new Watcher()

/** Returns the hidden errors, and forgets them. The runner fails a test that leaves any. */
export function takeHiddenErrors (): unknown[] {
  const errors = [...watcher.hidden].map(({ error }) => error)
  watcher.hidden.clear()
  return errors
}
