import type { Mutant } from './index.ts'

const FOLDER = 'lib/replicator/read-cache'
const MODEL = 'test/unit/replicator/read-cache/model.test.ts'
const NODES = 'test/unit/replicator/read-cache/cache.test.ts'

export const readCacheMutants: readonly Mutant[] = [
  {
    name: 'read cache: a deletion leaves the value',
    file: 'lib/database/store-batch.ts',
    find: 'this.#cached?.add(key, value)',
    replace: 'if (value !== null) this.#cached?.add(key, value)',
    test: NODES
  },
  {
    name: 'read cache: the end of a large batch is not announced',
    file: 'lib/database/store-batch.ts',
    find: 'this.#cached?.add(key, value)',
    replace: 'if (this.#chained === null) this.#cached?.add(key, value)',
    test: NODES
  },
  {
    name: 'read cache: a page ignores pending writes',
    file: `${FOLDER}/read-cache.ts`,
    find: 'gate.passes ? null : gate.waitForRange(boundsOf(query))',
    replace: 'null',
    test: NODES
  },
  {
    name: "read cache: a page ignores its rows' pending writes",
    file: `${FOLDER}/read-cache.ts`,
    find: 'gate.passes ? null : gate.waitForKeys(join.items.map(({ id }) => keyOfId(id)))',
    replace: 'null',
    test: NODES
  },
  {
    name: 'read cache: a changed row counts as checked',
    file: `${FOLDER}/joins.ts`,
    find: ' && item.since <= version',
    replace: '',
    test: NODES
  },
  {
    name: 'read cache: a value is added while its key is being written',
    file: `${FOLDER}/read-cache.ts`,
    find: 'if (this.#written.mayHave(hash)) return false',
    replace: '',
    test: MODEL
  },
  {
    name: 'read cache: an old snapshot gets a newer value',
    file: `${FOLDER}/read-cache.ts`,
    find: ' || item.since > version',
    replace: '',
    test: MODEL
  },
  {
    name: 'read cache: a write leaves a range unchanged',
    file: `${FOLDER}/read-cache.ts`,
    find: 'this.#ranges.onWrite(changes, key, value)',
    replace: '',
    test: MODEL
  },
  {
    name: 'read cache: a range is added during a write',
    file: `${FOLDER}/read-cache.ts`,
    find: 'found === undefined && this.#writesInFlight === 0',
    replace: 'found === undefined',
    test: MODEL
  },
  {
    name: 'read cache: of two concurrent writes, the one that began last wins',
    file: `${FOLDER}/item.ts`,
    find: 'if (this.awaits !== null && this.awaits !== LOADING) return false',
    replace: '',
    test: MODEL
  },
  {
    name: 'read cache: a full range stays after a deletion',
    file: `${FOLDER}/ranges.ts`,
    find: 'entries.length < query.limit ? entries.toSpliced(at, 1) : null',
    replace: 'entries.toSpliced(at, 1)',
    test: MODEL
  }
]
