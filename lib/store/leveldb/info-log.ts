import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { readAt, unless } from '../../files/disk.ts'

/** Only the beginning of this opening's log matters, and the end of the one before. */
const READ_BYTES = 64 * 1024

/** What LevelDB did when it opened the database, without reporting it to its caller. */
export interface Opening {
  /** Whether LevelDB deleted a table from before this opening: normal after a crash, but not in a new database. */
  readonly deletedOlderTables: boolean
  /** Whether LevelDB deleted or overwrote a table that was live when the database was last open. */
  readonly lostTables: boolean
  /** The bytes of the write-ahead log that LevelDB skipped as damaged. */
  readonly droppedBytes: number
}

/**
 * Reads LevelDB's text logs of this opening (`LOG`) and the previous one (`LOG.old`). `manifest` is the current
 * MANIFEST's number: the first file number that the previous MANIFEST had not recorded as used.
 */
export async function readOpening (location: string, manifest: number): Promise<Opening> {
  const log = await readPart(join(location, 'LOG'), 'beginning')
  const oldLog = await readPart(join(location, 'LOG.old'), 'end')
  // Any attempt to open the database, by any process, renames LOG to LOG.old: then the two do not belong together.
  const isSameOpening = (await readPart(join(location, 'LOG'), 'beginning')).startsWith(log)
  // Compactions delete tables too.
  const [text = ''] = log.split(' Compacting ', 1)
  const written = numbersIn(text, / Level-0 table #(\d+): started/g)
  const deleted = numbersIn(text, / Delete type=2 #(\d+)\r?\n/g)
  // LOG is never synced, so it may lack the compaction that replaced a table. The MANIFEST knew that table's number.
  const kept = isSameOpening ? keptTables(oldLog).filter(table => table >= manifest) : []
  return {
    deletedOlderTables: deleted.some(table => !written.includes(table)),
    lostTables: kept.some(table => deleted.includes(table) || written.includes(table)),
    droppedBytes: numbersIn(text, /\.log: dropping (\d+) bytes/g).reduce((sum, bytes) => sum + bytes, 0)
  }
}

/**
 * Tables that belonged to the database at the end of this log: they were written after the last compaction, and before
 * the deletion of a write-ahead log, which LevelDB begins only when the MANIFEST has them.
 */
function keptTables (text: string): number[] {
  const last = text.slice(text.lastIndexOf(' Compacted ') + 1)
  const recorded = last.slice(0, last.lastIndexOf(' Delete type=0 ') + 1)
  return numbersIn(recorded, / Level-0 table #(\d+): [1-9]\d* bytes OK/g)
}

function numbersIn (text: string, pattern: RegExp): number[] {
  return [...text.matchAll(pattern)].map(([, number]) => Number(number))
}

async function readPart (path: string, part: 'beginning' | 'end'): Promise<string> {
  const file = await unless(['ENOENT'], open(path))
  if (file === undefined) return ''
  try {
    const position = part === 'end' ? Math.max(0, (await file.stat()).size - READ_BYTES) : 0
    return new TextDecoder().decode(await readAt(file, new Uint8Array(READ_BYTES), position))
  } finally {
    await file.close()
  }
}
