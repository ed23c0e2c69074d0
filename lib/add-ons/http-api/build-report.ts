import type { FailureCause } from '../table/build.ts'
import { parseProgress } from '../table/build.ts'
import { describeKey } from '../table/errors.ts'
import { decodeKey } from '../table/keys.ts'
import type { StoredTable } from '../table/stored-table.ts'
import type { IndexReport } from './protocol.ts'

type BuildReport = Pick<IndexReport, 'rows' | 'lastStepAt' | 'failure'>

/** Reports an unfinished index build for the route `tables`. `text` is its stored progress. */
export function buildReport (table: StoredTable, text: string | undefined): BuildReport {
  const { rows, at: lastStepAt, failure } = parseProgress(text)
  if (failure === undefined) return { rows, lastStepAt }
  const { cause, keys } = failure
  const names = keys.map(key => describeKey(table, key)).join(' and ')
  const messages: Record<FailureCause, string> = {
    duplicates: `the rows ${names} have duplicate values`,
    size: `the entries of the row ${names} are too large`,
    default: `the row ${names} is stored without a default that the index depends on`
  }
  const message = Object.hasOwn(messages, cause) ? messages[cause] : `it cannot index the row ${names}`
  return { rows, lastStepAt, failure: { cause, keys: keys.map(key => decodeKey(table.key, key)), message } }
}
