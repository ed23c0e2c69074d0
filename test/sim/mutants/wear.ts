import { changingWith, withinALease } from './focuses.ts'
import type { Mutant } from './index.ts'
import type { Focus } from '../harness/settings.ts'

/** Few writes, and no faults but those that never end. */
const calm: Focus = { ...withinALease, clientsPerNode: 1, operations: 20, failureTimeoutMs: 800, faults: {} }

/** What took months, or large data, to show itself. */
export const wearMutants: readonly Mutant[] = [
  {
    name: 'after a pause, a node counts everybody as heard',
    file: 'lib/core/core.ts',
    find: 'this.#parts.stallDetector.onTime(this.#now - before)',
    replace: 'this.#parts.stallDetector.onTime(this.#now - before)\n    if (this.#now - before > 200) this.#parts.failureDetector.forgive()',
    with: [
      { file: 'lib/core/members/failure-detector.ts', find: '  // Verdicts.', replace: '  forgive (): void { for (const record of this.#records.values()) Object.assign(record, { heard: this.#clock.awake, since: this.#clock.awake, waitedMs: 0, score: 0 }) }' }
    ],
    focus: { ...calm, chronic: { kind: 'stutter', whom: 'coordinator', forMs: 300, everyMs: 700, dead: true, twice: false } }
  },
  {
    name: 'a node counts as silent while it sends something large',
    file: 'lib/core/core.ts',
    find: 'for (const peer of receiving) failureDetector.onReceiving(peer)',
    replace: '',
    test: 'test/transcript/stalls.test.ts'
  },
  {
    name: 'what is submitted while the view changes is lost, however long it was on its way',
    file: 'lib/core/message-router.ts',
    find: 'if (coordinator === null && message.epoch < (role.coordinator?.view.epoch ?? 0)) {\n          role.coordinator?.onLateSubmit(from, message)\n        }',
    replace: '',
    test: 'test/transcript/stalls.test.ts'
  },
  {
    name: 'who is new believes in a million epochs only',
    file: 'lib/core/views/epochs.ts',
    find: 'if (knownView === null ? !isFounder : !knownView.members.includes(self)) return true',
    replace: '',
    focus: changingWith({}, { join: 4 }, { epochs: 2 ** 32, operations: 50, faults: {} })
  },
  {
    name: 'each start leaves a log file',
    file: 'lib/store/file-log.ts',
    find: 'const MERGE_SEGMENTS_MIN = 8',
    replace: 'const MERGE_SEGMENTS_MIN = Infinity',
    focus: { ...calm, log: 'files', logMoves: 0, logBytesMax: 2 ** 28, starts: 30 }
  }
]
