/** The records of `quorum-level run`, through a node's admin routes. */
import { bytesOf } from '../../../add-ons/http-api/protocol.ts'
import type { Stop } from '../../../add-ons/monitor/program-records.ts'
import { parseStop, programKeys } from '../../../add-ons/monitor/program-records.ts'
import { codes } from '../../../base/errors.ts'
import type { AdminClient } from '../admin/client.ts'
import { base64 } from '../admin/client.ts'
import { dataOf } from '../admin/data.ts'
import type { AdminError } from '../command.ts'

/** The advice of each command that would let the program serve the data of a failed script. */
export const AFTER_FAILED_SCRIPT = 'The data may be half changed. If the script is safe to repeat, run the same ' +
  "command with 'exec' again. Otherwise repair the data, and add --force"

export async function readRecord (client: AdminClient, key: string): Promise<Buffer | null> {
  const entry = await dataOf(client).get(Buffer.from(key))
  return entry === null ? null : bytesOf(entry.value)
}

/** Null unless `program stop` is in force. The program or a script may still hold the lock. */
export async function readStop (client: AdminClient): Promise<Stop | null> {
  const record = await readRecord(client, programKeys.stop)
  return record === null ? null : parseStop(record.toString())
}

/** Writes the record, or with null deletes it. Resolves with false, and changes nothing, unless it still is `seen`. */
export async function swapRecord (
  client: AdminClient, key: string, seen: Buffer | null, record: object | null, ttlMs?: number
): Promise<boolean> {
  const target = { key, ifValue: seen && base64(seen) }
  try {
    if (record === null) await client.call('del', target)
    else await client.call('put', { entries: [{ ...target, value: JSON.stringify(record), ttlMs }] })
    return true
  } catch (error) {
    if ((error as AdminError).code === codes.condition) return false
    throw error
  }
}
