import type { Mutant } from './index.ts'

const folder = 'lib/run'
const test = 'test/unit/run/program.test.ts'
const healthTest = 'test/unit/run/health-watch.test.ts'

/** Bugs of `quorum-level run`. */
export const programMutants: readonly Mutant[] = [
  {
    name: 'program: a watcher that still has a child counts as a crash',
    file: `${folder}/processes/wrappers.ts`,
    find: ' && !all.some(({ parent }) => parent === one.pid)',
    replace: '',
    test: 'test/unit/run/processes.test.ts'
  },
  {
    name: 'program: a held caller loses its first bytes',
    file: `${folder}/forward/caller.ts`,
    find: 'for (const chunk of early) program.write(chunk)',
    replace: 'for (const chunk of early.slice(1)) program.write(chunk)',
    test: 'test/unit/run/forward/streams.test.ts'
  },
  {
    name: 'program: two directories share a name',
    file: 'lib/tools/command/program/flags.ts',
    find: 'if (twice !== undefined) throw',
    replace: 'if (twice === null) throw',
    test
  },
  {
    name: 'program: a scan keeps the cursor of a replaced snapshot',
    file: `${folder}/iterator.ts`,
    find: 'idle?.snapshot === snapshot',
    replace: 'idle !== undefined',
    test
  },
  {
    name: 'program: a read overtakes an earlier write',
    file: `${folder}/session.ts`,
    find: 'const followsWrites = running.writes > 0 &&',
    replace: 'const followsWrites = running.writes < 0 &&',
    test
  },
  {
    name: 'program: clear() deletes a later write',
    file: `${folder}/steps.ts`,
    find: 'isBarrier: true, clears: bounds.options, ',
    replace: '',
    test
  },
  {
    name: 'program: a write that the node refuses ends the program',
    file: `${folder}/steps.ts`,
    find: ', rethrowRefusal)',
    replace: ')',
    test
  },
  {
    name: 'program: a machine without a lease answers gets',
    file: `${folder}/local-reads.ts`,
    find: ' || !this.#currency.isCurrent(keys)',
    replace: '',
    test
  },
  {
    name: 'program: a machine without a lease answers from an iterator',
    file: `${folder}/steps.ts`,
    find: 'await reads.untilCurrent()\n      return page',
    replace: 'return page',
    test
  },
  {
    name: 'program: a term does not finish an interrupted destroy()',
    file: `${folder}/directories.ts`,
    find: "if (state === 'destroyed') await directories.#deleteEntries(name)",
    replace: "if (state === 'destroyed') catalog.directories.delete(name)",
    test
  },
  {
    name: 'program: an adopted directory loses its CURRENT',
    file: `${folder}/placeholder.ts`,
    find: 'name === ORIGINAL_CURRENT || TABLE.test(name))) return',
    replace: 'TABLE.test(name))) return',
    test
  },
  {
    name: 'program: a snapshot is shared across a write',
    file: `${folder}/snapshots.ts`,
    find: 'this.#newest?.position === position &&',
    replace: 'this.#newest !== undefined &&',
    test
  },
  {
    name: 'program: an iterator shares a snapshot that lacks a write in its range',
    file: `${folder}/snapshots.ts`,
    find: ' && !this.#omitted.some(isRead)',
    replace: '',
    test
  },
  {
    name: 'program: a read passes a write that waits for clear()',
    file: `${folder}/postponed.ts`,
    find: 'this.#keys.has(key) || ',
    replace: '',
    test
  },
  {
    name: 'program: a write does not revoke the lease of shared reads',
    file: 'lib/replicator/kernel/currency.ts',
    find: 'core.end === end && ',
    replace: '',
    test: 'test/unit/run/shared-reads.test.ts'
  },
  {
    name: 'program: each write of a clear() has the whole limit',
    file: `${folder}/clear.ts`,
    find: 'limit -= deletions.length',
    replace: '',
    test
  },
  {
    name: 'program: gt takes precedence over gte',
    file: `${folder}/preload/ranges.ts`,
    find: "bound('gte') ?? bound('gt')",
    replace: "bound('gt') ?? bound('gte')",
    test
  },
  {
    name: 'program: a successor with a failing status holds its callers',
    file: `${folder}/term-reporter.ts`,
    find: ' && !isHealthy && !isTolerated',
    replace: ' && !isHealthy',
    test: healthTest
  },
  {
    name: 'program: a pass after an outage counts as a slow start',
    file: `${folder}/health-watch.ts`,
    find: 'isHolding ? askedAt : undefined',
    replace: 'firstPassAt ?? askedAt',
    test: healthTest
  },
  {
    name: 'program: a 429 counts as a pass',
    file: `${folder}/health-watch.ts`,
    find: 'if (!isRateLimited) failures.count',
    replace: 'failures.count',
    test: healthTest
  },
  {
    name: 'program: a freeze of the machine counts as a hang',
    file: `${folder}/awake-clock.ts`,
    find: 'Math.min(this.#time.now() - began, timeoutMs)',
    replace: 'this.#time.now() - began',
    test: healthTest
  }
]
