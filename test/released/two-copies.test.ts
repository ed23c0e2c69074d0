/** An add-on of this version on a node or client from another copy of the package, in one process. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { releasedPackage } from '../support/packages.ts'
import { OLDEST_MIXED } from '../support/releases.ts'
import { secrets } from '../support/served.ts'
import { defer, eventually } from '../support/toolkit.ts'

test('a queue works in the transactions of another copy of the package', { timeout: 120_000 }, async (t) => {
  const { Replicator, connect, serve } = await releasedPackage(OLDEST_MIXED)
  const db = new MemoryLevel()
  const node = Replicator(db, { secret: secrets.members })
  defer(t, () => db.close())
  serve(node, { clients: [{ secret: secrets.all }] })
  const { address } = await node.listen(0, '127.0.0.1')
  const client = connect({ peers: [address], secret: secrets.all, timeoutMs: 60_000, failureTimeoutMs: 30_000 })
  defer(t, () => client.close())

  for (const [name, owner] of [['node', node], ['client', client]] as const) {
    const jobs = queue<string>(owner, name)
    await jobs.add('a', { group: 'g' })
    // On a client, these calls prefetch the group's last number, which each of them then changes.
    await owner.transaction(tx => Promise.all(['b', 'c', 'd'].map(id => jobs.add(id, { tx, id, group: 'g' }))))
    await jobs.add('D', { id: 'd', group: 'g', replace: true })
    t.ok(await jobs.cancel('c'), `${name}: a job is cancelled`)
    const worker = jobs.work(({ payload }) => async tx => { await tx.put(name, (await tx.get(name) ?? '') + payload) })
    await eventually(async () => (await db.get(name))?.endsWith('D') === true)
    await worker.close()
    t.equal(await db.get(name), 'abD', `${name}: the other jobs run once, in order`)
  }
})
