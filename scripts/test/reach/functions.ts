/** The functions of `lib`, from its syntax: V8 does not list those in a file or function that never ran. */
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import ts from 'typescript'
import { listSources } from '../../../test/support/list-sources.ts'
import type { Position } from './recorder.ts'

export interface Library {
  /** Changes with any change of the source. */
  hash: string
  /** The id of each function, which is its place, such as `lib/base/wait.ts:12:1`. */
  functions: string[]
  /** The id of the function whose head, from its first modifier to its body, includes the position. */
  functionAt (position: Position): string | undefined
}

interface Head { id: string, start: number, end: number }

export function readLibrary (root = '.'): Library {
  const paths = listSources(`${root}/lib`, { recursive: true }).filter(path => path.endsWith('.ts')).map(path => `lib/${path.replaceAll('\\', '/')}`)
  const hash = createHash('sha256')
  const files = new Map(paths.sort().map((path) => {
    const source = ts.createSourceFile(path, readFileSync(`${root}/${path}`, 'utf8'), ts.ScriptTarget.Latest)
    hash.update(`${path}\0${source.text}\0`)
    return [path, { source, heads: headsOf(source) }]
  }))
  return {
    hash: hash.digest('hex').slice(0, 12),
    functions: [...files.values()].flatMap(({ heads }) => heads.map(({ id }) => id)),
    functionAt ([path, line, column]) {
      const file = files.get(path)
      const offset = (file?.source.getLineStarts()[line] ?? NaN) + column
      // The last is the innermost, such as the default value of a parameter.
      return file?.heads.filter(({ start, end }) => start <= offset && offset < end).at(-1)?.id
    }
  }
}

function headsOf (source: ts.SourceFile): Head[] {
  const heads: Head[] = []
  const visit = (node: ts.Node): void => {
    if (ts.isFunctionLike(node) && 'body' in node && node.body !== undefined) {
      const start = node.getStart(source)
      const { line, character } = source.getLineAndCharacterOfPosition(start)
      heads.push({ id: `${source.fileName}:${line + 1}:${character + 1}`, start, end: node.body.getStart(source) })
    }
    ts.forEachChild(node, visit)
  }
  visit(source)
  return heads
}
