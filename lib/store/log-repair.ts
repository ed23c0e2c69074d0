/** Finds and repairs what two nodes on one store have done to its log. See `spec/pages.md`. */
import { codes, ReplicatorError } from '../base/errors.ts'
import { noLineage } from '../core/model/lineage.ts'
import { decodeGroup } from '../wire/group.ts'
import type { Operation } from '../wire/operations.ts'
import {
  appliedKey, baseKey, encodeApplied, encodeBase, encodeLineage, lineageKey, logEnd, logKey, logStart, numberOf
} from './layout.ts'
import { readStoredState } from './recovery.ts'
import { damageRemedy } from './store-error.ts'
import type { Store } from './store.ts'

export const logRepair = { check: assertOneWriter, restart: restartLog }

/**
 * Each start begins a line of the log at its end. A node of an earlier start writes its next group there, which may
 * leave a log whose records are all valid.
 */
async function assertOneWriter (store: Store): Promise<void> {
  const { lineage, base, logFile, copy } = await readStoredState(store)
  const lines = logFile === '' && copy === null ? lineage.lines.filter(([first]) => first > base.position) : []
  for (const [first, name] of lines) {
    const record = await store.get(logKey(first))
    const [entry] = record === undefined ? [] : decodeGroup(record).entries
    if (entry?.kind === 'line' && entry.name === name) continue
    const message = `The log is damaged at position ${first}: two nodes have written it. Nothing was changed.`
    throw new ReplicatorError(codes.logCorrupt, `${message} ${damageRemedy}`)
  }
}

/**
 * Replaces a damaged log in the store by an empty one, in one batch. Only a node that is its cluster's only member may:
 * it has applied each write before it acknowledged it, so its data lack none. No reader of the old log can resume, so
 * an exchange compares the data with its records. Resolves with false, and changes nothing, for any other node.
 */
async function restartLog (store: Store): Promise<boolean> {
  const { identity, view, accepted, applied, base, copy, logFile, keys } = await readStoredState(store)
  const isAlone = view !== null && [view, accepted ?? view].every(({ members }) => members.join() === identity?.id)
  if (!isAlone || copy !== null || logFile !== '' || applied.durable < applied.position) return false

  const operations: Operation[] = []
  // No position is used twice, whichever page has given it out.
  let position = Math.max(applied.position, base.position)
  for (const keyed of keys.keys()) position = Math.max(position, keyed)
  for await (const chunk of store.keys({ gte: logStart, lt: logEnd })) {
    for (const key of chunk) {
      operations.push({ type: 'del', key })
      position = Math.max(position, numberOf(key))
    }
  }
  const { epoch } = view
  await store.batch([
    ...operations,
    { type: 'put', key: baseKey, value: encodeBase({ position, epoch }) },
    { type: 'put', key: appliedKey, value: encodeApplied({ ...applied, position, epoch, durable: position }) },
    { type: 'put', key: lineageKey, value: encodeLineage(noLineage) }
  ], { sync: true })
  return true
}
