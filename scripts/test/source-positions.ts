/** Maps the stack traces of a job to the source. `--enable-source-maps` would slow down the jobs that pass, too. */
import { existsSync, readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { dirname, resolve } from 'node:path'

const POSITION = /(?:file:\/\/)?([^\s()]*\.tmp[\\/]job-\w+[\\/][\w-]+\.js):(\d+):(\d+)/g

/** Call it while the compiled files are there. */
export function withSourcePositions (text: string): string {
  const maps = new Map<string, SourceMap>()
  return text.replace(POSITION, (position, file: string, line: string, column: string) => {
    if (!maps.has(file) && !existsSync(`${file}.map`)) return position
    const map = maps.get(file) ?? new SourceMap(JSON.parse(readFileSync(`${file}.map`, 'utf8')))
    maps.set(file, map)
    const entry = map.findEntry(Number(line) - 1, Number(column) - 1)
    if (!('originalSource' in entry)) return position
    return `${resolve(dirname(file), entry.originalSource)}:${entry.originalLine + 1}:${entry.originalColumn + 1}`
  })
}
