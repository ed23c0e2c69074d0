/** Divides the test files into jobs, one process each, and decides which job starts when. */
import { isNarrowedInCi } from './ci-selection.ts'
import { FILES_MAX, needsLoader } from './compile-job.ts'
import { costs } from './costs.ts'
import type { Selection, Tier } from './select.ts'
import { exceedsQuickTier, groupOf, nameOf } from './tiers.ts'

export interface Job {
  name: string
  files: string[]
  tier: Tier
  /** The value of `SEEDS`. */
  seeds?: string
  /** The files of which only the tests run that catch planted bugs. */
  narrowed?: readonly string[]
  /** Runs in virtual time, and keeps a CPU busy. Other jobs run in real time, and wait for much of it. */
  computes: boolean
  /** An estimate. */
  seconds: number
  /** Where each file records the functions that it calls, for `npm run reach`. */
  reachFolder?: string
}

/**
 * A job takes about four seconds of CPU to compile, to load and to optimise the library, so files share a process up to
 * this length. The quick tier and named groups have short jobs, so that they keep every CPU busy.
 */
const jobSeconds = { long: 180, short: 30 }
/** Outside the quick tier, a file in real time that takes this long has a process of its own: some measure its memory. */
const ALONE_SECONDS = 15
/** Groups whose files never share a process. */
const isolated = ['browser', 'cluster', 'level']
/** Groups that never wait for a real timer. */
const computing = ['property', 'sim', 'tidy', 'transcript']

/** Neighbouring files of one group form a job. The longest jobs come first. */
export function planJobs ({ files, tier, isWhole }: Selection, isNarrowed: (file: string) => boolean = isNarrowedInCi): Job[] {
  const secondsMax = tier === 'ci' || (tier === 'all' && isWhole) ? jobSeconds.long : jobSeconds.short
  const jobs: Job[] = []
  let last: Job | undefined
  for (const file of files) {
    const seconds = secondsOf(file, tier)
    const isAlone = tier !== 'quick' && !isComputeOnly(file) && seconds >= ALONE_SECONDS
    const [first] = last?.files ?? []
    const isAlike = first !== undefined && groupOf(first) === groupOf(file) && needsLoader(first) === needsLoader(file) &&
      !isolated.includes(groupOf(file)) && !isAlone
    if (last !== undefined && isAlike && last.seconds + seconds <= secondsMax && last.files.length < FILES_MAX) {
      last.name = `${nameOf(first)} and ${last.files.length} more`
      last.files.push(file)
      last.seconds += seconds
    } else {
      jobs.push({ name: nameOf(file), files: [file], tier, computes: isComputeOnly(file), seconds })
      if (!isAlone) last = jobs.at(-1)
    }
  }
  if (tier === 'ci' && isWhole) {
    for (const job of jobs) job.narrowed = job.files.filter(file => isNarrowed(file))
  }
  return jobs.sort((a, b) => b.seconds - a.seconds)
}

/**
 * Starts the jobs in their order, as far as there is room: two per CPU, so that one computes while another waits. More
 * would delay the timers of real-time tests until they fail.
 */
export async function runPool (jobs: readonly Job[], cpus: number, run: (job: Job) => Promise<void>): Promise<void> {
  const queue = [...jobs]
  const running = new Map<Job, Promise<void>>()
  const fits = ({ computes }: Job): boolean => {
    const alike = [...running.keys()].filter(job => job.computes === computes).length
    // Room is kept for jobs that compute only as long as there are any.
    const waitingMax = queue.some(job => job.computes) ? cpus + 1 : 2 * cpus
    return running.size < 2 * cpus && alike < (computes ? cpus : waitingMax)
  }

  while (queue.length > 0 || running.size > 0) {
    const job = queue.find(fits)
    if (job === undefined) {
      await Promise.race(running.values())
    } else {
      queue.splice(queue.indexOf(job), 1)
      running.set(job, run(job).finally(() => running.delete(job)))
    }
  }
}

export function isComputeOnly (file: string): boolean {
  return computing.includes(groupOf(file))
}

/** The estimate decides only the order of the files, and which share a process, so a default will do for a new file. */
export function secondsOf (file: string, tier: Tier): number {
  const name = nameOf(file)
  if (tier === 'quick' || !exceedsQuickTier(file)) return costs.quick[name] ?? 0.5
  return costs[tier][name] ?? costs.all[name] ?? (isolated.includes(groupOf(file)) ? 30 : 6)
}
