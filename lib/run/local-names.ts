import { relative } from 'node:path'
import type { Declaration } from './declarations.ts'
import { isWithin } from './file-rules.ts'

/**
 * The `--local` paths, as the status lists them. The status needs no token, so a path outside the working directory
 * keeps only its last two components.
 */
export function localNamesOf (declarations: readonly Declaration[], cwd = process.cwd()): string[] {
  return declarations
    .filter(({ kind }) => kind === 'local')
    .map(({ path }) => isWithin(cwd, path) ? `./${relative(cwd, path)}` : path.replace(/^.+(?=(\/[^/]+){2}$)/s, '…'))
}
