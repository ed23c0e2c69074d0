import { withinALease } from './focuses.ts'
import type { Mutant } from './index.ts'
import type { Focus } from '../harness/settings.ts'
import { SMALL_LOG } from '../harness/settings.ts'

/** Three nodes that die and lose sight of one another, and programs that follow them. */
const following: Focus = { ...withinALease, clientsPerNode: 2, operations: 300, keys: 30, writeTimeoutMs: 2000, consumers: 4, faults: { kill: 2, cutLink: 1, isolate: 1 } }
/** The log does not reach back for long. */
const forgetting: Focus = { ...following, valueBytesMax: 5000, logBytesMax: SMALL_LOG }

/** What others have got wrong who tell of changes. */
export const feedMutants: readonly Mutant[] = [
  {
    name: 'the seam of state and changes: the last write is in neither',
    file: 'lib/replicator/feeds/follow.ts',
    find: 'first <= high;',
    replace: 'first < high;',
    focus: following
  },
  {
    name: 'the seam of state and changes: what was written while it was read comes again',
    file: 'lib/replicator/feeds/follow.ts',
    find: 'entries, next, high, time }',
    replace: 'entries, next, high: applied, time }',
    focus: following
  },
  {
    name: 'between two pieces, the first is not kept up to date',
    file: 'lib/replicator/feeds/follow.ts',
    find: 'writesUpTo(piece.high, [range[0], place.next])',
    replace: 'writesUpTo(piece.high, [range[0], range[0]])',
    focus: following
  },
  {
    name: 'an entry is told that may yet be cut',
    file: 'lib/replicator/feeds/hub.ts',
    find: 'return this.#node.core?.applied ?? 0',
    replace: 'return this.#node.core?.end ?? 0',
    focus: following
  },
  {
    name: 'a feed is told the time of an apply that is under way',
    file: 'lib/core/log/apply-scheduler.ts',
    find: 'return this.#timeApplied }',
    replace: 'return this.#lineage.stamp.time }',
    test: 'test/unit/core/apply-scheduler.test.ts'
  },
  {
    name: 'a copy that skips what it holds',
    file: 'lib/replicator/feeds/follow.ts',
    find: '        // A replaced log may still contain the cursor.\n        if (place !== null && !isKnown(place)) place = null',
    replace: '        if (place !== null && !isKnown(place)) place = at(hub.applied + 1, 0, place.next)',
    focus: forgetting
  },
  {
    name: 'a position in the middle of a group that stands for all of it',
    file: 'lib/replicator/feeds/follow.ts',
    find: 'group.first + index < first + skip',
    replace: 'skip > 0 && group.first === first',
    focus: following
  },
  {
    name: 'who moves to a node that is behind goes on there at once',
    file: 'lib/replicator/feeds/follow.ts',
    find: 'first > hub.base && first + skip - 1 <= hub.applied && ',
    replace: 'first > hub.base && ',
    with: [{ file: 'lib/node/reach-level.ts', find: 'node.requests.waitForAll()', replace: 'null as Promise<void> | null' }],
    focus: following
  },
  {
    name: 'the lines of the log are not applied again',
    file: 'lib/store/apply.ts',
    find: 'if (lineage.lines.length > 0) operations.push(',
    replace: 'if (lineage.lines.length > 1000) operations.push(',
    focus: { durability: 'disk', holes: true, faults: { powerCut: 10, powerCutAll: 1 } }
  }
]
