import test from 'tape'
import ts from 'typescript'
import { listFiles, readSource, walk } from './source.ts'

const timeout = 30_000
const writes = new Set(['_put', '_del', '_batch', '_chainedBatch', '_clear', '_write'])

/** The files that may name a private write method, with the reason. */
const allowed = {
  'lib/database/store-batch.ts': 'the one entry, which informs the read cache',
  'lib/database/intercept.ts': "replaces the methods, and hands the store's own to StoreBatch",
  'lib/database/batches.ts': 'watches the root of a replicated sublevel, which has no cache',
  'lib/database/root-guard.ts': 'guards the root of a replicated sublevel',
  'lib/database/write-calls.ts': 'calls the replacements, above the gate',
  'lib/database/options-probe.ts': 'probes a database of its own',
  'lib/replicator/autopilot/autopilot.ts': 'clears a store in memory, which has no cache'
}

test('only StoreBatch writes to a replicated store', { timeout }, async (t) => {
  const users = new Set<string>()
  for (const path of listFiles('lib').filter(path => /^lib\/(database|node|replicator|store)\/.*\.ts$/.test(path))) {
    walk(readSource(path).tree, node => {
      if (ts.isPropertyAccessExpression(node) && writes.has(node.name.text)) users.add(path)
    })
  }
  t.deepEqual([...users].sort(), Object.keys(allowed).sort())
})
