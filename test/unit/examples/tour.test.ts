import test from 'tape'
import type { Cluster } from '../../../examples/cluster/cluster.ts'
import { tour } from '../../../examples/cluster/tour.ts'

test('the tour fails when a read succeeds with the wrong value', { timeout: 30_000 }, async (t) => {
  // Two nodes that acknowledge every write, and store none.
  const nodes = ['a', 'b'].map((name) => ({ name, isWitness: false, call: async () => undefined }))
  const cluster = { nodes, hint: '', isSites: false, node: (name: string) => nodes.find((node) => node.name === name) }
  const lines: string[] = []

  const outcome = await tour(cluster as unknown as Cluster, (line) => { lines.push(line) })
  t.same(outcome, { ok: false, text: 'tour: failed: "get b greeting" should give hello' })
  t.is(lines.at(-1), '  get b greeting: not found', 'no step follows')
})
