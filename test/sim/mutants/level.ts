import { withinALease } from './focuses.ts'
import type { Mutant } from './index.ts'
import type { Focus } from '../harness/settings.ts'

/** Three nodes that are upgraded, and killed, all the time. */
const upgrading: Focus = { ...withinALease, brief: true, operations: 300, clientsPerNode: 1, thinkMs: 50, failureTimeoutMs: 60, upgrades: 4, faults: { kill: 3, isolate: 3 } }

/** Bugs in how a cluster of old and new nodes agrees on what may be used. */
export const levelMutants: readonly Mutant[] = [
  {
    name: 'what is new is used as soon as the coordinator knows it',
    file: 'lib/core/commit/sequencer.ts',
    find: 'append(level > 1 ?',
    replace: 'append((this.#host as unknown as { level: number }).level > 1 ?',
    focus: upgrading
  },
  {
    name: 'the level rises without the promise of all members',
    file: 'lib/core/views/next-view.ts',
    find: 'mayRise\n    ? upgradedVersions(previous, next.members.map(input.versionsOf))\n    :',
    replace: 'previous !== null\n    ? upgradedVersions(previous, promised.map(input.versionsOf))\n    :',
    focus: upgrading
  },
  {
    name: 'the level is forgotten at a restart',
    file: 'lib/store/recovery.ts',
    find: 'state.accepted = decodeView(value)',
    replace: 'state.accepted = { ...decodeView(value), level: 1, schema: 1 }',
    focus: upgrading
  }
]
