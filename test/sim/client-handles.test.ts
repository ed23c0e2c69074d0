/** More iterators than a node holds for one client. */
import tape from 'tape'
import { table } from '../../lib/add-ons/table/index.ts'
import { fixedLimits } from '../../lib/config/limits.ts'
import { errorCode } from '../support/toolkit.ts'
import { readyCluster } from './harness/client-sockets.ts'

const timeout = 600_000
const HANDLES = fixedLimits.clientHandles.value
/** More than the first piece of an iterator has. */
const KEYS = Array.from({ length: 130 }, (_, i) => String(i).padStart(3, '0'))
const short = { lt: '002' }

const times = <Item>(length: number, make: (i: number) => Item): Item[] => Array.from({ length }, (_, i) => make(i))

async function start (options = {}) {
  const { cluster, sockets } = await readyCluster({ seed: 1 })
  const { db } = sockets.connect('client', options)
  await cluster.until(db.batch(KEYS.map(key => ({ type: 'put', key, value: 'old' }))))
  return { cluster, db }
}

/** Reads an iterator to its end, and leaves it open. */
async function drain (iterator: { nextv (size: number): Promise<unknown[]> }): Promise<number> {
  let count = 0
  for (let entries; (entries = await iterator.nextv(1000)).length > 0;) count += entries.length
  return count
}

tape('iterators that are read to their end need no close(), also if they all open at once', { timeout }, async t => {
  const { cluster, db } = await start()
  const snapshot = db.snapshot()
  const check = async (name: string, expected: number, read: () => Promise<number>) => {
    const counts = await Promise.all(times(HANDLES + 80, read))
    t.deepEqual([...new Set(counts)], [expected], name)
  }
  await cluster.until(check('entries', 2, () => drain(db.iterator(short))))
  await cluster.until(check('values, up to a limit', 1, () => drain(db.values({ limit: 1 }))))
  await cluster.until(check('with a limit of 0', 0, () => drain(db.keys({ limit: 0 }))))
  await cluster.until(check('keys, in two pieces', KEYS.length, () => drain(db.keys())))
  await cluster.until(check('in a snapshot', 2, () => drain(db.keys({ snapshot, ...short }))))
  await cluster.until(check('after a seek', 1, () => {
    const iterator = db.keys(short)
    iterator.seek('001')
    return drain(iterator)
  }))
  await cluster.until(db.transaction(async tx => {
    await check('in a transaction', 2, () => drain(tx.keys(short)))
    await tx.put('last', 'written')
  }))
  t.equal(await cluster.until(db.get('last')), 'written')
})

tape('an iterator that waits to open does not see a later write', { timeout }, async t => {
  const { cluster, db } = await start()
  const reads = times(2 * HANDLES, () => db.values({ limit: 1 }).all())
  await cluster.until(db.put('000', 'new'))
  t.deepEqual([...new Set((await cluster.until(Promise.all(reads))).flat())], ['old'])
})

tape('iterators wait for their turns for longer than timeoutMs while others end', { timeout }, async t => {
  const { cluster, db } = await start({ timeoutMs: 2500 })
  const { fabric } = cluster
  const delay = fabric.delay.bind(fabric)
  fabric.delay = (from, to, bytes) => [from, to].includes('client') ? 250 : delay(from, to, bytes)
  const calledAt = cluster.world.now
  const codes = await cluster.until(Promise.all(times(3 * HANDLES, () => errorCode(db.keys().all()))))
  t.deepEqual([...new Set(codes)], ['resolved'])
  // After 5 s, each iterator also sends a keep-alive call.
  t.ok(cluster.world.now - calledAt > 5000, `they have taken ${cluster.world.now - calledAt} ms`)
})

tape('only at its limit, a node frees the iterator that has been at its end for longest', { timeout }, async t => {
  const { cluster, db } = await start()
  const [oldest, newer] = [db.values(short), db.values(short)]
  const reread = (iterator: typeof oldest) => {
    iterator.seek('000')
    return cluster.until(iterator.next())
  }
  for (const iterator of [oldest, newer]) await cluster.until(drain(iterator))
  await cluster.until(db.put('000', 'new'))
  const snapshots = times(HANDLES - 2, () => db.snapshot())
  await cluster.until(db.get('any', { snapshot: snapshots.at(-1) }))
  for (const iterator of [oldest, newer]) t.equal(await reread(iterator), 'old', 'a seek after the end')

  const openOneMore = () => errorCode(cluster.until(db.get('any', { snapshot: db.snapshot() })))
  t.equal(await openOneMore(), 'resolved')
  t.equal(await cluster.until(drain(oldest)), 1, 'the client still has the entries of a freed iterator')
  t.equal(await errorCode(reread(oldest)), 'LEVEL_SNAPSHOT_LOST', 'but a seek rejects')
  t.equal(await reread(newer), 'old')
})

tape('iterators that have not reached their end stay, and count', { timeout }, async t => {
  const { cluster, db } = await start()
  const iterators = times(HANDLES + 1, () => db.keys())
  const codes = await cluster.until(Promise.all(iterators.map(iterator => errorCode(iterator.next()))))
  t.deepEqual(codes.filter(code => code !== 'resolved'), ['LEVEL_QUEUE_FULL'])
  t.equal(await cluster.until(drain(iterators[0]!)), KEYS.length - 1)
})

tape('concurrent delMany() calls wait for their turns, and a waiting one can be aborted', { timeout }, async t => {
  const { cluster, db } = await start()
  const orders = table(db, 'orders', { key: ['id'], indexes: { byTime: ['tenant', 'at'] } })
  const [CALLS, ROWS] = [700, KEYS.length]
  await cluster.until(orders.putMany(times(ROWS, id => ({ id, tenant: 0, at: id }))))
  // These leave fewer handles than there are calls, but enough for their turns.
  const snapshots = times(HANDLES - 2 * 254 - 130, () => db.snapshot())
  await cluster.until(db.get('any', { snapshot: snapshots.at(-1) }))
  const controller = new AbortController()
  const calls = times(CALLS, i => errorCode(orders.delMany('byTime', {
    eq: [0], filter: () => false, ...i === CALLS - 1 && { signal: controller.signal, onProgress: () => { controller.abort() } }
  })))
  const codes = await cluster.until(Promise.all(calls))
  t.equal(codes.pop(), 'LEVEL_ABORTED')
  t.deepEqual([...new Set(codes)], ['resolved'])
})

for (const [scans, transactions] of [[769, 0], [1024, 0], [1000, 200]] as const) {
  tape(`a write does not wait for ${scans} scans, which leave room for ${transactions} transactions`, { timeout }, async t => {
    const { cluster, db } = await start()
    let ended = 0
    const reads = times(scans, async () => {
      const iterator = db.values(short)
      let value
      for (let step = 0; step < 5; step++) {
        iterator.seek('001')
        value = await iterator.next()
      }
      ended++
      await iterator.close()
      return value
    })
    t.equal(await cluster.until(db.put('001', 'new').then(() => ended)), 0, 'no scan has ended before the write')
    const others = times(transactions, () => db.transaction(tx => tx.get('000')))
    t.deepEqual([...new Set(await cluster.until(Promise.all([...reads, ...others])))], ['old'])
  })
}
