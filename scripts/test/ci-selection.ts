/** The tests that a plain `.ci/run` adds to the quick tier. Most follow from the planted bugs, and from what tests reach. */
import { readCatches, testOf } from '../../test/sim/mutants/catches.ts'
import { mutants } from '../../test/sim/mutants/index.ts'
import { parseSeeds } from '../../test/support/seeds.ts'
import { chosenForReach } from './reach/chosen.ts'
import { exceedsQuickTier, nameOf } from './tiers.ts'

/** The tests that run whether or not they catch a planted bug. Real kills are in the quick tier. */
export const alwaysSelected: readonly string[] = [
  // Chromium
  'browser/servers',
  // The last release: in a mixed cluster, and compared with this version
  'cluster/upgrade', 'released/program-upgrade', 'released/compare/last-interfaces', 'released/compare/last-release',
  // The stored data of every release
  ...['adapters', 'archives', 'autopilot', 'databases', 'dumps', 'exchanges', 'feeds', 'live', 'program', 'queues', 'tables', 'transfers']
    .map(name => `released/${name}`),
  // The takeover of `runActive()`
  'sim/active-takeover',
  // `quorum-level run`, whose code runs in child processes, where no bug is planted and no reach is measured
  ...['bypasses', 'children', 'failing-health', 'forward', 'guard', 'idle', 'refusals', 'same-as-leveldb', 'steering', 'stop']
    .map(name => `cluster/run/${name}`),
  // The HTTP transport, which relies on details of Node.js's server
  'unit/net/transports/http',
  // The checks themselves
  'tidy/ci', 'tidy/mutant-runner', 'tidy/runner'
]

export function isInCiSelection (file: string): boolean {
  return isRequiredInCi(file) || chosenForReach.includes(nameOf(file))
}

/** Whether the selection has the file, whatever it reaches. */
export function isRequiredInCi (file: string): boolean {
  return alwaysSelected.includes(nameOf(file)) || (mutants.some(mutant => testOf(mutant) === file) && exceedsQuickTier(file))
}

/** For each search, the seeds with which it catches planted bugs, as a value of `SEEDS`. */
export function recordedSeeds (): Map<string, string> {
  const catches = readCatches()
  const byFile = new Map<string, number[]>()
  for (const { name, test } of mutants) {
    const seeds = catches[name]?.seeds
    if (test !== undefined && seeds !== undefined) byFile.set(test, [...byFile.get(test) ?? [], ...parseSeeds(seeds)])
  }
  return new Map([...byFile].map(([file, seeds]) => [file, [...new Set(seeds)].sort((a, b) => a - b).join()]))
}
