/** Runs in the process of a job, and reports which functions of `lib` each test file has called. */
import { readFileSync, writeFileSync } from 'node:fs'
import type { Profiler } from 'node:inspector'
import { Session } from 'node:inspector/promises'
import { SourceMap } from 'node:module'
import { join, relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The start of a function in its source. Lines and columns count from 0. */
export type Position = [file: string, line: number, column: number]

type Locate = (offset: number) => Position | undefined

const COMPILED = /\/\.tmp\/job-\w+\/[\w-]+\.js$/
const INLINE_MAP = /sourceMappingURL=data:application\/json;base64,(\S+)\s*$/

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

  async function locatorOf ({ scriptId, url }: Profiler.ScriptCoverage): Promise<Locate> {
    if (COMPILED.test(url)) {
      const path = fileURLToPath(url)
      return locator(readFileSync(path, 'utf8'), readFileSync(`${path}.map`, 'utf8'), source => pathOf(new URL(source, url)))
    }
    // Only V8 has the code that tsx has made of a file.
    const { scriptSource } = await session.post('Debugger.getScriptSource', { scriptId })
    const [, map] = INLINE_MAP.exec(scriptSource) ?? []
    if (map === undefined) throw new Error(`${url} has no source map`)
    return locator(scriptSource, Buffer.from(map, 'base64').toString(), () => pathOf(url))
  }

  return async (file) => {
    const { result } = await session.post('Profiler.takePreciseCoverage')
    const positions: Position[] = []
    // The debugger gives the source of a script, and slows down the tests.
    const needsDebugger = result.some(({ url }) => url.endsWith('.ts'))
    if (needsDebugger) await session.post('Debugger.enable')
    for (const script of result) {
      if (!script.url.startsWith('file:') || !(COMPILED.test(script.url) || pathOf(script.url).startsWith('lib/'))) continue
      const locate = locators.get(script.scriptId) ?? await locatorOf(script)
      locators.set(script.scriptId, locate)
      for (const { functionName, ranges: [whole] } of script.functions) {
        // V8 also lists the script itself, and the initialisers of each class.
        if (whole === undefined || whole.count === 0 || whole.startOffset === 0 || functionName.startsWith('<')) continue
        const position = locate(whole.startOffset)
        if (position?.[0].startsWith('lib/') === true) positions.push(position)
      }
    }
    if (needsDebugger) await session.post('Debugger.disable')
    writeFileSync(positionsPath(folder, file), JSON.stringify(positions))
  }
}

function locator (code: string, mapText: string, pathOf: (source: string) => string): Locate {
  const map = new SourceMap(JSON.parse(mapText))
  const lineStarts = [0, ...Array.from(code.matchAll(/\n/g), ({ index }) => index + 1)]
  const known = new Map<number, Position | undefined>()
  return (offset) => {
    if (!known.has(offset)) {
      const line = lineAt(lineStarts, offset)
      const entry = map.findEntry(line, offset - (lineStarts[line] ?? 0))
      known.set(offset, 'originalSource' in entry ? [pathOf(entry.originalSource), entry.originalLine, entry.originalColumn] : undefined)
    }
    return known.get(offset)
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
