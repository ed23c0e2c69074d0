import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { encodePromise, promiseKey } from '../../../lib/store/layout.ts'

test('the last member of a cluster is ready also if the one before it was about to lead', { timeout: 60_000 }, async (t) => {
  const db = new MemoryLevel<string, string>()
  const before = Replicator(db)
  await before.put('k', 'v', { ttlMs: 1500 })
  // The cluster is so old that nothing is left to clear up at a start.
  for await (const { changes } of before.changes()) if (changes?.[0]?.type === 'del') break
  const { epoch, cluster, id } = before.stats()
  await before.release()

  // It has left, and had asked for a view that nobody has seen.
  const left = id.replace(/./g, 'f')
  const vow = { epoch: epoch + 1, to: left, members: [left, id].sort(), cluster }
  await db.batch([{ type: 'put', key: promiseKey, value: encodePromise(vow) }], { keyEncoding: 'view', valueEncoding: 'view' })
  const replicator = Replicator(db)
  await replicator.ready()
  t.ok(replicator.stats().epoch > epoch + 1)
  await replicator.close()
})
