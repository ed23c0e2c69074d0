import type { Group, EntryId } from '../core/model/entry.ts'
import { lastPosition } from '../core/model/entry.ts'
import type { Environment } from '../base/env.ts'
import { decodeGroup } from '../wire/group.ts'
import { FileLog } from './file-log.ts'
import { FileMedium } from './file-medium.ts'
import type { Files } from './files.ts'
import { baseKey, encodeBase, encodeLogFile, logFileKey, logKey } from './layout.ts'
import type { LogMedium } from './log-medium.ts'
import { StoreMedium, storedRecords } from './store-medium.ts'
import type { Store } from './store.ts'

type RandomSource = Pick<Environment, 'randomBytes'>

/** The batch size for moving the log between store and files. */
const MOVED_BYTES = 1024 * 1024
const SEGMENT_BYTES = { min: 32 * 1024, max: 4 * 1024 * 1024 }

/** Sizes the segments so that a full log has several. */
export function fileLog (files: Files, logBytesMax: number, env: RandomSource): FileLog {
  const segmentBytes = Math.max(SEGMENT_BYTES.min, Math.min(SEGMENT_BYTES.max, Math.floor(logBytesMax / 16)))
  return new FileLog(files, { segmentBytes, randomBytes: length => env.randomBytes(length) })
}

export interface LogLocation {
  /** Null if the node has no directory. */
  readonly log: FileLog | null
  /** Whether the log is currently in files. */
  readonly isThere: boolean
  /** Whether the log should be in files. */
  readonly isWanted: boolean
  /** The last truncated entry. */
  readonly base: EntryId
}

/**
 * Opens a recovered log, moving it between store and files if needed. An interrupted move leaves the original valid.
 */
export async function openLog (
  store: Store,
  { log, isThere, isWanted, base }: LogLocation,
  env: RandomSource
): Promise<LogMedium> {
  const stored = new StoreMedium(store)
  if (log === null) return stored
  if (!isWanted) {
    if (isThere) await moveIntoStore(store, stored, log)
    // Also deletes files left by an earlier run.
    await log.destroy()
    return stored
  }
  if (!isThere) await moveIntoFiles(store, log, base, env.randomBytes(8).toHex())
  await log.start()
  // Deletes the records that this or an earlier start moved into files.
  await stored.clear()
  return new FileMedium(store, log, env)
}

async function moveIntoFiles (store: Store, log: FileLog, base: EntryId, id: string): Promise<void> {
  // The files of an interrupted move may be filling the disk.
  await log.destroy()
  await log.begin(id, base)
  let groups: Group[] = []
  let bytes = 0
  for await (const records of storedRecords(store, base)) {
    for (const [, record] of records) {
      groups.push(decodeGroup(record))
      bytes += record.length
      if (bytes < MOVED_BYTES) continue
      await log.append(groups)
      groups = []
      bytes = 0
    }
  }
  await log.append(groups)
  await store.batch(
    [
      { type: 'put', key: logFileKey, value: encodeLogFile(id) },
      { type: 'del', key: baseKey }
    ],
    { sync: true }
  )
}

async function moveIntoStore (store: Store, stored: StoreMedium, log: FileLog): Promise<void> {
  await stored.clear()
  for (let next = log.base.position + 1; next <= log.end.position;) {
    const groups = await log.read(next, MOVED_BYTES)
    await store.batch(
      groups.map(group => ({ type: 'put', key: logKey(group.first), value: group.record as Uint8Array })),
      { sync: true }
    )
    next = lastPosition(groups[groups.length - 1] as Group) + 1
  }
  await store.batch(
    [
      { type: 'del', key: logFileKey },
      { type: 'put', key: baseKey, value: encodeBase(log.base) }
    ],
    { sync: true }
  )
}
