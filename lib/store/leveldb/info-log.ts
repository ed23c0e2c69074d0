import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { unless } from '../system-files.ts'
import { readAt } from './format.ts'

/** The lines about an opening come first, and there is one for each deleted file. */
const READ_BYTES = 64 * 1024

/** What LevelDB did when it opened the database, without reporting it to its caller. */
export interface Opening {
  /** It deleted a table that it had not written since. That is normal after a crash, but not in a new database. */
  readonly deletedOlderTables: boolean
  /** How many bytes of its write-ahead log it skipped as damaged. */
  readonly droppedBytes: number
}

/** Reads LevelDB's text file `LOG`, which each opening begins anew. */
export async function readOpening (location: string): Promise<Opening> {
  const text = await readBeginning(join(location, 'LOG'))
  const numbers = (pattern: RegExp): number[] => [...text.matchAll(pattern)].map(([, number]) => Number(number))
  // A table that a compaction abandons is deleted without having been logged.
  const compaction = text.indexOf(' Compacting ')
  const deletion = / Delete type=2 #(\d+)\n/g
  const written = new Set(numbers(/ table #(\d+)/g))
  return {
    deletedOlderTables: [...text.matchAll(deletion)]
      .some(({ 1: number, index }) => (compaction === -1 || index < compaction) && !written.has(Number(number))),
    droppedBytes: numbers(/\.log: dropping (\d+) bytes/g).reduce((sum, bytes) => sum + bytes, 0)
  }
}

async function readBeginning (path: string): Promise<string> {
  const file = await unless(['ENOENT'], open(path))
  if (file === undefined) return ''
  try {
    return new TextDecoder().decode(await readAt(file, new Uint8Array(READ_BYTES), 0))
  } finally {
    await file.close()
  }
}
