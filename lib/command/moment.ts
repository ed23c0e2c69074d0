import type { Folder, Key } from '../archive/index.ts'
import { folderOf } from '../archive/folder.ts'
import { Fault, Reader } from '../archive/reader.ts'
import { readKey } from '../archive/seal.ts'
import { findCheckpoint } from '../archive/source.ts'

/**
 * How a person says a moment of an archive: the name of a checkpoint, a time, or a position. A checkpoint may be called
 * like one of the others, and is meant then. `onDoubt` gets the error if a damaged file may name one.
 */
export async function momentOf (
  text: string | undefined,
  folder: Folder | string,
  key: Key | undefined,
  onDoubt: (error: Error) => void
): Promise<Date | number | string | undefined> {
  const moment = read(text)
  if (text === undefined || typeof moment === 'string') return moment
  const reader = new Reader(folderOf(folder), readKey(key))
  try {
    const found = await findCheckpoint(reader, await reader.catalog(), text)
    if (found instanceof Fault) throw found.error
    return found === null ? moment : text
  } catch (error) {
    const { code } = error as { code?: unknown }
    if (code === 'LEVEL_ARCHIVE_DAMAGED') onDoubt(error as Error)
    else if (code !== 'LEVEL_ARCHIVE_GAP') throw error
    return moment
  }
}

function read (text: string | undefined): Date | number | string | undefined {
  if (text === undefined) return undefined
  if (/^\d{1,15}$/.test(text)) return Number(text)
  const [day] = /^\d{4}-\d\d-\d\d/.exec(text) ?? []
  return day !== undefined && isDay(day) && !Number.isNaN(Date.parse(text)) ? new Date(text) : text
}

/** To `Date`, February 30 is in March: whoever means the end of a month would get what was written later. */
function isDay (text: string): boolean {
  const time = Date.parse(text)
  return !Number.isNaN(time) && new Date(time).toISOString().startsWith(text)
}
