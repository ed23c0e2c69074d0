import type { Mutant } from './index.ts'

export const monitorMutants: readonly Mutant[] = [
  {
    name: 'monitor: a warning hides bad health',
    file: 'lib/add-ons/monitor/health.ts',
    find: "['bad', 'fair']",
    replace: "['fair', 'bad']",
    test: 'test/unit/add-ons/monitor/report.test.ts'
  },
  {
    name: "monitor: a metric's label has only its first newline escaped",
    file: 'lib/add-ons/monitor/exposition.ts',
    find: '.replaceAll(',
    replace: '.replace(',
    test: 'test/unit/add-ons/monitor/metrics.test.ts'
  },
  {
    name: 'monitor: the monitor reports its first reading of the disk forever',
    file: 'lib/add-ons/monitor/disk.ts',
    find: '.finally(() => { pendingQueries.delete(db) })',
    replace: '',
    test: 'test/unit/add-ons/monitor/metrics.test.ts'
  }
]
