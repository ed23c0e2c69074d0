/** Searches for the test and the seed that catch a planted bug. */
import { readFileSync } from 'node:fs'
import { isComputeOnly } from '../../../scripts/test/jobs.ts'
import { searches } from '../../../scripts/test/searches.ts'
import { nameOf } from '../../../scripts/test/tiers.ts'
import type { Catch } from './catches.ts'
import { testOf } from './catches.ts'
import type { Failure, Verdict } from './first-failure.ts'
import type { Mutant } from './index.ts'
import type { Run } from './run.ts'
import { runWithoutBug } from './run.ts'

/** Few enough for the timeouts of the tests, and for a search that reports only at its end. */
const BATCH_SEEDS = 20

/** Tries the test that caught the bug before, then its whole file, and then `seedsMax` seeds. */
export async function findCatch (mutant: Mutant, run: Run, seedsMax: number, { title }: Catch = {}): Promise<Verdict & { found?: Catch }> {
  const attempts: Catch[] = mutant.test === undefined ? [] : title === undefined ? [{}] : [{ title }, {}]
  const { from = 1 } = mutant
  if (takesSeeds(testOf(mutant))) {
    for (let i = 0; i < seedsMax; i += BATCH_SEEDS) attempts.push({ seeds: `${from + i}-${from + Math.min(i + BATCH_SEEDS, seedsMax) - 1}` })
  }

  let error: string | undefined
  for (const attempt of attempts) {
    const verdict = await run(attempt)
    if (verdict.failure !== undefined) return await narrow(mutant, run, verdict.failure, attempt)
    if (attempt.title === undefined) error ??= verdict.error
  }
  return error === undefined ? {} : { error }
}

/** Reduces a failure to one test, and if possible one seed, that fails again with the bug and passes without it. */
async function narrow (mutant: Mutant, run: Run, first: Failure, attempt: Catch): Promise<Verdict & { found?: Catch }> {
  const file = testOf(mutant)
  const title = mutant.test === undefined ? undefined : first.title
  for (const seeds of first.seed !== undefined && takesSeeds(file) ? [first.seed, attempt.seeds] : [attempt.seeds]) {
    const found = { title, seeds, assertion: isComputeOnly(file) ? undefined : first.assertion }
    const { failure } = await run(found)
    if (failure === undefined) continue
    const control = await runWithoutBug(mutant, { title, seeds })
    const problem = control.failure?.message ?? control.error
    return problem === undefined ? { failure, found } : { error: `"${first.title}" fails without the bug, too: ${problem}` }
  }
  return { error: `"${first.title}" does not fail in the same way when it runs alone: ${first.message}` }
}

/** Whether the file takes any list of seeds. */
function takesSeeds (file: string): boolean {
  return nameOf(file) in searches && !readFileSync(file, 'utf8').includes('oneSeed(')
}
