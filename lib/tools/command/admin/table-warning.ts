import { bytesOf } from '../../../add-ons/http-api/protocol.ts'
import type { WrittenTables } from '../../../add-ons/table/table-prefixes.ts'
import {
  definitionsKeyOf, hasIndexes, OWN_TABLE_WARNING, prefixOfKey, UNKNOWN_TABLE_WARNING
} from '../../../add-ons/table/table-prefixes.ts'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import { quoted } from '../../../base/quoted.ts'
import { sublevelNames } from '../../../base/sublevel-prefix.ts'
import type { Output } from '../output.ts'
import type { AdminClient } from './client.ts'
import { dataOf } from './data.ts'

/** Rejects if `key` belongs to the rows of a table with indexes, which a raw write would bypass. */
export async function assertNoIndexedRow (client: AdminClient, key: Uint8Array): Promise<void> {
  const prefix = prefixOfKey(key)
  if (prefix === '') return await assertTokenHasNoTable(client)
  const definitions = await dataOf(client).get(Buffer.from(definitionsKeyOf(prefix)))
  if (definitions === null || !hasIndexes(Buffer.from(bytesOf(definitions.value)).toString())) return
  const message = `This would bypass the indexes of the table ${quoted(sublevelNames(prefix).join(' > '))}. ` +
    'Use the command rows, with --insert or --set'
  throw new ReplicatorError(codes.notSupported, message, { outcome: 'aborted' })
}

async function assertTokenHasNoTable (client: AdminClient): Promise<void> {
  if ((await client.call('token', {})).isIndexedTable !== true) return
  const message = "This would bypass the indexes of the table that is this token's sublevel. " +
    'Use the command rows, with a token for the sublevel or database around the table'
  throw new ReplicatorError(codes.notSupported, message, { outcome: 'aborted' })
}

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
