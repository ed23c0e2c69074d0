import type { Mutant } from './index.ts'

const commit = 'lib/add-ons/client/shared-commit.ts'
const writes = 'lib/add-ons/serve/writes.ts'

const bugs: Array<Omit<Mutant, 'test'>> = [
  {
    name: 'a run joins a commit that writes a key that it has read',
    file: commit,
    find: 'if (this.#written.has(name)) return true',
    replace: 'if (name === undefined) return true',
    with: [{ file: commit, find: 'call.joins && outside.divert(caller, run)', replace: 'false' }]
  },
  { name: 'a run joins a commit that writes into its range', file: commit, find: 'return ranges.length > 0 &&', replace: 'return false &&' },
  { name: 'the node ignores the keys that were read', file: writes, find: 'view.reads.onKey(rights.key(key))', replace: 'rights.key(key)' },
  { name: 'the node ignores the ranges that were read', file: writes, find: 'view.reads.onRange(range, false).end()', replace: 'view.reads.onRange(range, false)' },
  { name: 'the node takes its own mark', file: writes, find: 'readsAt([view.reads], mark, 0)', replace: 'readsAt([view.reads], serving.mark(), 0)' },
  { name: 'an aborted call is submitted', file: commit, find: 'if (caller.isEnded) discard(host, each)', replace: 'caller.isEnded = false\n    if (false) discard(host, each)' },
  { name: 'a conflict repeats the whole commit', file: commit, find: 'discard(host, each) : this.#submit([each])', replace: 'discard(host, each) : runAlone(host, each)' },
  { name: 'one refusal fails the whole commit', file: commit, find: "=== 'unknown' || runs.length === 1)", replace: "=== 'unknown' || true)" },
  { name: 'an unknown outcome is submitted again', file: commit, find: "(is.error.outcome === 'unknown' || runs.length === 1)", replace: '(runs.length === 1)' },
  { name: 'a commit waits for the slowest function', file: 'lib/add-ons/client/shared-snapshot.ts', find: 'else if (count === 1) void', replace: 'else if (count === 0) void' }
]

/** What breaks the promises of transactions that share a snapshot and a commit. */
export const sharingMutants: readonly Mutant[] =
  bugs.map(bug => ({ ...bug, name: `sharing: ${bug.name}`, test: 'test/sim/client-sharing.test.ts', slow: true }))
