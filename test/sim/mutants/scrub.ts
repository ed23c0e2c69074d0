import type { Mutant } from './index.ts'

const cases = { test: 'test/sim/scrub.test.ts' }
const restarts = { test: 'test/sim/scrub-restarts.test.ts' }
const copies = { test: 'test/sim/unconfirmed.test.ts' }
const seeds = { test: 'test/sim/scrub-seeds.test.ts' }

/** Bugs in scrubs, and in the check of a snapshot transfer. */
export const scrubMutants: readonly Mutant[] = [
  {
    name: 'scrub: replicas are compared at different positions',
    file: 'lib/node/scrub/range-history.ts',
    find: 'const changes = this.changesUpTo(position)',
    replace: 'const changes: Change[] = []',
    ...seeds
  },
  {
    name: 'scrub: the history lacks expiry records',
    file: 'lib/node/scrub/range-history.ts',
    find: 'this.#changes.push([record, expiry, first + i])',
    replace: '',
    ...seeds
  },
  {
    name: 'scrub: a majority of those that answer decides',
    file: 'lib/node/scrub/comparer.ts',
    find: 'vote(replicas, majority(members),',
    replace: 'vote(replicas, majority([...replicas.keys()]),',
    ...cases
  },
  {
    name: 'scrub: a repair overwrites a newer write',
    file: 'lib/node/scrub/comparer.ts',
    find: ' && write === undefined',
    replace: '',
    ...cases
  },
  {
    name: 'scrub: a repaired TTL is not in the filter',
    file: 'lib/node/disk.ts',
    find: 'this.#expiryTracker.addRepaired(batch)',
    replace: 'false',
    ...cases
  },
  {
    name: 'scrub: an outvoted node goes on serving',
    file: 'lib/node/scrub/comparer.ts',
    find: 'this.#host.setDamaged(true)',
    replace: '',
    ...cases
  },
  {
    name: 'scrub: a restart ends a repair',
    file: 'lib/node/scrub/scrubber.ts',
    find: 'if (repair !== undefined) {',
    replace: 'if (repair !== undefined && false) {',
    ...restarts
  },
  {
    name: 'scrub: a transaction commits what it read before a repair',
    file: 'lib/node/requests.ts',
    find: 'reads.position <= info.repairedAt || ',
    replace: '',
    ...cases
  },
  {
    name: 'scrub: a copy is verified against its own source',
    file: 'lib/core/model/unconfirmed.ts',
    find: 'sources?.includes(id) === false',
    replace: 'true',
    with: [{ file: 'lib/core/catch-up/copy-check.ts', find: 'this.#sources?.has(peer) === false', replace: 'true' }],
    ...cases
  },
  {
    name: 'scrub: an unconfirmed copy outvotes a healthy member',
    file: 'lib/node/scrub/entries.ts',
    find: 'members.map(id => !unconfirmed.has(id))',
    replace: 'members.map(() => true)',
    test: 'test/sim/deployments.test.ts'
  },
  {
    name: 'scrub: a member that returns gives up its data for an unconfirmed copy',
    file: 'lib/core/catch-up/catch-up.ts',
    find: 'if (this.#avoidUnconfirmed(from)) return',
    replace: '',
    ...copies
  },
  {
    name: 'scrub: a restart confirms a copy',
    file: 'lib/core/catch-up/snapshot-installer.ts',
    find: 'this.#unconfirmed = unconfirmed ?? null',
    replace: 'this.#unconfirmed = null',
    ...copies
  },
  {
    name: 'scrub: an unconfirmed copy vouches for further copies',
    file: 'lib/core/catch-up/copy-check.ts',
    find: 'this.#unconfirmed.add(peer)',
    replace: '',
    ...copies
  }
]
