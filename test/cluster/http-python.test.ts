import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import test from 'tape'
import { monitor } from '../../lib/add-ons/monitor/index.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { serve, startNode, TOKEN } from '../support/admin.ts'
import { manual } from '../support/toolkit.ts'

test("the manual's Python uses a table and a queue with a data token", { timeout: 60_000 }, async (t) => {
  const { replicator } = await startNode(t)
  const node = await serve(t, monitor(replicator, { dataTokens: [{ token: TOKEN }] }))
  const orders = table(replicator, 'orders', { key: ['id'], indexes: { byStatus: ['status'] } })
  const ids = Array.from({ length: 150 }, (_, i) => 100 + i)
  await orders.putMany(ids.map(id => ({ id, status: 'paid' })))
  const script = manual('docs/data.md').block('python').replace('localhost:9000', node)
  for (const run of ['the first run', 'a repeated run']) {
    const { stdout } = await promisify(execFile)('python3', ['-X', 'utf8', '-c', script], { env: { PATH: process.env.PATH, TOKEN, no_proxy: '*' } })
    t.equal(stdout, ['waiting', 17, ...ids, ''].join('\n'), run)
  }
  t.deepEqual(await orders.get(17), { id: 17, status: 'paid', name: 'Zoë' })
  t.deepEqual(await orders.check(), { rows: 151, missing: 0, stale: 0, duplicates: [], invalid: [] })
  t.deepEqual(await new Promise(resolve => { queue(replicator, 'mails').work(job => { resolve(job.payload) }) }), { order: 17 })
})
