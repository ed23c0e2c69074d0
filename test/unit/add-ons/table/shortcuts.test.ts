/** A table's write skips awaits, reads and index entries that it does not need. These are the cases that need them. */
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { defer, errorCode } from '../../../support/toolkit.ts'

const timeout = 60_000

async function loneNode (t: Test): Promise<Replicator<any>> {
  const db = new MemoryLevel()
  const node = Replicator(db, { name: 'a', peers: [], minConsensus: 0, consistency: 'strong', writeTimeoutMs: timeout })
  defer(t, () => db.close())
  await node.ready()
  return node
}

test('tables work when the global Promise is not that of async functions, as with Bluebird', { timeout }, async t => {
  const node = await loneNode(t)
  const Native = Promise
  globalThis.Promise = class Other<T> extends Native<T> {}
  try {
    for (const [name, options] of Object.entries({ plain: {}, validated: { schema: { '~standard': { version: 1, vendor: '', validate: (value: any) => ({ value }) } } as const } })) {
      const rows = table(node, name, { key: ['id'], indexes: { byMail: { fields: ['mail'], unique: true } }, ...options })
      await rows.put({ id: 1, mail: 'a' })
      await rows.update(1, async row => { row.mail = await Native.resolve('b') })
      await rows.upsert(2, () => ({ id: 2, mail: 'c' }), { ttlMs: 1e8 })
      await rows.update(2, row => { row.mail = 'a' })
      t.deepEqual((await rows.find('byMail')).rows, [{ id: 2, mail: 'a' }, { id: 1, mail: 'b' }], name)
      t.equal(await errorCode(rows.put({ id: 3, mail: 'b' })), 'LEVEL_CONDITION_FAILED')
      t.ok(await node.transaction(tx => tx.timeLeft(rows.keyOf(2), { db: rows.rows })), 'the TTL is kept')
    }
  } finally {
    globalThis.Promise = Native
  }
})

test("the option 'tx' counts however the options hold it", { timeout }, async t => {
  const node = await loneNode(t)
  const [rows, jobs] = [table(node, 'rows', { key: ['id'] }), queue(node, 'jobs')]
  const shapes: Record<string, (tx: unknown) => object> = {
    frozen: tx => Object.freeze({ tx }),
    inherited: tx => Object.create({ tx }),
    'without a prototype': tx => Object.assign(Object.create(null), { tx }),
    'getter of a class': tx => new (class { get tx (): unknown { return tx } })(),
    'not enumerable': tx => Object.defineProperty({}, 'tx', { value: tx }),
    proxy: tx => new Proxy({}, { get: (_, name) => name === 'tx' ? tx : undefined })
  }
  for (const [id, shape] of Object.entries(shapes)) {
    const ending = await errorCode(node.transaction(async tx => {
      await Promise.all([jobs.add(1, shape(tx)), rows.put({ id }, shape(tx))])
      throw new EvalError('undo')
    }))
    t.deepEqual([ending, await rows.get(id), (await jobs.counts()).waiting], ['EvalError', undefined, 0], id)
  }
})

test('an update that leaves the indexed fields alone still follows the condition of a partial index', { timeout }, async t => {
  const rows = table(await loneNode(t), 'rows', { key: ['id'], indexes: { open: { fields: ['rank'], where: { isOpen: true } } } })
  await rows.put({ id: 1, rank: 1, isOpen: false })
  await rows.update(1, row => { row.isOpen = true })
  t.equal(await rows.count('open'), 1)
})

for (const [seed, when] of ['in the transaction', 'during the transaction', 'concurrently', 'before a restart', 'member', 'observer'].entries()) {
  const isJoining = when === 'member' || when === 'observer'
  test(`update() keeps the store's first TTL, written ${isJoining ? `before this ${when} joined` : when}`, { timeout }, async t => {
    const cluster = new SimCluster({ seed: seed + 1 })
    cluster.start()
    await cluster.run(() => cluster.ready, 60_000)
    const a = cluster.machine('a')
    let updater = cluster.machine('b')
    const rowsOn = (machine: typeof a) => table(machine.replicator, 'rows', { key: ['id'] })
    const expire = (machine = a, tx?: any) => rowsOn(machine).put({ id: 1, n: 10 }, { ttlMs: 1e8, tx })
    const update = (machine: typeof a, tx?: any) => rowsOn(machine).update(1, row => { row.n++ }, { tx })
    await cluster.until(rowsOn(a).put({ id: 1, n: 0 }))
    if (when === 'in the transaction') {
      await cluster.until(updater.replicator.transaction(tx => Promise.all([expire(updater, tx), update(updater, tx)])))
    } else if (when === 'during the transaction') {
      await cluster.until(updater.replicator.transaction(async tx => {
        await update(updater, tx)
        if (tx.attempt === 1) await expire()
      }))
    } else if (when === 'concurrently') {
      await cluster.until(Promise.all([expire(), ...cluster.machines.flatMap(machine => [update(machine), update(machine)])]))
    } else {
      await cluster.until(expire())
      await cluster.until(updater.replicator.sync())
      if (isJoining) updater = cluster.addMachine('d', ['a'], when === 'observer' ? { role: when } : {})
      else updater.kill()
      updater.start()
      await cluster.until(updater.replicator.ready())
      await cluster.until(update(updater))
    }
    t.ok(await cluster.until(a.replicator.timeLeft(rowsOn(a).keyOf(1), { db: rowsOn(a).rows })))
  })
}
