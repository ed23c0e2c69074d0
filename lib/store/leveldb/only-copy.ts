import { existsSync, readdirSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { parseName } from '../segment.ts'
import { Watermark } from './watermark.ts'

/**
 * Whether the database has data, and no sign that a cluster has them too. `directory` is the node's subdirectory of the
 * database. This reads only files beside LevelDB's, so it works for a database that cannot be opened.
 */
export function isOnlyCopy (directory: string): boolean {
  const location = dirname(directory)
  const marked = new Watermark(directory).peekOnlyCopy()
  if (marked === false || existsSync(join(location, 'autopilot', 'state.json'))) return false
  if (marked === null && namesIn(directory).some(name => parseName(name) !== null)) return false
  return namesIn(location).some(name =>
    /^\d+\.(ldb|sst|log)$/.test(name) && (statSync(join(location, name), { throwIfNoEntry: false })?.size ?? 0) > 0)
}

function namesIn (directory: string): string[] {
  return existsSync(directory) ? readdirSync(directory) : []
}
