import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { buildSync } from 'esbuild'

const root = fileURLToPath(new URL('../../../', import.meta.url))
let compiled: { readonly script: string, readonly entry: string } | null = null

/** The program of a node, and the package, as plain JavaScript: processes start many times, and this way in a sixth of the time. */
export function compile (): { readonly script: string, readonly entry: string } {
  if (compiled !== null) return compiled
  const folder = bundle({ node: 'test/support/cluster/node-process.ts', index: 'index.ts' })
  compiled = { script: join(folder, 'node.js'), entry: pathToFileURL(join(folder, 'index.js')).href }
  return compiled
}

let command: string | null = null

/** The same for the executable `quorum-level`. */
export function compileCommand (): string {
  return (command ??= join(bundle({ command: 'bin/quorum-level.ts' }), 'command.js'))
}

/**
 * Compiles programs of this repository, by their names. Gives their folder, which is there as long as this process.
 * There are no source maps: loading them would double the time of each start.
 */
export function bundle (entryPoints: Record<string, string>): string {
  const temporary = join(root, '.tmp')
  mkdirSync(temporary, { recursive: true })
  const folder = mkdtempSync(join(temporary, 'nodes-'))
  process.once('exit', () => { rmSync(folder, { recursive: true, force: true }) })
  buildSync({
    absWorkingDir: root,
    entryPoints,
    outdir: folder,
    bundle: true,
    splitting: true,
    packages: 'external',
    platform: 'node',
    format: 'esm'
  })
  return folder
}
