import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { UsageError } from './options.ts'

const root = fileURLToPath(new URL('../../', import.meta.url))

export const scratch = join(root, '.tmp/bench')

/**
 * Compiles the library, as the package is built, and the programs of the child processes: with a loader for TypeScript in these, it would
 * not be the package's speed that is measured.
 */
export async function build (): Promise<void> {
  await rm(join(scratch, 'build'), { recursive: true, force: true })
  compile('-p', 'test/bench/tsconfig.json')
}

/** The full hash of whatever git takes for a commit. */
export function resolveCommit (revision: string): string {
  const args = ['rev-parse', '--verify', '--quiet', '--end-of-options', `${revision}^{commit}`]
  const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8' })
  if (status !== 0) throw new UsageError(`--against: git knows no commit "${revision}". In a shallow clone, run: git fetch --unshallow`)
  return stdout.trim()
}

/** Compiles the library of a commit, once. It runs with the dependencies of this tree. Resolves with the URL of its index.js. */
export async function buildCommit (hash: string): Promise<string> {
  const folder = join(scratch, 'commits', hash)
  if (!existsSync(folder)) {
    // Renamed when it is complete, so that an interrupted build is repeated.
    const part = `${folder}.part`
    await rm(part, { recursive: true, force: true })
    await mkdir(part, { recursive: true })
    const sources = join(part, 'sources.tar')
    execFileSync('git', ['archive', '-o', sources, hash, 'index.ts', 'lib', 'package.json', 'tsconfig.json', 'tsconfig.build.json'], { cwd: root })
    execFileSync('tar', ['-xf', sources, '-C', part])
    await rm(sources)
    compile('-p', join(part, 'tsconfig.build.json'), '--noCheck', '--declaration', 'false')
    await rename(part, folder)
  }
  return pathToFileURL(join(folder, 'dist/index.js')).href
}

function compile (...args: string[]): void {
  const tsc = join(root, 'node_modules/@typescript/native/bin/tsc')
  const { status } = spawnSync(process.execPath, [tsc, ...args], { cwd: root, stdio: 'inherit' })
  if (status !== 0) throw new Error(`the build has failed: tsc ${args.join(' ')}`)
}
