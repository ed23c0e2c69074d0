import type { Mutant } from './index.ts'

const KEYS = 'test/sim/conflict-keys.test.ts'
const CHANNELS = 'test/unit/add-ons/table/tracing.test.ts'

/** Each breaks the key of a conflict, or what a traced call reports. */
export const tracingMutants: readonly Mutant[] = [
  {
    name: 'tracing: a call names a key that only another call of its chain has read',
    file: 'lib/replicator/transactions/conflict-key.ts',
    find: ' && reads?.includes(key) === true',
    replace: '',
    test: KEYS
  },
  {
    name: 'tracing: a key is named that only has the hash of one that was read',
    file: 'lib/database/read-tracker.ts',
    find: ' && this.#hasBothHashes(key)',
    replace: '',
    test: KEYS
  },
  {
    name: 'tracing: a client gets the key of a conflict with the prefix of its root',
    file: 'lib/add-ons/serve/calls.ts',
    find: 'keys.map(stored => this.#rights.toClient(stored))',
    replace: '[...keys]',
    test: KEYS
  },
  {
    name: 'tracing: a key is named that was written before the snapshot',
    file: 'lib/node/write-history.ts',
    find: 'if (at <= position) return',
    replace: '',
    test: KEYS
  },
  {
    name: 'tracing: a node forgets the writes that it has applied',
    file: 'lib/node/node.ts',
    find: "if (input.type === 'applied') this.history.onApplied(applied)",
    replace: '',
    test: KEYS
  },
  {
    name: "tracing: an outer transaction renames an inner one's conflict",
    file: 'lib/replicator/transactions/conflict-key.ts',
    find: 'named.add(error)',
    replace: '',
    test: KEYS
  },
  {
    name: 'tracing: a reserved key is named',
    file: 'lib/replicator/transactions/conflict-key.ts',
    find: '!isReserved(key) && ',
    replace: '',
    with: [{ file: 'lib/node/write-history.ts', find: 'isReserved(key) || ', replace: '' }],
    test: KEYS
  },
  {
    name: 'tracing: only the first call of a batch learns of its wait',
    file: 'lib/base/batcher.ts',
    find: 'if (meter !== undefined) this.#open.meters.push(meter)',
    replace: 'if (meter !== undefined && index === 0) this.#open.meters.push(meter)',
    test: CHANNELS
  },
  {
    name: 'tracing: the result of a call is published',
    file: 'lib/base/tracing.ts',
    find: 'result = await call()',
    replace: 'return (result = await call())',
    test: CHANNELS
  },
  {
    name: 'tracing: the wait for a commit is not counted',
    file: 'lib/replicator/transactions/commit.ts',
    find: 'run.call.meter?.onWait(submitted.verdict)',
    replace: '',
    test: CHANNELS
  }
]
