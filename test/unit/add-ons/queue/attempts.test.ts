/** What starts, ends and spends the attempts of a job, in virtual time. */
import test from 'tape'
import { RetryLater } from '../../../../lib/add-ons/queue/index.ts'
import { never, quiet, simulatedQueue } from './support.ts'

const timeout = 60_000

test('a timeout aborts the signal of its job', { timeout }, async (t) => {
  const { jobs, open, until, pass } = await simulatedQueue({ attempts: 1 })
  const signals: AbortSignal[] = []
  open().jobs.work((_, signal) => {
    signals.push(signal)
    return never
  }, { ...quiet, timeoutMs: 500 })
  await until(jobs.add(1))
  await pass(400)
  t.deepEqual(signals.map(({ aborted }) => aborted), [false])
  await pass(400)
  t.deepEqual(signals.map(({ reason }) => reason?.code), ['LEVEL_TIMEOUT'])
})

test('a job with one attempt is not claimed before it can start', { timeout }, async (t) => {
  for (const attempts of [1, 2]) {
    const { cluster, jobs, open, until } = await simulatedQueue({ attempts })
    await until(Promise.all(Array.from({ length: 20 }, (_, i) => jobs.add(i))))
    const worker = open()
    let started = 0
    worker.jobs.work(() => ++started === 7 ? never : undefined, { ...quiet, concurrency: 1 })
    await cluster.run(() => started === 7)
    const { waiting } = await until(jobs.counts())
    if (attempts === 1) t.equal(waiting, 13, 'a crash now would cost no other job its attempt')
    else t.ok(waiting < 13, 'with more attempts, the same jobs are prefetched')
  }
})

test('a job can be postponed more often than it has attempts', { timeout }, async (t) => {
  const { jobs, open, until, pass } = await simulatedQueue({ attempts: 2, backoffMs: 10 })
  let runs = 0
  open().jobs.work(() => { throw ++runs <= 3 ? new RetryLater(10) : new Error('refused') }, quiet)
  await until(jobs.add(1))
  await pass(1500)
  t.deepEqual([runs, (await until(jobs.counts())).dead], [5, 1])
})
