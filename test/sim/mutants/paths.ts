import type { Mutant } from './index.ts'

const test = 'test/unit/paths/database.test.ts'
const transactions = 'test/unit/paths/transactions.test.ts'
const lagging = 'test/unit/paths/lagging-observer.test.ts'

/** Bugs in one path of a call, which the comparison of paths has to find. */
export const pathMutants: readonly Mutant[] = [
  {
    name: 'paths: an eventual node sends no deletions',
    file: 'lib/add-ons/exchange/local.ts',
    find: 'else write(draft, slot, put, Math.max(1, time))',
    replace: 'else if (put !== null) write(draft, slot, put, Math.max(1, time))',
    test,
    failure: 'eventual'
  },
  {
    name: 'paths: clear() of an observer ignores reverse',
    file: 'lib/database/range-reads.ts',
    find: 'const { reverse, limit, snapshot } = options',
    replace: 'if (this.#gate.isObserver) options = { ...options, reverse: false }\n    const { reverse, limit, snapshot } = options',
    with: [{
      file: 'lib/replicator/wrap-store.ts',
      find: 'intercept(db, gate, {',
      replace: "intercept(db, Object.assign(gate, { isObserver: settings.role === 'observer' }), {"
    }],
    test,
    failure: 'observer: clear({ limit: 1, reverse: true })'
  },
  {
    name: 'paths: a batch takes a run that has read what an earlier one writes',
    file: 'lib/add-ons/queue/worker/recorded-run.ts',
    find: '[...run.#reads.keys.values()].some(isWritten)',
    replace: 'false',
    test: transactions,
    failure: 'shared results'
  },
  {
    name: 'paths: write() of a chained batch ignores ephemeral',
    file: 'lib/database/replica-chained-batch.ts',
    find: 'lifetimeOf(options.ttlMs, options.ephemeral)',
    replace: 'lifetimeOf(options.ttlMs, undefined)',
    test,
    failure: 'ephemeral keys'
  },
  {
    name: 'paths: seek() of a client ignores its keyEncoding',
    file: 'lib/add-ons/client/iterator.ts',
    find: '  _seek (target: Data): void {',
    replace: '  seek (target: Data): void { super.seek(target) }\n\n  _seek (target: Data): void {',
    test,
    failure: 'client: (it => (it.seek('
  },
  {
    name: 'paths: get() of a table on a client ignores defaults',
    file: 'lib/add-ons/table/table.ts',
    find: 'tx.get<string, Row>(stored, { db }))\n    if (defaults)',
    replace: 'tx.get<string, Row>(stored, { db }))\n    if (defaults && !this.#storage.handle.isClient)',
    test: transactions,
    failure: 'on a client'
  },
  {
    name: 'paths: del() of a mutator ignores its condition',
    file: 'lib/add-ons/live/confine.ts',
    find: 'tx.del(within(key, options), { ...options, db })',
    replace: 'tx.del(within(key, options), { keyEncoding: options.keyEncoding, db })',
    test: transactions,
    failure: 'mutator on a'
  },
  {
    name: 'paths: a lagging observer ends a write on its own state',
    file: 'lib/replicator/transactions/commit.ts',
    find: ' && !isStaleWrite(host, run)',
    replace: '',
    test: lagging,
    failure: 'case'
  },
  {
    name: 'paths: a lagging observer fails a job on its own state',
    file: 'lib/add-ons/queue/worker/shared-results.ts',
    find: 'run.isWrite && storage.handle.isObserver',
    replace: 'false',
    test: lagging,
    failure: 'results'
  },
  {
    name: 'paths: a lagging observer validates a failed condition for ever',
    file: 'lib/replicator/transactions/commit.ts',
    find: ' && !call.hasLoggedConflict',
    replace: '',
    test: lagging
  }
]
