/**
 * The bytes that a node applies between two flushes of LevelDB. Each flush makes a table, which reads soon have
 * compacted with all of the next level that it overlaps. So rare flushes keep a write's cost level as the data grow.
 * But unflushed writes stay in memory, even while a database is idle, so the databases of a thread share an allowance.
 */
import { fixedLimits } from '../../config/limits.ts'
import { heapLimit } from '../transactions/heap-budget.ts'

/** A small heap stands for a small machine, which has little room for memtables. */
const HEAP_SHARE = 1 / 16
/** The allowance is enough for this many databases to have the largest share. */
const WHOLE_SHARES = 2

/** The share of each open root database that has taken one. */
const shares = new Map<object, number>()

/**
 * Gives a database that is opening its share: the allowance, divided by the number of databases that then have one.
 * LevelDB sizes its memtable only at an opening, so earlier shares stay. The nth oldest is at most an nth of the
 * allowance, or the minimum. So all shares together exceed their minimums by less than 40 MiB.
 */
export function takeFlushShare (root: object): number {
  const share = shareAmong(shares.size + 1)
  shares.set(root, share)
  return share
}

export function releaseFlushShare (root: object): void {
  shares.delete(root)
}

/** A database without a share has a memtable of the size that its program has chosen, which bounds its memory. */
export function flushBytesOf (root: object): number {
  return shares.get(root) ?? shareAmong(1)
}

function shareAmong (databases: number): number {
  const bytesMax = fixedLimits.flushBytes.value
  const allowance = Math.min(WHOLE_SHARES * bytesMax, HEAP_SHARE * heapLimit())
  return Math.max(fixedLimits.unsyncedBytes.value, Math.min(bytesMax, Math.floor(allowance / databases)))
}
