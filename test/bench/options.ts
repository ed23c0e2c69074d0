import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { baseline } from './parameters.ts'

export class UsageError extends Error {}

/** How long and how much, in a full run and with --quick. Each is an option, too: `windowMs` is --window-ms. */
const presets = {
  rounds: { full: 9, quick: 5, about: 'of each contender in each row of the comparison, and of the scenarios stores, survey, existing, run and forward' },
  roundMs: { full: 500, quick: 400, about: 'for which one round is measured' },
  costMs: { full: 600, quick: 200, about: 'for which one round of the scenarios costs and adapters is measured' },
  surveyMs: { full: 100, quick: 50, about: 'that one round of the scenario survey should take at most, unless one call takes longer; eight times that for the rows of the manual' },
  surveyWarmUpPercent: { full: 100, quick: 100, about: 'of the calls that warm up each of its rows' },
  countedRequests: { full: 300, quick: 150, about: 'in one round of the scenario counts' },
  libraryCalls: { full: 256, quick: 128, about: 'in one round of the scenario existing' },
  runRequests: { full: 1000, quick: 400, about: 'a quarter of which are the writes beside a download in the scenario forward' },
  adoptMegabytes: { full: 300, quick: 30, about: 'that it adopts' },
  forwardRequests: { full: 20_000, quick: 5000, about: 'in one round of the scenario forward; fewer in some rows' },
  checkoutRounds: { full: 5, quick: 3, about: 'of each contender in each row of the scenarios checkout, embedded, lists and misses' },
  checkoutMs: { full: 500, quick: 300, about: 'for which one of them is measured' },
  warmUpRequests: { full: 4000, quick: 4000, about: 'of each kind, to each application process of these four, and to dynalite; the warm-up of each row is in proportion' },
  warmUpWrites: { full: 10_000, quick: 10_000, about: 'lone writes after the start of a cluster; the warm-up of each row is in proportion' },
  warmUpReads: { full: 30_000, quick: 30_000, about: 'of each kind, by each caller\'s process, before they are measured' },
  repeats: { full: 3, quick: 3, about: 'of each measurement in replacement, table-bulk, live and collection, and of the kill in run; the median counts' },
  mixedKeys: { full: 10_000, quick: 10_000, about: 'that the mixed workloads read and overwrite' },
  warmUpMs: { full: 300, quick: 150, about: 'before writes are measured' },
  windowMs: { full: 1500, quick: 500, about: 'for which writes are measured' },
  machineMs: { full: 1000, quick: 300, about: 'for which syncs and round trips are measured' },
  snapshotEntries: { full: 1_000_000, quick: 100_000, about: "of 100 bytes in an archive's snapshot" },
  readEntries: { full: 100_000, quick: 30_000, about: 'of 100 bytes in the stores that are read' },
  readMs: { full: 100, quick: 50, about: 'for which a store is read, in turn with the other' },
  readTurns: { full: 6, quick: 3, about: 'of each store' },
  kills: { full: 20, quick: 3, about: 'of a follower and of the coordinator, each in a new cluster' },
  freezes: { full: 3, quick: 3, about: 'likewise' },
  slowMs: { full: 8000, quick: 1000, about: 'for which writes are measured beside a slow member, after its first 5 s' },
  loadAverage: { full: 4, quick: 4, about: 'to which busy processes raise the machine while short failure timeouts are tried' },
  timeoutsMs: { full: 90_000, quick: 3000, about: 'for which each of them is tried' },
  catchUpMegabytes: { full: 96, quick: 24, about: 'that a node lacks' },
  replacementEntries: { full: 1_000_000, quick: 100_000, about: 'in a cluster whose member is replaced, and a tenth of that' },
  replacementValueBytes: { full: 100, quick: 100, about: 'of each of them, beside a key of 16' },
  largeMegabytes: { full: 1000, quick: 50, about: 'of the database in large, which needs five times that on disk' },
  pendingWrites: { full: 4000, quick: 4000, about: 'that are held up to see what they take; a node sends 4,096, the others queue' },
  loadMegabytes: { full: 300, quick: 30, about: 'that are loaded into one node, and then ten times as many' },
  overwriteMegabytes: { full: 400, quick: 20, about: 'that are written to ten keys of RocksDB, twice' },
  ttlWrites: { full: 1_800_000, quick: 60_000, about: 'puts with a TTL, while the heap is watched' },
  idleMs: { full: 5000, quick: 2000, about: 'for which processes are watched while nothing happens' },
  fairnessMs: { full: 2000, quick: 800, about: 'for which writes are measured beside each disturbance' },
  sessions: { full: 1_000_000, quick: 50_000, about: 'keys that expire within a minute, or a part of it' },
  scalingFeeds: { full: 1000, quick: 200, about: 'that one batch touches, and then ten times as many' },
  scalingWaiters: { full: 200, quick: 20, about: 'for one lock, and then ten times as many' },
  scalingUses: { full: 10_000, quick: 50, about: 'of locks, and then ten times as many' },
  scalingCallers: { full: 100, quick: 20, about: 'of transactions on one key, and then ten times as many' },
  liveClients: { full: 5000, quick: 500, about: 'that follow live copies on one node' },
  listRows: { full: 20_000, quick: 2000, about: 'in the page of the part list-small; list-large has ten times as many' },
  clientKeys: { full: 1_000_000, quick: 20_000, about: 'beside 1,000, in the cluster from which a new client reads' },
  tableRows: { full: 1_000_000, quick: 20_000, about: 'in a table whose indexes are built and read, and half of that' },
  cachedLists: { full: 3000, quick: 100, about: 'of 200 rows each in the scenario full-cache; 2,620 fill the default cache' },
  fullCacheMs: { full: 600_000, quick: 5000, about: 'for which they are read and written' },
  bulkRows: { full: 200_000, quick: 20_000, about: 'that are imported into a table' },
  queueJobs: { full: 1_000_000, quick: 50_000, about: 'that wait in a long queue' },
  queueProcesses: { full: 20, quick: 4, about: 'of workers that share a queue, beside two' },
  exchangeKeys: { full: 20_000, quick: 2000, about: 'that one site copies from another' },
  exchangeLiveWrites: { full: 100, quick: 20, about: 'whose delay is measured in a round' },
  exchangeRounds: { full: 3, quick: 3, about: 'of each system, after one that warms up' },
  exchangeMegabytes: { full: 1000, quick: 20, about: 'of a first copy whose memory is watched, and a tenth of that' },
  fairnessMegabytes: { full: 64, quick: 16, about: 'that are scanned and copied meanwhile' }
} as const

export type Settings = Record<keyof typeof presets, number>

/** What the comparison measures. */
export interface Lineup {
  /** Empty: the usual ones. */
  rows: string[]
  /** Contenders beside this tree and the commits. Null: bare stores, and etcd and Redis where they are installed. */
  with: string[] | null
  /** Commits. */
  against: string[]
  /** Parts of the other scenarios. Absent: all. */
  parts?: string[]
  /** The folder of another quorum-level, which the survey measures too. */
  installed?: string
  /** A regular expression for the rows of the survey. */
  matching?: string
  /** The size of the read cache on this tree's nodes. Absent: the library's default. */
  cacheBytes?: number
}

export interface BenchOptions {
  runs: number
  /** Their names; empty: all. */
  scenarios: string[]
  settings: Settings
  lineup: Lineup
  out: string
  /** Goes on with the runs in `out`. */
  resume: boolean
  /** Measures nothing, and reports what is in this file. */
  report: string | null
  help: boolean
}

const runsDefault = 5

/** These scenarios have their repetitions within a run. */
const withRounds = ['compare', 'client', 'client-sizes', 'costs', 'counts', 'adapters', 'checkout', 'embedded', 'lists', 'misses', 'tables', 'queues', 'stores', 'collection', 'existing', 'survey', 'run', 'forward']

const names = Object.keys(presets) as Array<keyof Settings>

/** Not among the committed results: only `--out` replaces those. */
const latest = fileURLToPath(new URL('../../.tmp/bench/latest.json', import.meta.url))

export const optionsHelp = `npm run bench -- [OPTIONS]

  --only A,B                these scenarios
  --parts A,B               of the scenarios that have these parts, only these; "http" stands for all that begin with "http-"
  --runs N                  so many times, all scenarios one after the other; default ${runsDefault}, with --quick or only ${withRounds.join(', ')} 1
  --quick                   short measurements
  --out FILE                default .tmp/bench/latest.json; the chart is drawn beside it; in docs/ only from an idle machine
  --resume                  measures only the scenarios that the runs in FILE lack
  --report FILE             measures nothing: shows what is in FILE, and draws the chart
  --cache-bytes N           a small read cache for this tree's clusters, to measure data that exceed it; draws no chart
  --help

For the scenario compare; the last two also choose the commits of client-sizes, costs, counts, adapters, checkout, embedded, lists, misses, table-bulk and queues. Without --only, each of these runs nothing else:

  --rows A,B                these rows
  --with A,B                these contenders beside this tree; default etcd,redis,redis-grouped,bare; "--with tree" for none
  --against COMMIT          this commit as a contender; repeatable; default ${baseline}, but none after --with

For the scenario survey:

  --installed FOLDER        also measures this installed quorum-level, such as the last release
  --matching REGEXP         only the rows whose name matches, such as "dynalite: Query"

How long and how much, with the defaults in full and with --quick:

${names.map((name) => `  ${`--${kebab(name)} N`.padEnd(29)}${presets[name].full}, ${presets[name].quick}: ${presets[name].about}`).join('\n')}
`

export function parseOptions (args: string[]): BenchOptions {
  const values = parse(args)
  const { quick, help, resume, report, out = latest } = values as { quick: boolean, help: boolean, resume: boolean, report?: string, out?: string }
  const preset = quick ? 'quick' : 'full'
  const number = (name: string, byDefault: number): number => values[name] === undefined ? byDefault : toNumber(name, values[name] as string)
  const list = (name: string): string[] | null => values[name] === undefined ? null : [values[name]].flat().join(',').split(',')
  const [rows, others, against] = [list('rows'), list('with'), list('against')]
  const hasLineup = (rows ?? others ?? against) !== null
  const scenarios = list('only') ?? (hasLineup ? ['compare'] : [])
  const parts = list('parts')
  const { installed, matching } = values as Pick<Lineup, 'installed' | 'matching'>
  const takesCommits = ['gets', 'client-sizes', 'costs', 'counts', 'adapters', 'checkout', 'embedded', 'lists', 'misses', 'table-bulk', 'queues'].some(name => scenarios.includes(name))
  if (hasLineup && !scenarios.includes('compare') && !(rows === null && takesCommits)) throw new UsageError('--rows, --with and --against need the scenario compare in --only')
  return {
    runs: number('runs', quick || withRounds.includes(scenarios.join()) ? 1 : runsDefault),
    scenarios,
    lineup: {
      rows: rows ?? [],
      with: others,
      against: against ?? (others === null ? [baseline] : []),
      ...parts !== null && { parts },
      ...installed !== undefined && { installed },
      ...matching !== undefined && { matching },
      ...values['cache-bytes'] !== undefined && { cacheBytes: number('cache-bytes', 0) }
    },
    settings: Object.fromEntries(names.map((name) => [name, number(kebab(name), presets[name][preset])])) as Settings,
    out,
    resume,
    report: report ?? null,
    help
  }
}

/** `library` is another build, which may lack the option. */
export function cacheOptionsOf ({ cacheBytes }: Lineup, library: string | undefined): Pick<Lineup, 'cacheBytes'> {
  return cacheBytes === undefined || library !== undefined ? {} : { cacheBytes }
}

/** For each scenario, the parts that `--parts` names, or all if it names none of them. */
export function chooseParts (scenarios: ReadonlyArray<{ parts?: readonly string[] }>, { parts: wanted = [] }: Lineup): Array<readonly string[]> {
  const matches = (part: string, name: string): boolean => part === name || part.startsWith(`${name}-`)
  const all = scenarios.flatMap(({ parts = [] }) => parts)
  const unknown = wanted.find((name) => !all.some((part) => matches(part, name)))
  if (unknown !== undefined) throw new UsageError(`no part is called "${unknown}": these scenarios have ${all.join(', ') || 'none'}`)
  return scenarios.map(({ parts = [] }) => {
    const named = parts.filter((part) => wanted.some((name) => matches(part, name)))
    return named.length > 0 ? named : parts
  })
}

function parse (args: string[]): Record<string, string | string[] | boolean | undefined> {
  const number = { type: 'string' } as const
  const list = { type: 'string', multiple: true } as const
  const flag = { type: 'boolean', default: false } as const
  try {
    return parseArgs({
      args,
      options: {
        only: list,
        parts: list,
        rows: list,
        with: list,
        against: list,
        out: { type: 'string' },
        report: { type: 'string' },
        installed: { type: 'string' },
        matching: { type: 'string' },
        runs: number,
        'cache-bytes': number,
        quick: flag,
        resume: flag,
        help: flag,
        ...Object.fromEntries(names.map((name) => [kebab(name), number]))
      }
    }).values as Record<string, string | string[] | boolean | undefined>
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
}

function kebab (name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)
}

function toNumber (name: string, text: string): number {
  const number = Number(text)
  if (Number.isInteger(number) && number > 0) return number
  throw new UsageError(`--${name} takes a whole number from 1, not "${text}"`)
}
