/** Gives fresh seeds to the seeded searches: `npm run search -- [--minutes N] [--jobs N] [WORD…]`. */
import { randomInt } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { leftOut } from '../../test/support/left-out.ts'
import { closeCompiler } from './compile-job.ts'
import type { Job } from './jobs.ts'
import { planJobs } from './jobs.ts'
import { runJob } from './run-job.ts'
import { searches } from './searches.ts'
import { select, UsageError } from './select.ts'
import { nameOf } from './tiers.ts'

interface Search {
  job: Job
  /** The number of seeds in its next batch. */
  size: number
  sizeMax: number
  running: number
  seconds: number
  /** Those of failed batches do not count, because a search may stop at its first failure. */
  passedSeeds: number
  replays: string[]
}

/** Long enough to pay for the start of a process, and short enough for the time-outs of the tests. */
const BATCH_SECONDS = 15
const BATCH_SEEDS_MAX = 2000
const GROWTH_MAX = 8

function readArguments (): { minutes: number, jobs: number, words: string[] } {
  const { values, positionals } = parseArgs({ allowPositionals: true, options: { minutes: { type: 'string' }, jobs: { type: 'string' } } })
  const minutes = Number(values.minutes ?? 10)
  const jobs = Number(values.jobs ?? availableParallelism())
  if (!Number.isFinite(minutes) || minutes <= 0) throw new UsageError('--minutes must be a positive number')
  if (!Number.isInteger(jobs) || jobs < 1) throw new UsageError('--jobs must be a positive integer')
  return { minutes, jobs, words: positionals }
}

/** The shortest come first, so that a short run reaches many. */
function chooseSearches (words: readonly string[]): Search[] {
  const files = select(['--all', ...words], leftOut).files.filter(file => nameOf(file) in searches)
  if (files.length === 0) throw new UsageError(`no seeded search matches ${words.join(' ')}; scripts/test/searches.ts lists them`)
  return files.flatMap(file => {
    const sizeMax = readFileSync(file, 'utf8').includes('oneSeed(') ? 1 : BATCH_SEEDS_MAX
    return planJobs({ files: [file], tier: 'all', isWhole: false })
      .map(job => ({ job, size: 1, sizeMax, running: 0, seconds: 0, passedSeeds: 0, replays: [] }))
  }).sort((a, b) => a.job.seconds - b.job.seconds)
}

/** The search that has had the least time. It runs twice at once only if every search is running. */
function nextOf (chosen: readonly Search[]): Search {
  return chosen.reduce((best, each) => (each.running - best.running || each.seconds - best.seconds) < 0 ? each : best)
}

async function runBatch (search: Search): Promise<void> {
  const { job, size } = search
  const first = randomInt(1e6, 1e9)
  const seeds = size === 1 ? `${first}` : `${first}-${first + size - 1}`
  search.running++
  // A batch hangs if it takes five minutes more than six times the usual time of its whole file.
  const { failed, failures, skipped, seconds } = await runJob({ ...job, seeds }, Math.round(5 + job.seconds / 10))
  search.running--
  search.seconds += seconds
  search.size = Math.min(Math.ceil(size * BATCH_SECONDS / seconds), GROWTH_MAX * size, search.sizeMax)

  const replay = `SEEDS=${seeds} npm test -- ${job.files.join(' ')}`
  if (failed === 0) search.passedSeeds += size
  else search.replays.push(replay)
  console.log(`${failed === 0 ? 'ok    ' : 'FAILED'} ${seconds.toFixed(0).padStart(4)} s  ${replay}`)
  for (const why of skipped) console.log(`  skipped: ${why}`)
  for (const failure of failures) console.log(`\n${failure.trimEnd()}\n`)
}

function report (chosen: readonly Search[]): void {
  const row = (name: string, ...cells: Array<string | number>): string => name.padEnd(44) + cells.map(cell => `${cell}`.padStart(16)).join('')
  const ran = chosen.filter(({ seconds }) => seconds > 0).sort((a, b) => a.job.name.localeCompare(b.job.name))
  console.log(`\n${row('search', 'passed seeds', 'failed batches', 'seconds')}`)
  for (const { job, passedSeeds, replays, seconds } of ran) console.log(row(job.name, passedSeeds, replays.length, Math.round(seconds)))

  const missed = chosen.filter(search => !ran.includes(search))
  if (missed.length > 0) console.log(`\nNo time was left for: ${missed.map(({ job }) => job.name).join(' ')}`)
  if (leftOut.length > 0) console.log(`\nLeft out: ${leftOut.join(' ')}`)
  const replays = ran.flatMap(search => search.replays)
  if (replays.length > 0) console.log(`\nTo replay the failures:\n${replays.join('\n')}`)
  const passed = ran.reduce((sum, { passedSeeds }) => sum + passedSeeds, 0)
  console.log(`\nRan ${ran.length} of ${chosen.length} searches: ${passed} seeds passed, ${replays.length} batches failed`)
}

try {
  const { minutes, jobs, words } = readArguments()
  const chosen = chooseSearches(words)
  const end = performance.now() + minutes * 60_000
  await Promise.all(Array.from({ length: jobs }, async () => {
    while (performance.now() < end) await runBatch(nextOf(chosen))
  })).finally(closeCompiler)
  report(chosen)
  if (chosen.some(({ replays }) => replays.length > 0)) process.exitCode = 1
} catch (err) {
  if (!(err instanceof UsageError)) throw err
  console.log(err.message)
  process.exitCode = 1
}
