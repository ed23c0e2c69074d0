/** A transaction whose function does not await a write of a table or queue commits all or nothing. */
import { z } from 'zod'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { byEmail, caught, onBoth } from './support.ts'

const later = (schema: z.ZodType) => schema.refine(() => new Promise(resolve => setImmediate(resolve, true)))

onBoth('an unfinished write rejects the transaction, which commits nothing', async (t, { owner, db, users }) => {
  const rows = users({ indexes: { byEmail } })
  const slowRows = users({ schema: later(z.object({ id: z.coerce.number() })) })
  const jobs = queue(owner, 'jobs')
  const slowJobs = queue(owner, 'jobs', { schema: later(z.number()) })
  await rows.insert({ id: 1, email: 'a' })
  await jobs.add(1, { id: 'waiting', delayMs: 60_000 })
  await jobs.schedule('yearly', '0 0 1 1 *', 1)
  const writes: Record<string, (tx: any) => Promise<unknown>> = {
    insert: tx => rows.insert({ id: 2 }, { tx }),
    put: tx => rows.put({ id: 1 }, { tx }),
    update: tx => rows.update(1, () => ({ id: 1 }), { tx }),
    upsert: tx => rows.upsert(2, () => ({ id: 2 }), { tx }),
    del: tx => rows.del(1, { tx }),
    putMany: tx => rows.putMany([{ id: 2 }], { tx }),
    'putMany of a stream': tx => rows.putMany((async function * () { yield { id: 2 } })(), { tx }),
    delMany: tx => rows.delMany('byEmail', { tx }),
    'put with an asynchronous schema': tx => slowRows.put({ id: '2' }, { tx }),
    'add with an id': tx => jobs.add(1, { tx, id: 'new' }),
    'add to a group': tx => jobs.add(1, { tx, group: 'g' }),
    'add with an asynchronous schema': tx => slowJobs.add(1, { tx }),
    schedule: tx => jobs.schedule('daily', '0 0 * * *', 1, { tx }),
    unschedule: tx => jobs.unschedule('yearly', { tx }),
    cancel: tx => jobs.cancel('waiting', { tx }),
    runNow: tx => jobs.runNow('waiting', { tx }),
    revive: tx => jobs.revive('dead', { tx }),
    deleteDead: tx => jobs.deleteDead('dead', { tx })
  }
  const before = await db.iterator().all()
  for (const [name, write] of Object.entries(writes)) {
    let call: Promise<unknown> | undefined
    const { code, outcome } = await caught(owner.transaction((tx: any) => {
      tx.put('order', 'paid')
      call = caught(write(tx))
    }))
    await call
    t.deepEqual([code, outcome, await db.iterator().all()], ['LEVEL_TRANSACTION_ENDED', 'aborted', before], name)
  }
})

onBoth('a write that needs no read commits without being awaited', async (t, { owner }) => {
  const jobs = queue(owner, 'jobs')
  await owner.transaction((tx: any) => { void jobs.add(1, { tx }) })
  t.equal((await jobs.counts()).waiting, 1)
})

onBoth('Promise.allSettled() lets a transaction continue after a duplicate', async (t, { owner, users }) => {
  const rows = users()
  await rows.insert({ id: 1 })
  const inserts = (tx: any) => Promise.allSettled([1, 2].map(id => rows.insert({ id }, { tx })))
  t.equal(await errorCode(owner.transaction(inserts)), 'resolved')
  t.equal(await rows.count('primary'), 2)
})
