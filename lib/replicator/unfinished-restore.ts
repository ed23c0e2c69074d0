import type { Directory } from '../store/files.ts'
import { RESTORING } from '../store/own-keys.ts'
import type { Store } from '../store/store.ts'
import type { Run } from './life/run.ts'

const WARNING = 'This database has only a part of what was being restored: call restore() again, into this ' +
  'replicator, or begin with an empty directory. Either can delete what was written since'

/** Warns if the database holds an unfinished restore. Call it when a node has started. */
export async function warnOfUnfinishedRestore (
  run: Run, store: Store, directory: Directory | null, warn: (message: string) => void
): Promise<void> {
  async function isUnfinished (): Promise<boolean> {
    try {
      if (!run.stopping && await store.get(RESTORING) !== undefined) return true
      return !run.stopping && await directory?.restoreMarker?.review(store) === true
    } catch {
      // A failed read must not fail the opening, which would leave the storage open. It costs only the warning.
      return false
    }
  }

  // The end of the restore may be only on other nodes, or after a crash only in the log.
  const { core } = run.node
  const mayBeBehind = core === null || core.observes || core.applied < core.end ||
    (core.knownView?.members.length ?? 1) > 1
  if (!await isUnfinished()) return
  if (!mayBeBehind) return warn(WARNING)
  void run.changed.until(() => run.status === 'ready' || run.stopping).then(async () => {
    if (!run.stopping) await Promise.allSettled([run.node.requests.sync()])
    if (await isUnfinished()) warn(WARNING)
  })
}
