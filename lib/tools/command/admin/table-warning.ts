import type { WrittenTables } from '../../../add-ons/table/table-prefixes.ts'
import { OWN_TABLE_WARNING, UNKNOWN_TABLE_WARNING } from '../../../add-ons/table/table-prefixes.ts'
import type { Output } from '../output.ts'
import type { AdminClient } from './client.ts'

/**
 * Names the tables whose indexes a command has not updated, and their repair, on standard error. It looks them up
 * itself, as older nodes do not tell. But only the node knows whether the token's own sublevel is a table, so that is
 * taken from `told`, the warnings of its replies. Resolves with a summary to append to a report; empty if it has found
 * no table.
 */
export async function warnOfTables (
  client: AdminClient, tables: WrittenTables, output: Output, reported: Iterable<string | undefined> = []
): Promise<string> {
  let count = 0
  const warning = await tables.warning(async keys => {
    const found: boolean[] = []
    await client.call('get', { keys }, ({ value }) => { found.push(value !== null) })
    count = found.filter(Boolean).length
    return found
  })
  const own =
    [OWN_TABLE_WARNING, UNKNOWN_TABLE_WARNING].find(line => [...reported].some(text => text?.startsWith(line)))
  if (own !== undefined && own !== warning) output.note(own)
  if (warning === undefined) return ''
  output.note(warning)
  if (count === 0) return '\nIf these keys are rows of a table, its indexes were not updated: call its check()'
  return `\nThe indexes of ${count === 1 ? 'a table' : `${count} tables`} were not updated: call check() to repair them`
}
