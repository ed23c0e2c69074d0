/** Runs in the process of a job, and reports which functions of `lib` each test file has called. */
import { readFileSync, writeFileSync } from 'node:fs'
import { Session } from 'node:inspector/promises'
import { SourceMap } from 'node:module'
import { join, relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The start of a function in its source. Lines and columns count from 0. */
export type Position = [file: string, line: number, column: number]

type Locate = (offset: number) => Position | undefined

const COMPILED = /\/\.tmp\/job-\w+\/[\w-]+\.js$/

export function positionsPath (folder: string, file: string): string {
  return join(folder, encodeURIComponent(file))
}

/** Resolves with a function that writes the positions of the functions called since its last call into `folder`. */
export async function startRecorder (folder: string): Promise<(file: string) => Promise<void>> {
  const root = process.cwd()
  const locators = new Map<string, Locate>()
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  // Without `detailed`, V8 turns its optimising compiler off. Without `callCount`, it reports a function only once.
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })

  const pathOf = (url: string | URL): string => relative(root, fileURLToPath(url)).replaceAll(sep, '/')

  function locatorOf (url: string): Locate {
    const path = fileURLToPath(url)
    const place = placeFinder(readFileSync(path, 'utf8'))
    // Node.js replaces types by spaces, so the offsets are those of the source.
    if (!COMPILED.test(url)) return offset => [pathOf(url), ...place(offset)]
    const map = new SourceMap(JSON.parse(readFileSync(`${path}.map`, 'utf8')))
    const locate: Locate = offset => {
      const entry = map.findEntry(...place(offset))
      if (!('originalSource' in entry)) return undefined
      return [pathOf(new URL(entry.originalSource, url)), entry.originalLine, entry.originalColumn]
    }
    const known = new Map<number, Position | undefined>()
    return offset => known.getOrInsertComputed(offset, locate)
  }

  return async (file) => {
    const { result } = await session.post('Profiler.takePreciseCoverage')
    const positions: Position[] = []
    for (const script of result) {
      if (!script.url.startsWith('file:') || !(COMPILED.test(script.url) || pathOf(script.url).startsWith('lib/'))) continue
      const locate = locators.getOrInsertComputed(script.scriptId, () => locatorOf(script.url))
      for (const { functionName, ranges: [whole] } of script.functions) {
        // V8 also lists the script itself, and the initialisers of each class.
        if (whole === undefined || whole.count === 0 || whole.startOffset === 0 || functionName.startsWith('<')) continue
        const position = locate(whole.startOffset)
        if (position?.[0].startsWith('lib/') === true) positions.push(position)
      }
    }
    writeFileSync(positionsPath(folder, file), JSON.stringify(positions))
  }
}

function placeFinder (code: string): (offset: number) => [line: number, column: number] {
  const lineStarts = [0, ...Array.from(code.matchAll(/\n/g), ({ index }) => index + 1)]
  return (offset) => {
    const line = lineAt(lineStarts, offset)
    return [line, offset - (lineStarts[line] ?? 0)]
  }
}

function lineAt (lineStarts: readonly number[], offset: number): number {
  let [low, high] = [0, lineStarts.length]
  while (high - low > 1) {
    const middle = (low + high) >>> 1
    if ((lineStarts[middle] ?? 0) <= offset) low = middle
    else high = middle
  }
  return low
}
