/** Which runs of test files the measurement needs. */
import { leftOut } from '../../../test/support/left-out.ts'
import { isNarrowedInCi, isRequiredInCi } from '../ci-selection.ts'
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

/** A file that takes longer in full would use too much of the budget to be chosen. */
const CANDIDATE_SECONDS_MAX = 60

export interface Plan {
  /** The jobs of `npm test -- --all`. */
  all: Job[]
  /** A plain run, without the files that were chosen for their reach. */
  required: Job[]
  /** The files that may be chosen. */
  candidates: string[]
}

export function planMeasurement (): Plan {
  const all = select(['--all'], leftOut)
  const slow = all.files.filter(file => exceedsQuickTier(file) && secondsOf(file, 'all') <= CANDIDATE_SECONDS_MAX)
  const isNarrowed = (file: string): boolean => isNarrowedInCi(file, [])
  const selected = planJobs({ files: all.files.filter(isRequiredInCi), tier: 'ci', isWhole: true }, isNarrowed)
  return {
    all: planJobs(all),
    required: [...planJobs(select(['--quick'], leftOut)), ...selected],
    candidates: slow.filter(file => (isNarrowed(file) || !isRequiredInCi(file)) && !neverChosen.some(name => isNamedBy(file, name)))
  }
}

/** The jobs of these files, as the selection would run them. */
export function jobsInSelection (files: string[]): Job[] {
  return planJobs({ files, tier: 'ci', isWhole: false })
}
