/** Plants bugs one by one, and ends with `N passed, N failed`, where a bug passes if the tests of a plain `.ci/run` catch it. */
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { readCatches, testOf, writeCatches } from './catches.ts'
import { findCatch } from './find-catch.ts'
import type { Verdict } from './first-failure.ts'
import type { Mutant } from './index.ts'
import { mutants } from './index.ts'
import type { Run } from './run.ts'
import { withMutant } from './run.ts'

const usage = `Plants bugs, each of which has to be caught by its recorded test and seed.

  npm run mutants                          all of them
  npm run mutants -- 'a removed' lib/net   those whose name or file contains one of these texts

  --save       searches for a test and a seed for each bug that is new or survives, and records them
  --seeds N    the most seeds of such a search; default: 200
  --jobs N     bugs at a time; default: one for each CPU`

function refuse (message: string): never {
  console.error(`${message}\n\n${usage}`)
  process.exit(2)
}

function readArguments (): { save: boolean, seeds: number, jobs: number, texts: string[] } {
  try {
    const options = { save: { type: 'boolean' }, seeds: { type: 'string' }, jobs: { type: 'string' } } as const
    const { values: { save = false, seeds = 200, jobs = availableParallelism() }, positionals } = parseArgs({ options, allowPositionals: true })
    return { save, seeds: Number(seeds), jobs: Number(jobs), texts: positionals.length > 0 ? positionals : [''] }
  } catch (error) {
    refuse((error as Error).message)
  }
}

const { save, seeds, jobs, texts } = readArguments()
if (!Number.isInteger(seeds) || seeds < 0) refuse('--seeds must be a whole number.')
if (!Number.isInteger(jobs) || jobs < 1) refuse('--jobs must be a positive integer.')
const matches = ({ name, file }: Mutant, text: string): boolean => name.includes(text) || file.includes(text)
for (const text of texts) if (!mutants.some(mutant => matches(mutant, text))) refuse(`No planted bug matches "${text}".`)

async function judge (mutant: Mutant, run: Run): Promise<Verdict> {
  const recorded = readCatches()[mutant.name]
  const verdict: Verdict = recorded === undefined ? { error: 'no catch is recorded' } : await run(recorded)
  if (verdict.failure !== undefined || !save) return verdict
  const { found, ...searched } = await findCatch(mutant, run, seeds, recorded)
  if (found !== undefined) writeCatches({ ...readCatches(), [mutant.name]: found }, mutants)
  return searched
}

const waiting = mutants.filter(mutant => texts.some(text => matches(mutant, text))).values()
const counts = { passed: 0, failed: 0 }
await Promise.all(Array.from({ length: jobs }, async () => {
  for (const mutant of waiting) {
    const started = performance.now()
    const { failure, error = `not caught by ${testOf(mutant)}` } = await withMutant(mutant, run => judge(mutant, run))
      .catch((error: unknown): Verdict => ({ error: String(error) }))
    const label = `${mutant.name}, ${((performance.now() - started) / 1000).toFixed(1)} s`
    console.log(failure === undefined ? `not ok ${label}: ${error.slice(0, 1000)}` : `ok ${label}: ${failure.message.slice(0, 120)}`)
    counts[failure === undefined ? 'failed' : 'passed']++
  }
}))
if (counts.failed > 0) {
  process.exitCode = 1
  if (!save) console.log('If the code has changed, npm run mutants -- --save searches for new seeds.')
}
console.log(`${counts.passed} passed, ${counts.failed} failed`)
