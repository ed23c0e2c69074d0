import type { Mutant } from './index.ts'

export const storeMutants: readonly Mutant[] = [
  {
    name: 'store: a failed fsync is repeated',
    file: 'lib/files/disk.ts',
    find: "if ((error as Error).message !== 'Method not implemented.') throw error",
    replace: '',
    test: 'test/unit/store/file-handles.test.ts'
  },
  {
    name: "store: an old store's iterator keeps prefetched entries after a seek",
    file: 'lib/add-ons/compat/iterator.ts',
    find: 'this.#ahead = []\n',
    replace: '',
    test: 'test/unit/add-ons/compat/iterator.test.ts'
  },
  {
    name: 'store: the source of an image keeps its log forever',
    file: 'lib/node/images/source.ts',
    find: 'this.#pin(transfer, Infinity)',
    replace: '',
    test: 'test/unit/node/image-log.test.ts'
  },
  {
    name: 'store: a closed iterator keeps its native handle',
    file: 'lib/replicator/split-keys/native-handles.ts',
    find: 'fields[handle] = null',
    replace: '',
    test: 'test/unit/replicator/native-handles.test.ts'
  },
  {
    name: "store: deleted split keys count towards an iterator's limit",
    file: 'lib/replicator/split-keys/filtered-iterator.ts',
    find: ', limit: -1',
    replace: '',
    test: 'test/unit/replicator/split-keys/guard.test.ts'
  },
  {
    name: 'store: a table that LevelDB moves to another level is forgotten',
    file: 'lib/store/leveldb/manifest.ts',
    find: 'for (const table of added) tables.set',
    replace: 'for (const table of added) if (!deleted.includes(table.number)) tables.set',
    test: 'test/unit/store/manifest.test.ts'
  },
  {
    name: 'schema: a value goes down several versions in the wrong order',
    file: 'lib/add-ons/schema.ts',
    find: 'after(version).reverse()',
    replace: 'after(version)',
    test: 'test/unit/add-ons/schema.test.ts'
  },
  {
    name: 'store: a TTL that is set while the filter is rebuilt outlasts its key',
    file: 'lib/store/expiry-tracker.ts',
    find: 'if (this.#nextBits !== null) addTo(this.#nextBits, key)',
    replace: '',
    test: 'test/unit/store/expiry-tracker.test.ts'
  },
  {
    name: 'store: a later TTL in a batch delays the sweep for an earlier one',
    file: 'lib/store/expiry-tracker.ts',
    find: 'this.#pendingDeadline = Math.min(this.#pendingDeadline, going.at)',
    replace: 'this.#pendingDeadline = going.at',
    test: 'test/unit/store/expiry-tracker.test.ts'
  },
  {
    name: 'store: a transaction that has missed an overdue key commits',
    file: 'lib/node/requests.ts',
    find: ' || info.awaitsDeletion(reads, write.body)',
    replace: '',
    test: 'test/unit/node/overdue-keys.test.ts'
  },
  {
    name: 'store: a restarted node returns overdue keys',
    file: 'lib/core/members/log-clock.ts',
    find: 'Math.max(0, wall - time)',
    replace: '0',
    test: 'test/unit/node/overdue-keys.test.ts'
  },
  {
    name: 'store: the tables of a repaired directory stay misordered',
    file: 'lib/replicator/split-keys/store-check.ts',
    find: 'if (holders.length < 2) continue',
    replace: 'if (holders.length < 99) continue',
    test: 'test/unit/replicator/split-keys/read-check.test.ts'
  }
]
