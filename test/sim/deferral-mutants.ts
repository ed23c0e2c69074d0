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
    name: 'deferral: a node that fails waits for only one apply',
    slow: true,
    file: 'lib/node/disk.ts',
    find: 'for (let last = null; last !== this.#applying;) await (last = this.#applying)',
    replace: 'await this.#applying',
    test
  },
  {
    name: 'deferral: the local log ends at what is applied',
    slow: true,
    file: 'lib/feeds/log-feed.ts',
    find: 'if (isLocal) await hub.reach(hub.visible)',
    replace: '',
    test
  },
  {
    name: 'deferral: an exchange takes deferred writes for new ones',
    slow: true,
    file: 'lib/kernel.ts',
    find: 'core?.visible ?? -1',
    replace: 'core?.applied ?? -1',
    test
  }
]
