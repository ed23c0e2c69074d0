import { join } from 'node:path'
import { buildSync } from 'esbuild'
import { root, temporaryFolder } from '../folders.ts'
import { programs } from './programs.ts'

const options = { absWorkingDir: root, bundle: true, packages: 'external', platform: 'node', format: 'esm' } as const

/** The executable `quorum-level`, as plain JavaScript. */
export function compileCommand (): string {
  return join(programs({ command: 'bin/quorum-level.ts' }), 'command.js')
}

/**
 * Compiles modules of this repository, by their names. Gives their folder, which is there as long as this process.
 * There are no source maps: loading them would double the time of each start. See also `programs()`.
 */
export function bundle (entryPoints: Record<string, string>): string {
  const folder = temporaryFolder('nodes-')
  buildSync({ ...options, entryPoints, outdir: folder, splitting: true })
  return folder
}

/** Compiles a program that imports files of this repository by their paths from its root. Gives the file. */
export function compileText (contents: string): string {
  const outfile = join(temporaryFolder('text-'), 'program.js')
  buildSync({ ...options, stdin: { contents, resolveDir: root }, outfile })
  return outfile
}
