/**
 * Runs the tests in a pool of processes, and ends with one line: `N passed, N failed`.
 *
 *     npm test                    the quick tier
 *     npm test -- --all           everything
 *     npm test -- --rest          what the quick tier leaves out or scales down; of the largest searches, a share
 *     npm test -- unit cluster    these groups, in full
 *     npm test -- unit frame      the files of this group whose path contains "frame", in full
 */
import { availableParallelism } from 'node:os'
import { closeCompiler } from './test/compile-job.ts'
import type { Job } from './test/jobs.ts'
import { planJobs, runPool } from './test/jobs.ts'
import type { FileTime } from './test/read-tap.ts'
import { runJob } from './test/run-job.ts'
import { select, UsageError } from './test/select.ts'

const slowestShown = 10

let passed = 0
let failed = 0
const times: FileTime[] = []

async function run (job: Job): Promise<void> {
  const result = await runJob(job)
  passed += result.passed
  failed += result.failed
  times.push(...result.times)

  const counts = `${result.passed} passed, ${result.failed} failed`
  console.log(`${job.name.padEnd(48)} ${counts.padEnd(24)} ${format(result.seconds)}`)
  for (const why of result.skipped) console.log(`  skipped: ${why}`)
  for (const failure of result.failures) console.log(`\n${failure.trimEnd()}\n`)
}

function format (seconds: number): string {
  return `${seconds.toFixed(1).padStart(6)} s`
}

try {
  const selection = select(process.argv.slice(2))
  await runPool(planJobs(selection), availableParallelism(), run).finally(closeCompiler)

  console.log('\nThe slowest files:')
  for (const { file, seconds } of times.sort((a, b) => b.seconds - a.seconds).slice(0, slowestShown)) {
    console.log(`${format(seconds)}  ${file}`)
  }
  const hint = selection.tier === 'quick' ? ' This was the quick tier; `npm test -- --all` runs everything.' : ''
  console.log(`\nRan ${times.length} of ${selection.files.length} files in ${process.uptime().toFixed(0)} s.${hint}`)
} catch (err) {
  if (!(err instanceof UsageError)) throw err
  console.log(err.message)
  failed++
}

if (failed > 0) process.exitCode = 1
console.log(`${passed} passed, ${failed} failed`)
