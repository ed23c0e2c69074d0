import type { Mutant } from './index.ts'
import type { Focus } from '../harness/settings.ts'

/** Nodes that die while they archive, and a folder that loses what it is given. */
const archiving: Focus = {
  archive: true,
  nodes: 3,
  minConsensus: [1, 1, 1],
  durability: 'disk',
  brief: false,
  foundingData: false,
  logBytesMax: 2 ** 20,
  keys: 20,
  valueBytesMax: 10,
  thinkMs: 100,
  writeTimeoutMs: 2000,
  failureTimeoutMs: 1000,
  delayMaxMs: 0.5,
  bandwidth: 100_000,
  syncMs: 0.1,
  faults: { kill: 0.3 }
}

const stops = 'test/sim/archive-stops.test.ts'
const snapshots = 'test/sim/archive-snapshots.test.ts'

/** Mistakes in what an archive takes for kept, and in how one goes on behind another. */
export const archiveMutants: readonly Mutant[] = [
  {
    name: 'an archive that takes its own files for granted',
    file: 'lib/add-ons/archive/inventory.ts',
    find: 'await this.#assertReadable(expected.filter(({ name }) => !names.has(name)), end)',
    replace: '',
    test: 'test/unit/add-ons/archive/safe.test.ts'
  },
  {
    name: 'a node that does not write takes the archive for complete',
    file: 'lib/add-ons/archive/rounds.ts',
    find: 'if (!this.#running && !helps) return isStored',
    replace: 'if (!this.#running) return true',
    focus: archiving
  },
  {
    name: 'an archive that ends without a last round',
    file: 'lib/add-ons/archive/rounds.ts',
    find: 'const wanted = isLast ||',
    replace: 'if (isLast) return\n        const wanted = isLast ||',
    focus: archiving
  },
  {
    name: 'an archive that goes on behind the newest file, whatever is missing before it',
    file: 'lib/add-ons/archive/catalog.ts',
    find: 'ends.find(({ end }) => end.number + 1 >= logStart) ?? ends.at(-1)',
    replace: 'ends.at(-1)',
    focus: archiving,
    from: 35
  },
  {
    name: 'a state that was kept in half is a history of its own',
    file: 'lib/add-ons/archive/inventory.ts',
    find: 'this.loose = all.heads',
    replace: 'this.loose = catalog.heads',
    focus: archiving,
    from: 75
  },
  {
    name: 'logs that end at the last write when an archive closes',
    file: 'lib/add-ons/archive/writer.ts',
    find: 'const evenIfEmpty = toEnd ||',
    replace: 'const evenIfEmpty =',
    test: stops
  },
  {
    name: 'logs that end before the newest snapshot',
    file: 'lib/add-ons/archive/writer.ts',
    find: 'if (item.number >= state) return',
    replace: 'if (false) return',
    test: stops
  },
  {
    name: 'logs that skip a line without writes',
    file: 'lib/add-ons/archive/spool.ts',
    find: 'return this.flush(evenIfEmpty)',
    replace: 'return this.flush()',
    test: stops,
    failure: 'the names alone prove one history'
  },
  {
    name: 'a loose end that only the writer links',
    file: 'lib/add-ons/archive/rounds.ts',
    find: 'if (!this.#running && !helps) await',
    replace: 'if (false) await',
    test: stops
  },
  {
    name: 'a new member that stores no log before its snapshot',
    file: 'lib/add-ons/archive/rounds.ts',
    find: 'if (isAfterGap) await',
    replace: 'if (false) await',
    test: stops
  },
  {
    name: 'a first snapshot for which nobody keeps the log',
    file: 'lib/replicator/kernel/log-hold.ts',
    find: '    node.pin(this, position)',
    replace: '',
    test: snapshots
  },
  {
    name: 'a hold of the log that ends before the logs have caught up',
    file: 'lib/add-ons/archive/writer.ts',
    find: 'const CAUGHT_UP_SHARE = 1 / 16',
    replace: 'const CAUGHT_UP_SHARE = Infinity',
    test: snapshots
  },
  {
    name: 'a hold of the log without a bound',
    file: 'lib/replicator/kernel/log-hold.ts',
    find: ' || isLogTooLong(node.core, settings, held.copyBytes)',
    replace: '',
    test: snapshots
  },
  {
    name: 'a gap in an archive that is not reported',
    file: 'lib/add-ons/archive/rounds.ts',
    find: '    else this.#gaps.report(gap)',
    replace: '',
    test: snapshots
  },
  {
    name: 'a gap that is reported without a look at the logs of other writers',
    file: 'lib/add-ons/archive/rounds.ts',
    find: '(isLong || this.#inventory.chainEnd !== null) &&',
    replace: 'isLong &&',
    test: snapshots
  },
  {
    name: 'a new member reports the gap that the others close',
    file: 'lib/add-ons/archive/rounds.ts',
    find: 'this.#gaps.suspect(gap)',
    replace: 'this.#gaps.report(gap)',
    test: stops
  },
  {
    name: "archive: the dump of a client's sublevel lacks its TTLs",
    file: 'lib/add-ons/archive/ttls.ts',
    find: '[Buffer.concat([prefix, key]), value]',
    replace: '[key, value]',
    test: 'test/unit/add-ons/archive/dump.test.ts'
  },
  {
    name: 'restore: its writes are not fenced',
    file: 'lib/node/requests.ts',
    find: 'if (fence != null) return fence(body, key)',
    replace: '',
    test: 'test/sim/late-writes.test.ts'
  },
  {
    name: 'restore: a write that races with its start is acknowledged',
    file: 'lib/core/origin/submissions.ts',
    find: 'submission.isRefusedAt?.(submission.write.body, position) === true',
    replace: 'false',
    test: 'test/sim/restore-storm.test.ts'
  },
  {
    name: 'restore: a read that has waited passes an unfinished one',
    file: 'lib/node/reads.ts',
    find: 'onDue?.()',
    replace: '',
    test: 'test/sim/restore-storm.test.ts'
  }
]
