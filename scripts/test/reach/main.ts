/**
 * Measures which functions of `lib` a plain `.ci/run` reaches, and chooses the cheapest slow tests for the others.
 *
 *     npm run reach                  measures each file that has no passing record yet, and reports
 *     npm run reach -- unit/net      measures only the files whose path contains one of these words
 *     npm run reach -- --all         also measures every test in full, which the choice does not need
 *     npm run reach -- --report      measures nothing
 *     npm run reach -- --save        also writes the chosen files into the selection
 */
import { writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { closeCompiler } from '../compile-job.ts'
import type { Job } from '../jobs.ts'
import { runPool } from '../jobs.ts'
import { nameOf } from '../tiers.ts'
import { choose } from './choose.ts'
import { chosenForReach } from './chosen.ts'
import { readLibrary } from './functions.ts'
import type { Reach } from './measure.ts'
import { folderOf, measure, readReach } from './measure.ts'
import { jobsInSelection, planMeasurement } from './plan.ts'

/** The CPU time of all chosen files, as measured under coverage. */
const BUDGET_SECONDS = 240
const CHOSEN_FILE = 'scripts/test/reach/chosen.ts'

const { values: flags, positionals: words } = parseArgs({
  allowPositionals: true, options: { all: { type: 'boolean' }, report: { type: 'boolean' }, save: { type: 'boolean' } }
})
const library = readLibrary()
const plan = planMeasurement()
const jobs: Job[] = []
const counts = { passed: 0, failed: 0 }

/** Runs the files that have no passing record, side by side as the tests do. */
async function measureMissing (planned: readonly Job[]): Promise<void> {
  jobs.push(...planned)
  if (flags.report === true) return
  const missing = planned.map(job => ({
    ...job,
    files: job.files
      .filter(file => words.length === 0 || words.some(word => file.includes(word)))
      .filter(file => readReach(library, file, job)?.passed !== true)
  }))
  await runPool(missing.filter(({ files }) => files.length > 0), availableParallelism(), async (job) => {
    const { passed, failed, failures, skipped } = await measure(library, job)
    counts.passed += passed
    counts.failed += failed
    console.log(`${`${job.name} (${job.tier})`.padEnd(56)} ${passed} passed, ${failed} failed`)
    for (const why of skipped) console.log(`  skipped: ${why}`)
    for (const failure of failures) console.log(`\n${failure.trimEnd()}\n`)
  })
}

function labelOf (file: string, { tier, narrowed }: Job): string {
  return `${nameOf(file)}${narrowed?.includes(file) === true ? ' (narrowed)' : tier === 'ci' ? '' : ` (${tier})`}`
}

function recordsOf (jobs: readonly Job[]): Array<Reach & { name: string }> {
  return jobs.flatMap(job => job.files.flatMap((file) => {
    const reach = readReach(library, file, job)
    return reach === undefined ? [] : { ...reach, name: labelOf(file, job) }
  }))
}

function reachOf (records: readonly Reach[]): Set<string> {
  return new Set(records.flatMap(({ functions }) => functions))
}

function share ({ size }: ReadonlySet<string>): string {
  return `${String(size).padStart(6)} ${(100 * size / library.functions.length).toFixed(1).padStart(5)}%`
}

function writeList (name: string, lines: readonly string[]): void {
  const path = `${folderOf(library)}/${name}.txt`
  writeFileSync(path, lines.map(line => `${line}\n`).join(''))
  console.log(`${String(lines.length).padStart(6)} in ${path}`)
}

await measureMissing(plan.required)
const required = recordsOf(plan.required)
const byRequired = reachOf(required)
const candidateJobs = jobsInSelection(plan.candidates)
await measureMissing(candidateJobs)
if (flags.all === true) await measureMissing(plan.all)
await closeCompiler()

const records = recordsOf(jobs)
if (records.length === 0) {
  console.log('No file has been measured with the present source of lib.')
  process.exit(1)
}
const candidates = recordsOf(candidateJobs)
const chosen = choose(candidates.filter(({ passed }) => passed), byRequired, BUDGET_SECONDS)
const reachWith = (names: readonly string[]): Set<string> => reachOf([...required, ...candidates.filter(({ name }) => names.includes(name))])
const chosenNames = chosen.map(({ name }) => name)
const [byPlainRun, byAll] = [reachWith(flags.save === true ? chosenNames : chosenForReach), reachOf(records)]

console.log('\nThe cheapest files for the gap, with the functions that each adds, and its CPU time:')
for (const { name, functions, cpuSeconds } of chosen) console.log(`${String(functions.length).padStart(6)} ${cpuSeconds.toFixed(1).padStart(6)} s  ${name}`)
console.log(`
Of the ${library.functions.length} functions of lib, these reach:
${share(byRequired)}  a plain run without the files that are chosen for their reach
${share(reachWith(chosenForReach))}  a plain run with the saved choice
${share(reachWith(chosenNames))}  a plain run with the files above, which take ${Math.round(chosen.reduce((sum, file) => sum + file.cpuSeconds, 0))} s of CPU
${share(byAll)}  all measured tests
`)
const measured = new Set(records.map(({ name }) => name))
writeList('only-slow-tests', library.functions.filter(id => byAll.has(id) && !byPlainRun.has(id)))
writeList('unreached', library.functions.filter(id => !byAll.has(id)))
writeList('unmeasured', jobs.flatMap(job => job.files.map(file => labelOf(file, job))).filter(name => !measured.has(name)))
writeList('failed', records.filter(({ passed }) => !passed).map(({ name }) => name))

if (flags.save === true) {
  writeFileSync(CHOSEN_FILE, `/** The slow tests that are in the selection for the functions that they reach. Generated by \`npm run reach -- --save\`. */
export const chosenForReach: readonly string[] = [
${chosenNames.sort().map(name => `  '${name}'`).join(',\n')}
]
`)
  console.log(`Saved the choice in ${CHOSEN_FILE}.`)
}
if (counts.failed > 0) process.exitCode = 1
console.log(`${counts.passed} passed, ${counts.failed} failed`)
