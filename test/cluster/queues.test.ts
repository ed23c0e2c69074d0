/** Webhooks from a queue, while a worker and the coordinator are killed. */
import { fork } from 'node:child_process'
import type { ServerResponse } from 'node:http'
import { join } from 'node:path'
import test from 'tape'
import { connect } from '../../lib/add-ons/client/index.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { serve } from '../support/admin.ts'
import { startCluster } from '../support/cluster/cluster.ts'
import { bundle } from '../support/cluster/compile.ts'
import { shortRunFlags } from '../support/node-flags.ts'
import { defer, eventually } from '../support/toolkit.ts'

const secret = 'the secret of the clients'
const JOBS = 60
const timeout = 300_000

test('only the jobs of a killed worker are delivered twice, and each result commits once', { timeout }, async (t) => {
  const cluster = await startCluster(t, { replicator: { secret: 'the secret of the members', minConsensus: 1 } })
  await cluster.ready()
  for (const node of cluster.nodes) await node.call('serve', secret)
  const peers = cluster.nodes.map(({ config: { host, port } }) => `${host}:${port}`)
  const db = connect({ peers, secret, timeoutMs: timeout })
  defer(t, () => db.close())

  /** For each job, the workers that have delivered it. */
  const deliveries = Array.from({ length: JOBS }, () => '')
  let held: ServerResponse[] | null = []
  const receiver = await serve(t, ({ url = '' }, response) => {
    const [, worker, job] = url.split('/')
    deliveries[Number(job)] += worker as string
    if (held?.push(response) === undefined) response.end()
  })
  const program = join(bundle({ worker: 'test/support/cluster/queue-worker.ts' }), 'worker.js')
  const start = (name: string, leaseMs: number) => {
    const options = { env: { ...process.env, LEASE_MS: String(leaseMs) }, execArgv: [...shortRunFlags] }
    const child = fork(program, [name, `http://${receiver}`, secret, ...peers], options)
    defer(t, () => { child.kill('SIGKILL') })
    return child
  }

  const hooks = queue(db, 'hooks')
  await db.transaction(tx => Promise.all(deliveries.map((_, job) => hooks.add(job, { tx }))))
  const victim = start('a', 2000)
  await eventually(() => held?.length === 4, timeout)
  // The survivor's lease outlasts any stall of the machine.
  start('b', timeout)
  await eventually(() => held?.length === 8, timeout)
  victim.kill('SIGKILL')
  await (await cluster.coordinatorOf(cluster.nodes[0]!)).kill()
  // So the survivor has to end its jobs during the failover.
  for (const response of held) response.end()
  held = null

  await eventually(async () => {
    const { waiting, running } = await hooks.counts()
    return waiting + running === 0
  }, timeout)
  t.deepEqual(deliveries.sort(), [...Array(4).fill('ab'), ...Array(JOBS - 4).fill('b')])
  t.deepEqual(await db.values({ gt: 'sent/', lt: 'sent0' }).all(), Array(JOBS).fill('b'))
})
