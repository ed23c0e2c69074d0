import type { Mutant } from './index.ts'

const test = 'test/sim/deferred.test.ts'

/** Bugs in deferred applies. */
export const deferralMutants: readonly Mutant[] = [
  {
    name: 'deferral: getSync() reads only the store',
    file: 'lib/database/unapplied.ts',
    find: 'snapshot == null ? this.#current() :',
    replace: 'snapshot == null ? null :',
    test
  },
  {
    name: 'deferral: a snapshot has no overlay',
    file: 'lib/database/intercept.ts',
    find: 'unapplied.pin(snapshot)',
    replace: '',
    test
  },
  {
    name: 'deferral: a transaction reads only the store',
    file: 'lib/replicator/transactions/host.ts',
    find: 'this.overlay = held?.overlay ?? null',
    replace: 'this.overlay = null',
    test
  },
  {
    name: 'deferral: the overlay of a running transaction grows',
    file: 'lib/database/unapplied.ts',
    find: 'last.holders++',
    replace: '',
    test
  },
  {
    name: 'deferral: the TTL of an unapplied put starts again',
    file: 'lib/database/unapplied.ts',
    find: 'op.deadline = (stamp?.age ?? 0) + op.lasts',
    replace: 'void stamp',
    test
  },
  {
    name: 'deferral: a transaction misses an unapplied idempotency key',
    file: 'lib/replicator/transactions/host.ts',
    find: 'entry.key === key',
    replace: 'false',
    test
  },
  {
    name: 'deferral: reads from an overlay never yield',
    file: 'lib/database/unapplied.ts',
    find: '++reads % READS_PER_TURN === 0',
    replace: '++reads < 0',
    test
  },
  {
    name: 'deferral: a later write overtakes a waiting read',
    file: 'lib/core/origin/submissions.ts',
    find: 'if (submission.afterRead > this.#issuedReads) break',
    replace: '',
    test
  },
  {
    name: 'deferral: a read returns a write that is not committed',
    file: 'lib/node/pending-reads.ts',
    find: 'if (position <= core.visible) return this.#yield()',
    replace: 'if (position > 0) return this.#yield()',
    test
  },
  {
    name: 'deferral: a read returns a write that was cut',
    file: 'lib/node/pending-reads.ts',
    find: 'return core.cuts === cuts',
    replace: 'return cuts >= 0',
    test
  },
  {
    name: 'deferral: a read mixes values of the log with later ones of the store',
    file: 'lib/node/pending-reads.ts',
    find: 'if (position === 0) continue',
    replace: 'if (position === 0) { operations.length++; continue }',
    with: [{
      file: 'lib/database/point-reads.ts',
      find: 'return confirmed.then(isConfirmed => {',
      replace: 'return Promise.all([fill(keys, Array.from(operations, (op, i) => op && { value: values[i] }), read), confirmed])' +
        '.then(([values, isConfirmed]) => {'
    }],
    test: 'test/sim/one-state.test.ts'
  },
  {
    name: 'deferral: a short range keeps a write that was cut',
    file: 'lib/database/range-reads.ts',
    find: 'merged ?? over([])',
    replace: 'merged ?? over(lookup.operations)',
    test
  },
  {
    name: 'deferral: a feed waits for the next tick',
    file: 'lib/replicator/feeds/hub.ts',
    find: 'if (groups.some(group => this.#isWatched(group))) this.#needed = end',
    replace: '',
    test
  },
  {
    name: 'deferral: a node that fails waits for only one apply',
    file: 'lib/node/disk.ts',
    find: 'for (let last = null; last !== this.#applying;) await (last = this.#applying)',
    replace: 'await this.#applying',
    test
  },
  {
    name: 'deferral: the local log ends at what is applied',
    file: 'lib/replicator/feeds/log-feed.ts',
    find: 'await hub.reach(hub.visible)',
    replace: 'await hub.reach(0)',
    test
  },
  {
    name: 'deferral: an exchange takes deferred writes for new ones',
    file: 'lib/replicator/kernel/kernel.ts',
    find: 'core?.visible ?? -1',
    replace: 'core?.applied ?? -1',
    test
  },
  {
    name: 'deferral: the end of a session is deferred',
    file: 'lib/core/log/deferral.ts',
    find: "kind === 'write' || kind === 'skip'",
    replace: "kind === 'write' || kind === 'skip' || kind === 'end'",
    test,
    failure: 'the entry that ends it is applied'
  },
  {
    name: 'deferral: a closing owner overlooks its deferred ephemeral put',
    file: 'lib/node/node.ts',
    find: '    this.#loop.flush(false)\n    await this.settle()\n',
    replace: '    this.#loop.flush(false)\n',
    test,
    failure: 'the key is gone'
  },
  {
    name: 'deferral: a fencing token is the applied position',
    file: 'lib/add-ons/handle/replicator-handle.ts',
    find: 'return this.#replicator.stats().applied',
    replace: 'return requireKernel(this.#replicator).currentPosition ?? 0',
    test,
    failure: 'each token lies after the previous release'
  },
  {
    name: 'deferral: an owner of ephemeral keys applies each write at once',
    file: 'lib/core/core.ts',
    find: '!this.observes && !source.hasWaitingRequests',
    replace: '!this.observes && !source.hasWaitingRequests && !this.ownership.isActive',
    test: 'test/unit/add-ons/lock/direct-commit.test.ts',
    failure: 'the applies are deferred'
  }
]
