/**
 * The slow checks among which `.ci/run` takes turns. A check runs on every 13th commit, and whenever one of its paths
 * has changed since the commit in `.ci/passed`.
 */
import { readFileSync } from 'node:fs'
import { pairsCheckOf } from '../../test/support/left-out.ts'
import { releases, releasesSince } from '../../test/support/releases.ts'
import { listSources } from '../../test/support/list-sources.ts'
import { engineRuns, sourceOf } from './engines.ts'

export interface SlowCheck {
  /** Its name in `TEST_LEAVE_OUT`: a release, its pairs, a step of `.ci/run`, or a test file as `nameOf()` gives it. */
  readonly name: string
  /** The files and folders of its tests and of its subject. */
  readonly paths: readonly string[]
}

/** A prime, so that the turns of a check meet each of the parts of its searches. */
export const TURNS = 13

/** The tests that loop over `mixedReleases`. */
export const mixedClusterTests: readonly string[] = [
  'cluster/rotation', 'cluster/upgrade', 'released/history/add-ons', 'released/history/failover', 'released/history/mixed'
].map(testFile)

const pairTests = listSources('test/released/history').map(name => `test/released/history/${name}`)
  .filter(file => file.endsWith('.test.ts') && readFileSync(file, 'utf8').includes('versionPairs('))
const pairSubject = [
  'lib/wire', 'lib/store', 'lib/tools/command/serve',
  ...['client', 'http-api', 'live', 'queue', 'serve', 'table'].map(name => `lib/add-ons/${name}`)
]

/**
 * Slow files that try one recipe or one part, each with its subject. No search of the protocol or simulation of
 * replicators belongs here, nor the programs and stored data of the releases: they run on every commit.
 */
const subjects: Readonly<Record<string, readonly string[]>> = {
  'cluster/kubernetes': ['lib/tools/command/serve', 'lib/replicator/autopilot', 'examples/data-nodes', 'examples/service', 'docs/deploying.md'],
  'cluster/nextjs': ['lib/add-ons/client/index.ts', 'examples/nextjs'],
  'cluster/reload': ['lib/replicator/life'],
  'cluster/recipes': ['lib/tools/command/serve', 'examples/data-nodes', 'docs/deploying.md', 'docs/tls.md'],
  'cluster/workers': ['lib/add-ons/client/index.ts', 'lib/add-ons/lock', 'docs/workers.md'],
  'cluster/prompt': ['examples/cluster'],
  'cluster/tour': ['examples/cluster', 'docs/command.md'],
  'cluster/service': ['examples/service'],
  'cluster/readme': [
    'examples/one-process.js', ...['command', 'migrations', 'observers', 'recovery', 'without-autopilot'].map(name => `docs/${name}.md`)
  ],
  'cluster/typescript': ['index.ts', 'README.md', 'docs/install.md', 'docs/guarantees.md'],
  'cluster/on-call': ['lib/tools/command/admin'],
  'cluster/images': ['lib/node/images', 'lib/store/leveldb'],
  'cluster/membership': ['lib/core/members'],
  'cluster/greedy-clients': ['lib/add-ons/serve'],
  'cluster/large-requests': ['lib/add-ons/serve', 'lib/add-ons/http-api'],
  'cluster/disks': ['lib/store', 'lib/replicator/life'],
  'cluster/adapters': ['lib/add-ons/adapters'],
  'cluster/small-heap': ['lib/database', 'lib/replicator/transactions'],
  'cluster/large-write': ['lib/replicator/feeds', 'lib/add-ons/serve/feed.ts', 'lib/add-ons/exchange/local.ts'],
  'cluster/leaks': ['lib/net'],
  'cluster/attacks': ['lib/net', 'lib/wire'],
  'cluster/catch-up': ['lib/core/catch-up'],
  'cluster/overload': ['lib/core/origin'],
  'cluster/repairs': ['lib/node/scrub', 'docs/alerts.yml'],
  'cluster/serve-tls': ['lib/net/tls', 'lib/tools/command/serve'],
  'cluster/observers': ['lib/core/members', 'lib/node/observer-writes.ts'],
  'cluster/jobs': ['lib/add-ons/lock'],
  'cluster/archive': ['lib/add-ons/archive'],
  'cluster/exchange': ['lib/add-ons/exchange'],
  'cluster/clients': ['lib/add-ons/client', 'lib/add-ons/serve'],
  'cluster/serve-command': ['lib/tools/command/serve', 'docs/backup.md'],
  'cluster/autopilot': ['lib/replicator/autopilot'],
  'cluster/rocksdb': ['lib/add-ons/compat'],
  'browser/batches': ['lib/base/page'],
  'browser/live': ['lib/add-ons/live', 'lib/base/page'],
  'browser/new-url': ['lib/add-ons/live', 'lib/base/page'],
  'browser/board': ['lib/browser', 'lib/base/page', 'examples/browser'],
  'browser/monitor': ['lib/add-ons/monitor'],
  'browser/data-page': ['lib/add-ons/data-page', 'lib/add-ons/http-api'],
  'browser/deployment': ['lib/add-ons/live', 'docs/live.md'],
  'browser/react': ['lib/add-ons/live/client', 'docs/react.md', 'test/support/react-guide.ts'],
  'browser/todos': ['lib/add-ons/live', 'examples/todos'],
  'browser/interruptions': ['lib/browser', 'lib/base/page', 'lib/add-ons/live/client'],
  'browser/insecure': ['lib/browser', 'lib/base/page', 'lib/add-ons/live/client'],
  'browser/tabs': ['lib/browser', 'lib/base/page'],
  'browser/redirects': ['lib/add-ons/adapters'],
  'interop/prometheus': ['lib/add-ons/monitor', 'docs/alerts.yml', 'docs/monitor.md'],
  'interop/rclone': ['lib/add-ons/folders', 'lib/add-ons/exchange', 'lib/add-ons/archive'],
  'level/trio-classic': ['lib/database'],
  'level/trio-memory': ['lib/database'],
  'level/rocksdb/wrapped': ['lib/database', 'lib/add-ons/compat'],
  'level/rocksdb/bare': ['lib/add-ons/compat'],
  'level/intercept-classic': ['lib/database'],
  'level/intercept-waiting': ['lib/database'],
  'released/compare/known-breaks': ['test/released/compare'],
  'sim/folder': ['lib/add-ons/exchange'],
  'unit/base/wait': ['lib/base/wait.ts', 'lib/base/error-reporter.ts'],
  'unit/node/images': ['lib/node/images'],
  'unit/replicator/autopilot/stores': ['lib/replicator/autopilot'],
  'unit/replicator/split-keys/seeds': ['lib/replicator/split-keys'],
  'unit/store/damage/matrix': ['lib/store'],
  'unit/database/differential': ['lib/database'],
  'unit/store/file-log': ['lib/store'],
  'unit/tools/command/sql': ['lib/tools/command/sql', 'lib/add-ons/http-api', 'docs/data.md'],
  'unit/tools/command/archive': ['lib/tools/command', 'lib/add-ons/archive'],
  'unit/add-ons/archive/any-loss': ['lib/add-ons/archive'],
  'unit/add-ons/archive/s3-proxy': ['lib/add-ons/folders'],
  'unit/add-ons/exchange/stream-sites': ['lib/add-ons/exchange'],
  'unit/add-ons/live/takeover': ['lib/add-ons/live', 'lib/base/page'],
  'unit/add-ons/exchange/api': ['lib/add-ons/exchange', 'docs/exchange.md'],
  'unit/add-ons/exchange/folder-large': ['lib/add-ons/exchange'],
  'unit/add-ons/exchange/rules': ['lib/add-ons/exchange'],
  'unit/add-ons/live/mutation-seeds': ['lib/add-ons/live'],
  'unit/add-ons/serve/memory': ['lib/add-ons/serve'],
  'unit/add-ons/compat/one-state': ['lib/add-ons/compat', 'lib/database'],
  'unit/add-ons/table/call-order': ['lib/add-ons/table', 'lib/replicator/transactions'],
  'cluster/restart-heap': ['lib/store', 'lib/database', 'lib/node/disk.ts', 'test/support/restart-process.ts'],
  'unit/add-ons/archive/s3': ['lib/add-ons/archive', 'lib/add-ons/folders'],
  ...Object.fromEntries(engineRuns.filter(run => !/\/(servers|suspension)$/.test(run)).map(run => [run, []]))
}

/** The files that CI may leave out whole. */
export const slowFiles: readonly string[] = Object.keys(subjects).map(testFile)

export const slowChecks: readonly SlowCheck[] = [
  ...releases.slice(0, -1).map(({ name }) => ({ name, paths: [...mixedClusterTests, 'lib/wire', 'lib/core/model'] })),
  ...releasesSince('0.5.0').slice(0, -1).map(release => ({ name: pairsCheckOf(release), paths: [...pairTests, ...pairSubject] })),
  ...Object.entries(subjects).map(([name, paths]) => ({ name, paths: [sourceOf(testFile(name)), ...paths] })),
  { name: 'managers', paths: ['scripts/check/package-managers.ts', 'package.json', 'lib/store', 'lib/add-ons/folders', 'lib/add-ons/archive', 'lib/tools/command/output.ts'] }
]

function testFile (name: string): string {
  return `test/${name}.test.ts`
}

/** The names of the checks that need not run. If git cannot tell the number or the changes, there are none. */
export function checksToLeaveOut (commitNumber: number | null, changedFiles: readonly string[] | null): string[] {
  if (commitNumber === null || changedFiles === null) return []
  const isChanged = (path: string): boolean => changedFiles.some(file => `${file}/`.startsWith(`${path}/`))
  return slowChecks.filter(({ paths }, i) => i % TURNS !== commitNumber % TURNS && !paths.some(isChanged)).map(({ name }) => name)
}
