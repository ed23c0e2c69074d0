import { withinALease } from './focuses.ts'
import type { Mutant } from './index.ts'
import type { Focus } from '../harness/settings.ts'

/** Three nodes on which little but transactions happens, and one of them dies now and then. */
const trading: Focus = { ...withinALease, clientsPerNode: 1, operations: 200, keys: 2, writeTimeoutMs: 2000, transactions: 3, repeats: 0.3, faults: { killCoordinator: 0.3 } }

/** Each breaks one of the rules of transactions. */
export const transactionMutants: readonly Mutant[] = [
  {
    name: 'transactions: an event overtakes that of a conditional write outside a transaction',
    file: 'lib/database/submission.ts',
    find: 'view.onSettle(resolve, () => {})',
    replace: '',
    test: 'test/unit/replicator/transactions/event-order.test.ts'
  },
  {
    name: 'transactions: an event overtakes that of a delayed write',
    file: 'lib/database/submission.ts',
    find: 'view.hasDelayedWrite = true',
    replace: '',
    test: 'test/unit/replicator/transactions/event-order.test.ts'
  },
  {
    name: 'a transaction that does not wait for what others were told',
    file: 'lib/node/reach-level.ts',
    find: 'node.requests.waitForAll()',
    replace: 'null as Promise<void> | null',
    focus: trading
  },
  {
    name: 'a snapshot under the name of a later state',
    file: 'lib/replicator/transactions/host.ts',
    find: 'this.position = core?.visible ?? 0',
    replace: 'this.position = core?.end ?? 0',
    focus: trading
  },
  {
    name: 'recent writes that begin with the first transaction',
    file: 'lib/core/commit/sequencer.ts',
    find: 'new RecentWrites(tail.base, tail.after(tail.base)',
    replace: 'new RecentWrites(0, []',
    focus: trading
  },
  {
    name: 'two of one group that read the same',
    file: 'lib/core/commit/sequencer.ts',
    find: 'this.#recent?.add(first + entries.length, entry)',
    replace: 'queueMicrotask(() => this.#recent?.add(first + entries.length, entry))',
    focus: trading
  },
  {
    name: 'a key that was looked up does not count',
    file: 'lib/database/transaction-view.ts',
    find: 'this.reads.onKey(key)',
    replace: '',
    focus: trading
  },
  {
    name: 'a range that was read to its end counts to its last key',
    file: 'lib/database/read-tracker.ts',
    find: 'else this.#to = this.#range[1]',
    replace: '',
    focus: trading
  },
  {
    name: 'a transaction that runs again when its outcome is unknown',
    file: 'lib/replicator/transactions/commit.ts',
    find: 'error.code === codes.conflict',
    replace: "(error.code === codes.conflict || error.outcome === 'unknown')",
    focus: { ...trading, writeTimeoutMs: 100, faults: { killCoordinator: 3 } }
  },
  {
    name: 'a transaction that is repeated, and told that it is another',
    file: 'lib/core/commit/sequencer.ts',
    find: 'reads !== undefined || first.digest',
    replace: 'first.digest',
    focus: { ...trading, repeats: 1, writeTimeoutMs: 100, faults: { cutLink: 1, isolate: 4 } }
  },
  {
    name: 'several transactions with the reads of the first',
    file: 'lib/replicator/transactions/commit.ts',
    find: 'readsAt(runs.slice(free.length)',
    replace: 'readsAt(runs.slice(free.length, free.length + 1)',
    focus: trading
  },
  {
    name: 'what those have read that threw is not looked at',
    file: 'lib/replicator/transactions/commit.ts',
    find: 'readsAt(runs.slice(free.length)',
    replace: "readsAt(runs.slice(free.length).filter(({ result }, i) => i === 0 || 'value' in result)",
    test: 'test/sim/thrown-reads.test.ts'
  },
  {
    name: 'a transaction that reads what was read before it was called',
    file: 'lib/replicator/transactions/lane.ts',
    find: ' || (next.entered > known && (claimed !== null || !state.isCurrent))',
    replace: '',
    focus: { ...trading, transactions: 8, repeats: 0, thinkMs: 1, faults: {} }
  },
  {
    name: 'an error that is told before it is decided',
    file: 'lib/replicator/transactions/lane.ts',
    find: 'if (run.writes) writes.take(run.view.writes)',
    replace: 'if (run.writes) writes.take(run.view.writes)\n      else next.resolve(run.result)',
    focus: trading
  },
  {
    name: 'a link of a chain that commits without the one before',
    file: 'lib/core/commit/sequencer.ts',
    find: 'this.#link?.origin === origin && this.#link.number === reads.link.number - 1',
    replace: 'true',
    focus: { ...trading, transactions: 8, repeats: 1, thinkMs: 1, faults: {} }
  },
  {
    name: 'what is older than all that is known of recent writes counts as unchanged',
    file: 'lib/core/commit/recent-writes.ts',
    find: 'if (position < this.#base) return true',
    replace: '',
    focus: trading
  },
  {
    name: 'a range counts from the first key that was found',
    file: 'lib/database/read-tracker.ts',
    find: 'if (compareBytes(key, this.#to) >= 0) this.#to = successorOf(key)',
    replace: 'if (!this.#reverse && compareBytes(this.#to, this.#range[0]) === 0) this.#from = key\n    if (compareBytes(key, this.#to) >= 0) this.#to = successorOf(key)',
    focus: trading
  },
  {
    name: 'whoever holds a part says that nothing is elsewhere',
    file: 'lib/database/transaction-view.ts',
    find: 'if (!isInPrefix(this.#replicatedPrefix, key)) throw notHeldError()',
    replace: '',
    focus: { ...trading, keys: 5, observers: { count: 2, knows: 'all', own: false, wipes: 0, walls: 0, images: 0, partial: 2 } }
  },
  {
    name: 'without snapshots, what was read at several moments is told',
    file: 'lib/replicator/transactions/commit.ts',
    find: 'state.snapshot !== null && ',
    replace: 'state.line !== "" && ',
    focus: { ...trading, plainStores: true }
  }
]
