import { dirname, join } from 'node:path'
import { entryFor, isWithin } from './file-rules.ts'

/** Callers of the program may choose the names, so the pin is bounded. */
const [IN_FOLDER_MAX, PATHS_MAX] = [20, 200]

/** Returns the entries with one that covers `path`. Each path that was covered stays so. */
export function withPath (entries: readonly string[], path: string): readonly string[] {
  if (entryFor(entries, path) !== undefined) return entries
  let folder = dirname(path)
  const below = (): string[] => entries.filter(entry => isWithin(folder, entry))
  if (entries.length >= PATHS_MAX) while (below().length === 0) folder = dirname(folder)
  else if (entries.filter(entry => dirname(entry) === folder).length < IN_FOLDER_MAX) return [...entries, path]
  return [...entries.filter(entry => !isWithin(folder, entry)), join(folder, '*')]
}
