import type { Mutant } from './index.ts'

const readCheck = { file: 'lib/replicator/split-keys/read-check.ts', test: 'test/unit/replicator/split-keys/read-check.test.ts' }
const largeData = 'test/unit/node/large-data.test.ts'

/** Bugs in the shortcuts that keep costs independent of the size of the database. */
export const sizeMutants: readonly Mutant[] = [
  {
    ...readCheck,
    name: 'the read check skips a displaced key among deleted ones',
    find: 'found[i] !== undefined',
    replace: 'false'
  },
  {
    ...readCheck,
    name: 'the read check gets every key that it passes',
    find: 'const suspects = [...obsolete.values()]',
    replace: 'const suspects = [...obsolete.values(), ...entries]'
  },
  {
    name: "db.close() waits for a founder's digest",
    file: 'lib/node/node.ts',
    find: 'this.#events.onSlowStart()',
    replace: '',
    test: largeData
  }
]
