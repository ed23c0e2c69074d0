import type { Mutant } from './mutants.ts'

const test = 'test/sim/deferred.test.ts'

/** Bugs in deferred applies. */
export const deferralMutants: readonly Mutant[] = [
  {
    name: 'deferral: getSync() reads only the store',
    slow: true,
    file: 'lib/database/unapplied.ts',
    find: 'snapshot == null ? this.#current() :',
    replace: 'snapshot == null ? null :',
    test
  },
  {
    name: 'deferral: a snapshot has no overlay',
    slow: true,
    file: 'lib/database/intercept.ts',
    find: 'unapplied.pin(snapshot)',
    replace: '',
    test
  },
  {
    name: 'deferral: a later write overtakes a waiting read',
    slow: true,
    file: 'lib/core/core.ts',
    find: ' && !deferral.holdsWrites',
    replace: '',
    test
  },
  {
    name: 'deferral: a node that is not ready stops before it has applied',
    slow: true,
    file: 'lib/node/node.ts',
    find: ': core.applied === core.visible',
    replace: ': true',
    test
  }
]
