import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { servedCluster } from '../../../support/served.ts'

const timeout = 120_000

test('a worker prints no failure, however early its database closes', { timeout }, async t => {
  const { client } = await servedCluster(t)
  const printed = [t.capture(console as any, 'error'), t.capture(console as any, 'warn')]
  const starts = {
    client () {
      const db = client()
      return { owner: db, db }
    },
    node () {
      const db = new MemoryLevel()
      return { owner: Replicator(db), db }
    }
  }
  for (const [name, start] of Object.entries(starts)) {
    for (const [unit, schedule] of Object.entries({ microtasks: queueMicrotask, turns: setImmediate })) {
      for (const count of [0, 1, 2, 3, 5, 8, 13, 21]) {
        const { owner, db } = start()
        const worker = queue(owner, 'mails').work(() => {})
        for (let i = 0; i < count; i++) await new Promise<void>(resolve => { schedule(resolve) })
        await db.close()
        await worker.close()
        t.deepEqual(printed.flatMap(calls => calls().map(({ args }) => String(args))), [], `${name}, after ${count} ${unit}`)
      }
    }
  }
})
