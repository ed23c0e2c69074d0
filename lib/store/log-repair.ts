/** Detects and repairs a log that two browser pages have written concurrently. See `spec/pages.md`. */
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
 * Checks the `line` entry (a new history id) that each incarnation appends first. A stale incarnation overwrites it
 * with its next group, which checksums cannot detect.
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
 * Atomically replaces a damaged log in the store by an empty one. This is safe only for a cluster's sole member, which
 * applies each write before acknowledging it; other nodes get false, and no change. Readers of the old log cannot
 * resume, so an exchange rescans.
 */
async function restartLog (store: Store): Promise<boolean> {
  const { identity, view, accepted, applied, base, copy, logFile, keys } = await readStoredState(store)
  const isAlone = view !== null && [view, accepted ?? view].every(({ members }) => members.join() === identity?.id)
  if (!isAlone || copy !== null || logFile !== '' || applied.durable < applied.position) return false

  const operations: Operation[] = []
  // Skip past the positions that either page has assigned.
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
