import type { Mutant } from './index.ts'

export const erasureMutants: readonly Mutant[] = [
  {
    name: 'erasure: an erasure misses the indexes of a table in a sublevel',
    file: 'lib/replicator/erasure/index-keys.ts',
    find: '(![^!]+!)+',
    replace: '(![^!]+!)',
    test: 'test/unit/replicator/erasure/reach.test.ts'
  },
  {
    name: 'erasure: an erasure does not report the set-aside of a removed node',
    file: 'lib/replicator/erasure/local-erasure.ts',
    find: '(damaged|removed)',
    replace: 'damaged',
    test: 'test/unit/replicator/erasure/reach.test.ts'
  }
]
