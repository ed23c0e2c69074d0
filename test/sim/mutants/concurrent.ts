import type { Mutant } from './index.ts'

const test = 'test/unit/concurrent/sample.test.ts'
const sharedRead = { file: 'lib/database/transacted-keys.ts', find: 'this.#records = reads()', replace: 'this.#records = this.#values', test }

/** Bugs that show only beside another call. */
export const concurrentMutants: readonly Mutant[] = [
  {
    name: 'concurrent: ifAbsent overwrites a key beside the read of a TTL',
    ...sharedRead,
    with: [{ file: 'lib/add-ons/client/reads.ts', find: '!areRecords || keys.every(isExpiryKey)', replace: 'true' }],
    failure: 'pairs, one transaction'
  },
  { name: 'concurrent: a merged read fails its assertion, and the lone reads succeed', ...sharedRead, failure: 'pairs, one transaction' },
  {
    name: 'concurrent: a client sees no TTL on a put of its shared commit',
    file: 'lib/add-ons/serve/reported-deadlines.ts',
    find: 'if (ttl === null) return undefined',
    replace: 'if (ttl?.deadline === undefined) return undefined',
    test,
    failure: 'pairs, retried'
  },
  {
    name: 'concurrent: a row keeps an estimated deadline, unlike its index entries',
    file: 'lib/add-ons/serve/writes.ts',
    find: 'const ttlMs = ttlBehind(view, age)',
    replace: 'const ttlMs = null',
    test,
    failure: 'pairs, retried'
  },
  {
    name: 'concurrent: a chain accepts a value that is too large if it overwrites it',
    file: 'lib/add-ons/client/chain.ts',
    find: 'if (runs.length === 1) return merged',
    replace: 'if (runs.length > 0) return merged',
    test,
    failure: 'a large value in a chain'
  }
]
