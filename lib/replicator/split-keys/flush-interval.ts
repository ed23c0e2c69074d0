import { fixedLimits } from '../../config/limits.ts'
import { heapLimit } from '../transactions/heap-budget.ts'

/** A small heap stands for a small machine, which has little room for memtables. */
const HEAP_SHARE = 1 / 16

/**
 * The bytes that a node applies between two flushes of LevelDB. Each flush makes a table, which reads soon have
 * compacted with all of the next level that it overlaps. So rare flushes keep a write's cost level as the data grow.
 */
export function flushBytes (): number {
  const fitting = Math.floor(HEAP_SHARE * heapLimit())
  return Math.max(fixedLimits.unsyncedBytes.value, Math.min(fixedLimits.flushBytes.value, fitting))
}
