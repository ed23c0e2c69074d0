import type { Catalog, History, State } from './catalog.ts'
import { isIn } from './catalog.ts'
import { ContentWriter } from './content.ts'
import type { Folder } from './folder.ts'
import { assertOptions } from '../base/read-flags.ts'
import { folderOf } from './folder.ts'
import { randomId } from './keeper.ts'
import type { ArchiveFile } from './names.ts'
import { nameFile } from './names.ts'
import { Reader } from './reader.ts'
import type { Key } from './seal.ts'
import { readKey, seal, unlessDamaged } from './seal.ts'

export interface PruneOptions {
  /**
   * Keeps all moments of the last so many milliseconds, counted back from the newest write in the archive: at least a
   * day.
   */
  keepMs: number
  /** Keeps so many of the last copies of all data, with the writes since. Default: 1. */
  keepStates?: number | undefined
  /** The key that encrypted the files. */
  key?: Key | undefined
}

/** A restore may be under way. */
const GRACE_MS = 86_400_000
const GAP_MS_MAX = 86_400_000

/**
 * Deletes files that no kept moment needs, in two steps. First it marks them, and no new restore uses them. When it is
 * called a day later, it deletes them. Resolves with the numbers of files marked and deleted.
 */
export async function prune (
  folder: Folder | string,
  options: PruneOptions
): Promise<{ marked: number, deleted: number }> {
  assertOptions(options, new Set(['keepMs', 'keepStates', 'key']))
  const { keepMs, keepStates = 1, key } = options
  if (typeof keepMs !== 'number' || !(keepMs >= 0)) {
    throw new RangeError("The option 'keepMs' must be a number of milliseconds, at least 0")
  }
  if (!Number.isSafeInteger(keepStates) || keepStates < 1) {
    throw new RangeError("The option 'keepStates' must be a whole number, at least 1")
  }
  const place = folderOf(folder)
  const secret = readKey(key)
  const reader = new Reader(place, secret)
  const { catalog, gone } = await reader.catalogs()
  // The archive's own time: the clock of this machine may be wrong, and an archive that stands still loses nothing.
  const written = catalog.files.filter(({ kind }) => kind !== 'gone').sort((a, b) => b.time - a.time)
  const [newest] = written
  const now = newest?.time ?? 0
  // With another key, nobody could read what it marks.
  if (newest !== undefined) await reader.read(newest).catch(unlessDamaged)
  let deleted = 0
  for (const { file, names } of gone) {
    if (file.time > now - GRACE_MS) continue
    for (const name of [...names, file.name]) await place.delete(name)
    deleted += names.length
  }
  const spanMs = Math.max(keepMs, GRACE_MS)
  const since = agedBy(spanMs, written)
  // The clock of a history that was given up may have been ahead: another one is not over for that.
  const least = Math.min(since, Date.now() - spanMs)
  const kept: Array<{ history: History, first: number }> = []
  for (const { line } of catalog.heads) {
    const history = catalog.historyOf(line)
    const own = agedBy(spanMs, written.filter(({ end }) => isIn(history, end)))
    const first = await firstKept(reader, catalog, history, Math.max(own, least), keepStates)
    kept.push({ history, first })
  }
  // All ended long ago: what they have is all that there is.
  const isAll = kept.every(({ first }) => first === Infinity)
  const needed = new Set<string>()
  // Writes go on while a state is copied: its first parts may end long before it does, and are needed all the same.
  const states = new Map(catalog.files.filter(({ isLast }) => isLast).map(({ id, end }) => [id, end]))
  for (const { history, first } of kept) {
    for (const { name, id, end: own } of catalog.files) {
      const end = states.get(id) ?? own
      if ((isAll || end.number >= first) && isIn(history, end)) needed.add(name)
    }
  }
  const readable = new Set(gone.map(({ file }) => file.name))
  const isOver = ({ name, time }: ArchiveFile): boolean => time <= since && !needed.has(name) && !readable.has(name)
  const files = catalog.files.filter(isOver).map(({ name }) => name)
  if (files.length > 0) {
    const { name } = nameFile({ kind: 'gone', time: now, id: randomId() })
    await place.create(name, await seal(name, new ContentWriter().finish({ files }), secret))
  }
  return { marked: files.length, deleted }
}

/**
 * The time of the first of these files, from the newest on, that is so much older. Between two of them, a day passes at
 * most: the clocks may have been ahead for a moment, and what was written before is not old for that.
 */
function agedBy (ms: number, files: readonly ArchiveFile[]): number {
  let age = 0
  let before = files[0]?.time ?? 0
  for (const { time } of files) {
    age += Math.min(before - time, GAP_MS_MAX)
    if (age >= ms) return time
    before = time
  }
  return -Infinity
}

/**
 * The first position of a history that is needed: that of the last state that is old enough, and whole. Infinity: none
 * is needed.
 */
async function firstKept (
  reader: Reader,
  catalog: Catalog,
  history: History,
  since: number,
  keepStates: number
): Promise<number> {
  const stretches = catalog.stretches(history)
  // Behind the last stretch, a file may be missing: the history goes on all the same.
  const isOver = catalog.files.every(({ kind, time, end }) => !isIn(history, end) || kind === 'mark' || time <= since)
  if (stretches.length === 0 || isOver) return Infinity
  const older = stretches.filter(({ state }, i) => state.time <= since && i <= stretches.length - keepStates)
  for (const { state } of older.reverse()) if (await isWhole(reader, state)) return state.end.number
  return 0
}

async function isWhole (reader: Reader, { parts }: State): Promise<boolean> {
  try {
    for await (const part of reader.readAll(parts)) void part
    return true
  } catch (error) {
    unlessDamaged(error as Error)
    return false
  }
}
