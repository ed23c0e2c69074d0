import type { WrittenTables } from '../../../add-ons/table/table-prefixes.ts'
import { OWN_TABLE_WARNING, UNKNOWN_TABLE_WARNING } from '../../../add-ons/table/table-prefixes.ts'
import type { Output } from '../output.ts'
import type { AdminClient } from './client.ts'

/**
 * Warns of tables whose indexes a command has bypassed, and returns a summary, or '' if there are none. It looks the
 * tables up itself, since older nodes do not report them. Only the node knows whether the token's own sublevel is a
 * table, so that comes from its `reported` warnings.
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
