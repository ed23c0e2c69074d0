import { execFile, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { build } from 'esbuild'
import type { Mutant } from './index.ts'
import { shortRunFlags } from '../../support/node-flags.ts'
import type { Focus } from '../harness/settings.ts'
import { noTrials } from '../harness/trials.ts'

const TIMEOUT_MS = 900_000
const FILTERED_TAPE = resolve('test/sim/mutants/filtered-tape.ts')

export interface Failure {
  /** A seed of the simulator, or the title of a test. */
  readonly place: number | string
  readonly message: string
}

/**
 * Runs the bug's test file, or else up to `seeds` seeds of the simulator, with the bug planted. Resolves to the first
 * failure, or to null. If `hint` is the place of an earlier failure, that is tried first.
 */
export async function runMutant (mutant: Mutant, seeds: number, hint?: Failure['place']): Promise<Failure | null> {
  const { name, test, failure = '', focus = {}, from = 1, ...edit } = mutant
  const edited = new Map<string, string>()
  for (const { file, find, replace } of [edit, ...edit.with ?? []]) {
    const path = resolve(file)
    const original = edited.get(path) ?? readFileSync(path, 'utf8')
    if (original.split(find).length !== 2) throw new Error(`The place for "${name}" is not exactly once in ${file}`)
    edited.set(path, original.replace(find, () => replace))
  }

  // Inside the repository, so that packages are found.
  const outfile = join('.tmp', 'mutants', `${name.replaceAll(/[^a-z]+/gi, '-')}-${process.pid}.mjs`)
  await build({
    entryPoints: [test ?? 'test/sim/main.ts'],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    plugins: [{
      name: 'plant',
      setup (bundle) {
        bundle.onResolve({ filter: /^tape$/ }, ({ importer }) => importer === FILTERED_TAPE ? null : { path: FILTERED_TAPE })
        bundle.onLoad({ filter: /\.ts$/ }, ({ path }) => edited.has(path) ? { contents: edited.get(path) as string, loader: 'ts' } : null)
      }
    }]
  })

  const search = (place?: Failure['place']): Promise<Failure | null> => test === undefined
    ? firstViolationOf(outfile, focus, Number(place ?? from), place === undefined ? seeds : 1)
    : firstFailureOf(outfile, failure, { ONLY_TEST: place?.toString(), SEEDS: seedsFor(test, from, seeds) })
  try {
    return (hint === undefined ? null : await search(hint)) ?? await search()
  } finally {
    await rm(outfile, { force: true })
  }
}

/** Most files search their own seeds. These need more to find a planted bug. */
function seedsFor (test: string, from: number, count: number): string | undefined {
  if (test === 'test/sim/model.test.ts') return `${from}-${from + count - 1}`
  return /(sim\/exchange(-rollbacks)?|exchange-model|exchange\/handover)\.test\.ts$/.test(test) ? '1-100' : undefined
}

function firstViolationOf (file: string, focus: Focus, from: number, seeds: number): Promise<Failure | null> {
  const only = JSON.stringify({ changes: null, repeats: 0, asks: 0, observers: null, ...noTrials, ...focus })
  const args = [...shortRunFlags, file, '--seeds', String(seeds), '--from', String(from), '--workers', '1', '--first', '--only', only]
  return new Promise((resolve, reject) => {
    execFile(process.execPath, args, { maxBuffer: 1e8, timeout: TIMEOUT_MS }, (error, stdout, stderr) => {
      const [, seed, message] = /^seed (\d+):.*\n +(.*)/m.exec(stdout) ?? []
      if (error === null) resolve(null)
      else if (error.code === 1 && message !== undefined) resolve({ place: Number(seed), message })
      else reject(new Error(`${error.message}\n${stdout}\n${stderr}`))
    })
  })
}

/** The first assertion of a test file that fails with this text; null if none does. */
async function firstFailureOf (file: string, text: string, env: NodeJS.ProcessEnv): Promise<Failure | null> {
  const child = spawn(process.execPath, [...shortRunFlags, '--min-semi-space-size=16', file], {
    env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'inherit'], timeout: TIMEOUT_MS
  })
  try {
    let [heading, hasEnded] = ['', false]
    for await (const line of createInterface(child.stdout)) {
      if (line.startsWith('not ok') && line.includes(text)) return { place: heading, message: line }
      if (line.startsWith('# ')) heading = line.slice(2)
      hasEnded ||= line.startsWith('1..')
    }
    if (!hasEnded) throw new Error(`${file} has crashed or hangs`)
    return null
  } finally {
    child.kill()
  }
}
