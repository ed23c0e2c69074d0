/** The record of where each planted bug is caught. `npm run mutants -- --save` writes it. */
import { readFileSync, writeFileSync } from 'node:fs'
import type { Mutant } from './index.ts'

export interface Catch {
  /** The title of the test that fails. A bug of the simulator needs none: its test has the bug's name. */
  readonly title?: string | undefined
  /** The value of `SEEDS`. Default: the test's own seeds, as `--ci` runs them. */
  readonly seeds?: string | undefined
  /** The assertion that fails, if the test may run in real time, where load could fail another one. */
  readonly assertion?: string | undefined
}

const FILE = 'test/sim/mutants/catches.json'

export function testOf ({ test }: Mutant): string {
  return test ?? 'test/sim/recorded-seeds.test.ts'
}

/** The catches by the names of their bugs. */
export function readCatches (): Record<string, Catch> {
  return JSON.parse(readFileSync(FILE, 'utf8')) as Record<string, Catch>
}

/** Keeps only the catches of these bugs. Each has one line, so that branches merge. */
export function writeCatches (catches: Record<string, Catch>, mutants: readonly Mutant[]): void {
  const lines = mutants.filter(({ name }) => name in catches).map(({ name }) => `  ${JSON.stringify(name)}: ${JSON.stringify(catches[name])}`)
  writeFileSync(FILE, `{\n${lines.sort().join(',\n')}\n}\n`)
}
