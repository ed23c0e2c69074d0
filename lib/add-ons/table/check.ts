/** Compares the rows of a table with its indexes, in both directions. */
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { backfill, lastKeyOf, LISTED_MAX } from './backfill.ts'
import { liveEntries } from './entries.ts'
import type { Index } from './keys.ts'
import { entryPrefix, rangeOf } from './keys.ts'
import { TableSteps } from './steps.ts'
import type { TableStorage } from './storage.ts'
import { entryAt } from './storage.ts'
import type { CheckReport } from './types.ts'

export async function check (
  storage: TableStorage, repair: boolean, signal: AbortSignal | undefined
): Promise<CheckReport> {
  const report: CheckReport = { rows: 0, missing: 0, stale: 0, duplicates: [], invalid: [] }
  const steps = new TableSteps(storage, signal)
  for (const index of (await storage.readDefinitions())?.indexes ?? []) {
    report.stale += await checkEntries(storage, steps, index, repair)
  }
  const until = await lastKeyOf(storage)
  let after: string | undefined
  do {
    const done = await steps.run(async (tx, limit) => {
      const indexes = await checkedIndexes(storage, tx)
      return await backfill(storage, tx, { indexes, after, until, limit, mode: repair ? 'repair' : 'report' })
    })
    report.rows += done.rows
    report.missing += done.missing
    report.duplicates.push(...done.duplicates.slice(0, LISTED_MAX - report.duplicates.length))
    report.invalid = [...new Set([...report.invalid, ...done.invalid, ...done.tooLong])].slice(0, LISTED_MAX)
    after = done.last
  } while (after !== undefined)
  return report
}

/** An index that is being built lacks entries by right. */
async function checkedIndexes (storage: TableStorage, tx: Transaction): Promise<Index[]> {
  return (await storage.readDefinitions(tx))?.indexes.filter(({ ready }) => ready) ?? []
}

/** Returns the number of stale entries. Like a build, it ends at what was the last key when it began. */
async function checkEntries (storage: TableStorage, steps: TableSteps, index: Index, repair: boolean): Promise<number> {
  const range = rangeOf(entryPrefix(index.id))
  const [lte] = await storage.keys(undefined, 'meta', { ...range, reverse: true, limit: 1 }).all()
  if (lte === undefined) return 0
  let count = 0
  for (let gte: string | undefined = range.gte; gte !== undefined;) {
    const rest: { gte: string, lte: string } = { gte, lte }
    const { next, stale } = await steps.run(async (tx, limit) => {
      // No write maintains the entries of a dropped index.
      const isStored = (await storage.readDefinitions(tx))?.indexes.some(({ id }) => id === index.id) === true
      const entries = isStored ? await storage.scan(tx, 'meta', { ...rest, limit }) : []
      const { live, size } = await liveEntries(storage, tx, [index], entries)
      const stale = entries.filter(([entry]) => !live.has(entry))
      if (repair) await Promise.all(stale.map(([entry]) => storage.del(tx, entryAt(entry))))
      return { next: entries.length < limit ? undefined : `${entries.at(-1)?.[0]}\0`, stale: stale.length, size }
    })
    count += stale
    gte = next
  }
  return count
}
