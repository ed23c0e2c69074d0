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
  'cluster/upgrade', 'released/program-upgrade', 'released/client-counts',
  'released/compare/last-interfaces', 'released/compare/last-release',
  // The stored data of every release
  ...['adapters', 'archives', 'autopilot', 'databases', 'dumps', 'exchanges', 'feeds', 'live', 'program', 'queues', 'tables', 'transfers']
    .map(name => `released/${name}`),
  // The takeover of `runActive()`
  'sim/active-takeover',
  // `quorum-level run`, whose code runs in child processes, where no bug is planted and no reach is measured
  ...['bypasses', 'children', 'failing-health', 'forward', 'guard', 'idle', 'refusals', 'same-as-leveldb', 'steering', 'stop']
    .map(name => `cluster/run/${name}`),
  // The HTTP transport, which relies on details of Node.js's server
  'unit/net/transports/http', 'unit/net/transports/http-advice',
  // The options, flags and entry points that no other selected test uses
  'cluster/rare-flags', 'unit/add-ons/adapters/session', 'unit/add-ons/compat/compat', 'unit/replicator/peer-address',
  'unit/replicator/read-cache/replaced', 'unit/tools/command/export-archive',
  // Changes of a table's schema, also beside programs of the last release
  'unit/add-ons/table/deployments', 'released/table-defaults',
  // The manual's log of slow calls, and the keys of conflicts
  'unit/add-ons/table/tracing', 'sim/conflict-keys',
  // The checks themselves
  'tidy/ci', 'tidy/mutant-runner', 'tidy/runner', 'tidy/selection'
]

/** What a file needs to catch its planted bugs. */
export interface Recorded {
  /** The tests that catch them. Undefined for all tests. */
  readonly titles: readonly string[] | undefined
  /** The seeds that its searches need besides their own. */
  readonly seeds: readonly number[]
}

const catches = readCatches()
const mutantsByFile = Map.groupBy(mutants, testOf)

export function isInCiSelection (file: string): boolean {
  return isRequiredInCi(file) || chosenForReach.includes(nameOf(file))
}

/** Whether the selection has tests of the file, whatever they reach. */
export function isRequiredInCi (file: string): boolean {
  if (alwaysSelected.includes(nameOf(file))) return true
  return mutantsByFile.has(file) && (exceedsQuickTier(file) || recordedOf(file).seeds.length > 0)
}

/** Whether a plain run needs only those of the file's tests that catch planted bugs. */
export function isNarrowedInCi (file: string, chosen: readonly string[] = chosenForReach): boolean {
  return recordedOf(file).titles !== undefined && ![...alwaysSelected, ...chosen].includes(nameOf(file))
}

export function recordedOf (file: string): Recorded {
  // The bugs of the simulator name no file: `sim/recorded-seeds` reads their seeds itself.
  const found = (mutantsByFile.get(file) ?? []).flatMap(({ name, test }) => test === undefined ? [] : catches[name] ?? [])
  const titles = found.flatMap(({ title }) => title ?? [])
  return {
    titles: found.length > 0 && titles.length === found.length ? [...new Set(titles)] : undefined,
    seeds: [...new Set(found.flatMap(({ seeds }) => seeds === undefined ? [] : parseSeeds(seeds)))]
  }
}
