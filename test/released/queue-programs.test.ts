/** What programs of 0.6.0 do with queues. */
import test from 'tape'
import type { QueueOptions } from '../../lib/add-ons/queue/index.ts'
import { never, quiet, simulatedQueue } from '../unit/add-ons/queue/support.ts'

const timeout = 120_000

/** Two jobs crash together, and fail from then on. Resolves with the later attempts of one, and those of the dead. */
async function afterSharedCrash (options: QueueOptions): Promise<number[][]> {
  const { jobs, open, until, pass } = await simulatedQueue({ ...options, leaseMs: 400, backoffMs: 0 })
  for (const id of ['a', 'b']) await until(jobs.add(1, { id }))
  const lost = open()
  lost.jobs.work(() => never, { concurrency: 2 })
  await pass(200)
  lost.process.kill()
  const seen: number[] = []
  open().jobs.work(({ id, attempts }) => {
    if (id === 'a') seen.push(attempts)
    throw new Error('failed')
  }, quiet)
  await pass(1500)
  return [seen, (await until(jobs.dead())).map(({ attempts }) => attempts)]
}

test('a job with one attempt does not run again after a crash', { timeout }, async (t) => {
  t.deepEqual(await afterSharedCrash({ attempts: 1 }), [[], [1, 1]])
  t.deepEqual(await afterSharedCrash({ attempts: 1, retrySharedCrashes: true }), [[1], [1, 1]])
})

test('a crash spends an attempt, and the one whose number equals the option is the last', { timeout }, async (t) => {
  t.deepEqual(await afterSharedCrash({ attempts: 3 }), [[2, 3], [3, 3]])
  t.deepEqual(await afterSharedCrash({ attempts: 3, retrySharedCrashes: true }), [[2, 2, 3], [3, 3]])
})
