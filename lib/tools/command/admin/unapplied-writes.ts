/** A node acknowledges a write once it is in the log, and applies it to the database later. */
import { join } from 'node:path'
import { realEnvironment } from '../../../base/env.ts'
import * as layout from '../../../store/layout.ts'
import { fileLog } from '../../../store/open-log.ts'
import { nodeFiles } from '../../../store/system-files.ts'
import { WireError } from '../../../wire/bytes.ts'
import { decodeGroup } from '../../../wire/group.ts'
import type { Database } from './shadow.ts'

/**
 * Whether the log of the node at `prefix` has a write after this position, or cannot be read to its end. Only the
 * cluster knows whether such a write was committed. Changes nothing.
 */
export async function mayHaveWritesAfter (
  position: number, db: Database, prefix: Buffer, directory: string
): Promise<boolean> {
  try {
    for await (const record of recordsOf(db, prefix, directory)) {
      const { first, entries } = decodeGroup(record)
      if (entries.some(({ kind }, i) => kind === 'write' && first + i > position)) return true
    }
    return false
  } catch (error) {
    // A running node recycles the files of its log.
    if (error instanceof WireError || (error as NodeJS.ErrnoException).code === 'ENOENT') return true
    throw error
  }
}

async function * recordsOf (db: Database, prefix: Buffer, directory: string): AsyncGenerator<Uint8Array> {
  const keyOf = (key: Uint8Array): Buffer => Buffer.concat([prefix, key])
  const id = await db.get(keyOf(layout.logFileKey))
  if (id === undefined) return yield * db.values({ gte: keyOf(layout.logStart), lt: keyOf(layout.logEnd) })
  const name = prefix.length === 0 ? 'quorum-level' : `quorum-level-${prefix.toHex()}`
  // The limit of the size concerns only writers.
  const log = fileLog(await nodeFiles(join(directory, name)), Infinity, realEnvironment)
  for await (const records of log.recover(layout.decodeLogFile(id))) {
    for (const [, record] of records) yield record
  }
}
