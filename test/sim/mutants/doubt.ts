import type { Mutant } from './index.ts'
import type { Focus } from '../harness/settings.ts'
import { SMALL_LOG } from '../harness/settings.ts'

/** Clients that call their writes again and again, on nodes that go down. */
const repeating: Focus = { nodes: 3, durability: 'disk', repeats: 1, minConsensus: [1, 1, 1], keys: 2, thinkMs: 10, writeTimeoutMs: 300, failureTimeoutMs: 200, bandwidth: 100_000, delayMaxMs: 2, syncMs: 1, faults: { kill: 4, powerCut: 4, isolate: 1 } }
const asking: Focus = { ...repeating, repeats: 0, asks: 1 }

/** Bugs in what clients are told of writes that they have doubts about. */
export const doubtMutants: readonly Mutant[] = [
  {
    name: 'a write under the same key is made again',
    file: 'lib/core/commit/sequencer.ts',
    find: 'this.#keys.get(key)',
    replace: "this.#keys.get(key + '?')",
    focus: repeating
  },
  {
    name: 'the table of keys is not in copies',
    file: 'lib/core/log/apply-scheduler.ts',
    find: 'keys: [...this.#keys.entries(COPIED_KEYS_MAX)]',
    replace: 'keys: []',
    focus: { ...repeating, logBytesMax: SMALL_LOG, valueBytesMax: 20_000, operations: 400, keys: 5 }
  },
  {
    name: 'keys are forgotten at a restart',
    file: 'lib/store/recovery.ts',
    find: '=> withReplayed(keys, again)',
    replace: '=> withReplayed(new Map(), again)',
    focus: repeating,
    from: 29
  },
  {
    name: 'a key is forgotten when enough others have come, however soon',
    file: 'lib/core/model/idempotency.ts',
    find: 'if (this.#rows.size <= this.#recent.max && now - (first[1].at ?? since) < this.#recent.ms) break',
    replace: '',
    with: [{ file: 'lib/config/limits.ts', find: 'keys: { value: KEYS_MAX }', replace: 'keys: { value: 2 }' }],
    focus: repeating
  },
  {
    name: 'a skip is taken for committed',
    file: 'lib/core/model/origins.ts',
    find: "if (entry.kind === 'skip' && entry.reason !== 'repeated'",
    replace: "if (entry.kind === 'skip' && entry.reason === 'differs'",
    focus: asking,
    from: 94
  }
]
