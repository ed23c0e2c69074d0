/** Compiles a test file with a planted bug, and runs it as `npm test -- --ci` does, up to its first failure. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { build } from 'esbuild'
import type { Plugin } from 'esbuild'
import { asIfInPlace, compilerOptions, withOwnPaths } from '../../../scripts/test/compile-job.ts'
import { environmentOf, hasGroups, jobFlags, killGroup, running } from '../../../scripts/test/run-job.ts'
import { temporaryFolder } from '../../support/folders.ts'
import type { Catch } from './catches.ts'
import { testOf } from './catches.ts'
import type { Verdict, Wanted } from './first-failure.ts'
import type { Edit, Mutant } from './index.ts'

const TIMEOUT_MS = 900_000

export type Run = (where: Catch) => Promise<Verdict>

const folder = temporaryFolder('mutants-')
let builds = 0
const unchanged = new Map<string, Promise<string>>()

/** Plants the bug for the duration of `use`. Rejects if it does not compile. */
export async function withMutant<T> (mutant: Mutant, use: (run: Run) => Promise<T>): Promise<T> {
  const module = await compile(testOf(mutant), [planting([mutant, ...mutant.with ?? []])])
  try {
    return await use(where => runModule(mutant, module, { ...where, text: mutant.failure }))
  } finally {
    rmSync(module)
  }
}

/** Runs the bug's test on the true code. */
export async function runWithoutBug (mutant: Mutant, where: Catch): Promise<Verdict> {
  return await runModule(mutant, await compileOnce(testOf(mutant)), where)
}

function planting (edits: readonly Edit[]): Plugin {
  const edited = new Map<string, string>()
  for (const { file, find, replace } of edits) {
    const path = resolve(file)
    const original = edited.get(path) ?? readFileSync(path, 'utf8')
    if (original.split(find).length !== 2) throw new Error(`The text to find is not exactly once in ${file}`)
    edited.set(path, original.replace(find, () => replace))
  }
  return {
    name: 'plant',
    setup (bundle) {
      for (const [path, source] of edited) {
        const filter = new RegExp(`^${path.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&')}$`)
        bundle.onLoad({ filter }, () => ({ contents: withOwnPaths(source, path), loader: 'ts' }))
      }
    }
  }
}

async function compile (file: string, plugins: readonly Plugin[]): Promise<string> {
  const outfile = join(folder, `${builds++}.js`)
  await build({ ...compilerOptions, entryPoints: [file], outfile, plugins: [...plugins, asIfInPlace] })
  return outfile
}

function compileOnce (file: string): Promise<string> {
  const module = unchanged.get(file) ?? compile(file, [])
  unchanged.set(file, module)
  return module
}

async function runModule (mutant: Mutant, module: string, { seeds, ...wanted }: Catch & Wanted): Promise<Verdict> {
  const args = [...jobFlags, await compileOnce('test/sim/mutants/first-failure.ts'), `${testOf(mutant)}=${module}`]
  const title = mutant.test === undefined ? mutant.name : wanted.title
  // A run ends in the middle of a test, which then removes neither its directories nor its processes.
  const temporary = mkdtempSync(join(tmpdir(), 'mutant-'))
  const env = { ...environmentOf('ci'), SEEDS: seeds, TMPDIR: temporary, WANTED_FAILURE: JSON.stringify({ ...wanted, title }) }
  const child = spawn(process.execPath, args, {
    env, stdio: ['ignore', 'ignore', 'pipe', 'pipe'], detached: hasGroups, timeout: TIMEOUT_MS, killSignal: 'SIGKILL'
  })
  running.add(child.pid)
  try {
    const output = Promise.all([text(child.stderr as Readable), text(child.stdio[3] as Readable)])
    await once(child, 'exit')
    killGroup(child.pid)
    const [stderr, verdict] = await output
    return verdict === '' ? { error: `a crash or a hang is no catch: ${stderr}` } : JSON.parse(verdict) as Verdict
  } finally {
    running.delete(child.pid)
    rmSync(temporary, { recursive: true, force: true, maxRetries: 3 })
  }
}
