/** The route that writes rows of a backup into a table, with their index entries. */
import { isUtf8 } from 'node:buffer'
import { sublevelNames } from '../../base/sublevel-prefix.ts'
import { toJson } from '../archive/dump.ts'
import { guardingBytes } from '../archive/hook-guard.ts'
import { decodeKey } from '../table/keys.ts'
import type { BackupRow, Refusal } from '../table/restore-rows.ts'
import { restoreRows } from '../table/restore-rows.ts'
import { TableSteps } from '../table/steps.ts'
import { storedTable } from '../table/stored-table.ts'
import { definitionsKeyOf } from '../table/table-prefixes.ts'
import { bytes, count, flag, list, object, optional, fieldError } from './fields.ts'
import { assertDefinitionsParsable } from './guarded-snapshot.ts'
import { GuardedStorage } from './guarded-table.ts'
import type { Route } from './job.ts'
import type { RefusedRow } from './protocol.ts'
import { tableFields } from './scope.ts'

const entry = object({ key: bytes, value: bytes, ttlMs: optional(count) })
const readRequest = object({ ...tableFields, entries: list(entry), overwrite: flag, dryRun: flag })

export const restore: Route = ({ replicator }, request, root) => {
  const { entries, overwrite, dryRun, ...fields } = readRequest(request, 'request')
  const prefix = root.prefix(fields.sublevel + fields.table)
  if (new Set(entries.map(({ key }) => key.toString('latin1'))).size < entries.length) {
    throw fieldError('entries', 'of different keys')
  }
  const rows: BackupRow[] = []
  const binary: RefusedRow[] = []
  for (const { key, value, ttlMs } of entries) {
    if (isUtf8(key) && isUtf8(value)) rows.push({ key: key.toString(), text: value.toString(), ttlMs })
    else binary.push({ storedKey: toJson(key), key: null, cause: 'invalid', message: notText(key) })
  }
  return {
    ...!dryRun && { change: { table: sublevelNames(prefix).join(' > '), rows: entries.length, overwrite } },
    async * run (signal, reads) {
      const text = { keyEncoding: 'utf8', valueEncoding: 'utf8' }
      const definitions = await replicator.db.get<string, string>(definitionsKeyOf(prefix), text)
      assertDefinitionsParsable(definitions)
      const table = storedTable(prefix, definitions, undefined)
      const report = ([{ key }, { owner, ...refusal }]: readonly [BackupRow, Refusal]): RefusedRow => {
        const other = owner === undefined ? undefined : decodeKey(table.key, owner)
        return { storedKey: key, key: decodeKey(table.key, key), other, ...refusal }
      }
      // After the first yield, an error has the outcome 'unknown', as some steps may commit.
      yield [{ written: 0, refused: binary }]
      const storage = new GuardedStorage(replicator, table, reads)
      // The steps have no pauses, because the application lacks these rows until they are back.
      const steps = new TableSteps(storage, signal, 0)
      try {
        await storage.open()
        for (let at = 0; at < rows.length;) {
          const { done, written, refusals } = await steps.run((tx, limit) => guardingBytes(storage.level('rows'), () =>
            restoreRows(storage, tx, rows.slice(at, at + limit), { overwrite, dryRun })))
          at += done
          yield [{ written, refused: refusals.map(report) }]
        }
        return {}
      } finally {
        await storage.close()
      }
    }
  }
}

function notText (key: Buffer): string {
  return `The key or the value at ${JSON.stringify(key.toString('utf8', 0, 100))} is not UTF-8`
}
