import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import test from 'tape'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { metered } from '../../../support/read-meter.ts'

const timeout = 300_000
/** 4 MiB of jobs that end, and 4 MiB of those that follow, each with the job that exceeds it. */
const CHARS_MAX = 9_500_000
const large = 'x'.repeat(200_000)

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

function heapUsed (): number {
  collectGarbage()
  return getHeapStatistics().used_heap_size
}

for (const kind of ['node', 'client'] as const) {
  test(`large schedules are counted in pieces, and a worker keeps none of their payloads, on a ${kind}`, { timeout }, async (t) => {
    const { owner, within } = await metered(t, kind)
    const reports = queue(owner, 'reports')
    for (let i = 0; i < 100; i++) await reports.schedule(`customer ${i}`, '0 0 1 1 *', large)
    await reports.schedule('last', '0 0 1 1 *', 'small')
    const db = owner.db ?? owner
    const key = '!reports!!control!schedule/last'
    await db.put(key, JSON.stringify({ ...JSON.parse(await db.get(key)), next: Date.now() - 60_000 }))
    // With this record of when the schedule was stored, a worker could take the earlier tick for that of a wrong clock.
    await db.del('!reports!!control!stopwatch/last')
    const { oldestDueMs } = await within(CHARS_MAX, 'counts()', () => reports.counts())
    t.ok(oldestDueMs >= 60_000, 'the last schedule is late')

    const before = heapUsed()
    // The worker gets the schedules in the order of their names.
    const worker = await new Promise<ReturnType<typeof reports.work>>(resolve => {
      const started = reports.work(() => { resolve(started) })
    })
    const grown = heapUsed() - before
    await worker.close()
    t.ok(grown < 10_000_000, `${grown} bytes for 20 MB of payloads`)
  })

  for (const hasGroups of [false, true]) {
    test(`large jobs that follow small ones${hasGroups ? ' in their groups' : ''} are read in pieces, on a ${kind}`, { timeout }, async (t) => {
      const { owner, within } = await metered(t, kind)
      const mails = queue<{ n: number, text: string }>(owner, 'mails')
      const count = 200
      for (const first of [0, count / 2]) {
        await Promise.all(Array.from({ length: count / 2 }, (_, i) =>
          mails.add({ n: first + i, text: first === 0 ? '' : large }, hasGroups ? { group: `group ${i}` } : {})))
      }
      const seen: number[] = []
      await within(CHARS_MAX, 'a worker', async () => {
        let [onSmall, onAll] = [(): void => {}, (): void => {}]
        const [small, all] = [new Promise<void>(resolve => { onSmall = resolve }), new Promise<void>(resolve => { onAll = resolve })]
        // The jobs of each size end together.
        const worker = mails.work(async ({ payload: { n } }) => {
          if (seen.push(n) === count / 2) onSmall()
          if (seen.length === count) onAll()
          await (n < count / 2 ? small : all)
        }, { concurrency: count })
        await all
        await worker.close()
      })
      t.deepEqual([...seen].sort((a, b) => a - b), Array.from({ length: count }, (_, n) => n), 'each job has run once')
      const { waiting, running } = await mails.counts()
      t.equal(waiting + running, 0)
    })
  }
}
