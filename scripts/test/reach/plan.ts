/** Which runs of test files the measurement needs, and in which order. */
import { leftOut } from '../../../test/support/left-out.ts'
import { isRequiredInCi } from '../ci-selection.ts'
import type { Job } from '../jobs.ts'
import { planJobs, secondsOf } from '../jobs.ts'
import { select } from '../select.ts'
import { exceedsQuickTier, isNamedBy } from '../tiers.ts'

/**
 * The tests that are never chosen. They need a program, a download or an older release that a plain run does not install,
 * or they run the library in other processes, whose functions are not measured.
 */
const neverChosen = [
  'browser', 'cluster', 'interop', 'level/rocksdb', 'released', 'unit/add-ons/adapters/keyv-suite', 'unit/add-ons/adapters/newest',
  'unit/add-ons/adapters/redis', 'unit/add-ons/archive/s3', 'unit/add-ons/archive/s3-proxy', 'unit/add-ons/compat',
  'unit/add-ons/table/csv-imports', 'unit/bench', 'unit/install', 'unit/tools/command/sql'
]

export interface Plan {
  /** A plain run, without the files that were chosen for their reach. */
  required: Job[]
  candidates: Job[]
  /** Every job, the cheapest files first. Those that are never chosen come last. */
  all: Job[]
}

export function planMeasurement (): Plan {
  const slow = select(['--all'], leftOut).files.filter(exceedsQuickTier)
  const optional = slow.filter(file => !isRequiredInCi(file))
  const isCandidate = (file: string): boolean => !neverChosen.some(name => isNamedBy(file, name))
  const withSeeds = planJobs({ files: [], tier: 'ci', isWhole: true })
  const required = [...planJobs(select(['--quick'], leftOut)), ...jobsOf(slow.filter(isRequiredInCi)), ...withSeeds]
  const candidates = jobsOf(optional.filter(isCandidate))
  const others = jobsOf(optional.filter(file => !isCandidate(file)))
  return { required, candidates, all: [...cheapestFirst([...required, ...candidates]), ...cheapestFirst(others)] }
}

/** At the scale of the selection. Only files of a similar cost share a process. */
function jobsOf (files: readonly string[]): Job[] {
  const bandOf = (file: string): number => Math.floor(Math.log2(1 + secondsOf(file, 'ci')))
  return [...new Set(files.map(bandOf))]
    .flatMap(band => planJobs({ files: files.filter(file => bandOf(file) === band), tier: 'ci', isWhole: false }))
    .filter(({ seeds }) => seeds === undefined)
}

function cheapestFirst (jobs: Job[]): Job[] {
  return jobs.sort((a, b) => a.seconds / a.files.length - b.seconds / b.files.length)
}
