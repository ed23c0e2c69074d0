import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { defer, eventually } from '../../../support/toolkit.ts'

const large = 'x'.repeat(100_000)

test('add() loads neither the jobs of its group nor a dead job with its id', { timeout: 120_000 }, async t => {
  const db: any = new MemoryLevel()
  let loaded = 0
  for (const name of ['_get', '_getMany']) {
    const read = db[name].bind(db)
    db[name] = async (...args: unknown[]) => {
      const result = await read(...args)
      for (const value of [result].flat()) loaded += value?.length ?? 0
      return result
    }
  }
  const node = Replicator(db, { name: 'a', peers: [], minConsensus: 0, consistency: 'strong', writeTimeoutMs: 60_000 })
  defer(t, () => db.close())
  const jobs = queue(node, 'jobs', { attempts: 1 })
  await jobs.add(large, { id: 'dead' })
  const worker = jobs.work(() => { throw new Error('no') }, { onError () {} })
  await eventually(async () => (await jobs.counts()).dead === 1)
  await worker.close()
  for (let i = 0; i < 5; i++) await jobs.add(large, { group: 'g' })

  // This read makes the node apply its log, so that the jobs are in the store.
  await db.keys().all()
  loaded = 0
  await queue(node, 'jobs').add(0, { group: 'g' })
  await jobs.add(0, { id: 'dead' })
  t.ok(loaded > 0 && loaded < large.length, `${loaded} bytes are loaded`)
})
