/** The recipes of docs/changes.md, as they stand there. */
import { setTimeout as sleep } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { runOnOne } from '../../../../lib/add-ons/lock/index.ts'
import { servedCluster } from '../../../support/served.ts'
import { errorCode, eventually, manual } from '../../../support/toolkit.ts'
import { simulatedClients } from '../../add-ons/handle/support.ts'

const timeout = 60_000
const page = manual('docs/changes.md')

test('a copy that follows', { timeout }, async (t) => {
  const db = (await servedCluster(t)).client()
  const copy = new MemoryLevel()
  await copy.put('old', '1')
  await db.put('a', '1')
  const ended = errorCode(page.run('follow', { connect: () => db, copy }))
  await eventually(async () => (await copy.keys().all()).join() === 'a')
  await db.batch([{ type: 'put', key: 'b', value: '2' }, { type: 'del', key: 'a' }])
  await eventually(async () => (await copy.keys().all()).join() === 'b')
  await db.close()
  t.equal(await ended, 'LEVEL_REPLICATOR_CLOSED')
  await copy.close()
})

test('a table that is never off by one', { timeout }, async (t) => {
  const db = (await servedCluster(t)).client()
  const texts = db.sublevel('texts')
  const words = db.sublevel<string, number>('words', { valueEncoding: 'json' })
  await texts.batch([{ type: 'put', key: 'a', value: 'one two' }, { type: 'put', key: 'b', value: 'one' }])
  const ended = errorCode(page.run('count', { db, runOnOne, sleep }))
  await eventually(async () => (await words.iterator().all()).join(' ') === 'a,2 b,1')
  await texts.batch([{ type: 'put', key: 'c', value: 'one two three' }, { type: 'del', key: 'a' }])
  await eventually(async () => (await words.iterator().all()).join(' ') === 'b,1 c,3')
  await db.close()
  t.equal(await ended, 'resolved')
})

for (const place of ['member', 'client']) {
  for (const outageMs of [12_000, 40_000]) {
    test(`that table survives an outage of ${outageMs} ms, on a ${place}`, { timeout }, async (t) => {
      const { cluster, a, connect, until, pass } = await simulatedClients()
      const owner: any = place === 'client' ? connect('x').db : a.replicator
      const data = owner.db ?? owner
      const others = ['b', 'c'].map(name => cluster.machine(name))
      let isOutageDue = false
      const db = {
        sublevel: data.sublevel.bind(data),
        get: data.get.bind(data),
        changes: owner.changes.bind(owner),
        transaction (fn: unknown) {
          // The outage begins while a change is handled.
          if (isOutageDue) for (const other of others) other.kill()
          isOutageDue = false
          return owner.transaction(fn)
        }
      }
      const logged: unknown[] = []
      let ending = 'running'
      void errorCode(page.run('count', {
        db,
        runOnOne: (_: unknown, name: string, job: any, options: object) => runOnOne(owner, name, job, options),
        sleep: (ms: number) => new Promise<void>(resolve => a.process.setTimer(resolve, ms)),
        console: { error: (error: unknown) => logged.push(error) }
      })).then(code => { ending = code })
      await pass(1000)
      isOutageDue = true
      void errorCode(data.sublevel('texts').put('a', 'one two'))
      await pass(outageMs)
      t.notOk(isOutageDue || cluster.ready, 'there is an outage')
      for (const other of others) other.start()
      await pass(30_000)
      await until(data.sublevel('texts').put('b', 'one'))
      await pass(1000)
      const counts = await until(data.sublevel('words').iterator().all())
      t.deepEqual([counts, ending], [[['a', '2'], ['b', '1']], 'running'], `after ${logged.length} logged errors`)
      await until(owner.close())
      await pass(1000)
      t.equal(ending, 'resolved')
    })
  }
}
