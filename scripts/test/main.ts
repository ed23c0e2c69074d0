/**
 * Runs the tests in a pool of processes, and ends with one line: `N passed, N failed`.
 *
 *     npm test                    the quick tier
 *     npm test -- --all           every file, in full
 *     npm test -- --ci            the selection that a plain `.ci/run` adds to the quick tier
 *     npm test -- unit cluster    these groups, in full
 *     npm test -- unit frame      the files of this group whose path contains "frame", in full
 *     npm test -- lib/store       the tests of this folder, in full
 */
import { execFileSync } from 'node:child_process'
import { availableParallelism, cpus } from 'node:os'
import { leftOut } from '../../test/support/left-out.ts'
import { closeCompiler } from './compile-job.ts'
import type { Job } from './jobs.ts'
import { planJobs, runPool } from './jobs.ts'
import type { FileTime } from './read-tap.ts'
import { timeByGroup, writeRecord } from './records.ts'
import { runJob } from './run-job.ts'
import { select, UsageError } from './select.ts'
import { isInQuickTier } from './tiers.ts'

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
  const selection = select(process.argv.slice(2), leftOut)
  if (!selection.files.every(isInQuickTier)) {
    execFileSync(process.execPath, ['scripts/install.js', 'full'], { stdio: 'inherit' })
  }
  const jobs = planJobs(selection)
  const planned = new Set(jobs.flatMap(({ files }) => files))
  await runPool(jobs, availableParallelism(), run).finally(closeCompiler)

  const recordPath = writeRecord({
    tier: selection.tier,
    isWhole: selection.isWhole,
    machine: `${availableParallelism()} CPUs (${cpus()[0]?.model.trim() ?? process.arch}) with Node.js ${process.versions.node}`,
    seconds: process.uptime(),
    times
  })

  console.log('\nThe slowest files:')
  for (const { file, seconds, cpuSeconds } of times.sort((a, b) => b.seconds - a.seconds).slice(0, slowestShown)) {
    console.log(`${format(seconds)} ${format(cpuSeconds)} of CPU  ${file}`)
  }
  console.log(`\nThe time by group (${recordPath} has each file):\n${timeByGroup(times)}`)
  if (leftOut.length > 0) console.log(`\nLeft out: ${leftOut.join(' ')}`)
  const hint = selection.tier === 'quick' ? ' This was the quick tier; `npm test -- --all` runs every file.' : ''
  console.log(`\nRan ${new Set(times.map(({ file }) => file)).size} of ${planned.size} files in ${process.uptime().toFixed(0)} s.${hint}`)
} catch (err) {
  if (!(err instanceof UsageError)) throw err
  console.log(err.message)
  failed++
}

if (failed > 0) process.exitCode = 1
console.log(`${passed} passed, ${failed} failed`)
