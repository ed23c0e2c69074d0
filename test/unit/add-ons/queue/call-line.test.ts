/** One process's calls without `tx` on one job take effect in their order, each within its own timeout. */
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import { z } from 'zod'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { simulatedClients } from '../handle/support.ts'
import { never, simulatedQueue } from './support.ts'

const timeout = 120_000
const TIMEOUT_MS = 10_000

test('calls that are not awaited give the results of calls in turn', { timeout }, async (t) => {
  for (const seed of searchSeeds(24, 4)) {
    const random = new Random(seed)
    const { a, b, connect, until, pass } = await simulatedClients({ seed })
    const owner = random.pick([a.replicator, b.replicator, connect('x').db])
    const slow = z.number().refine(async n => {
      for (let turns = n % 3 * 20; turns > 0; turns--) await Promise.resolve()
      return n >= 0
    })
    const [plain, checked] = [queue(owner, 'jobs'), queue(owner, 'jobs', { schema: slow })]
    const calls: Array<Promise<unknown>> = []
    const expected: unknown[] = []
    let payload: number | undefined
    for (let i = 0; i < 20; i++) {
      const jobs = random.pick([plain, checked])
      const kind = random.pick(['add', 'replace', 'cancel', 'invalid'])
      if (kind === 'cancel') {
        calls.push(jobs.cancel('x'))
        expected.push(payload !== undefined)
        payload = undefined
      } else if (kind === 'invalid') {
        calls.push(errorCode(checked.add(-1, { id: 'x' })))
        expected.push('LEVEL_INVALID_JOB')
      } else {
        calls.push(jobs.add(i, { id: 'x', replace: kind === 'replace' }).then(({ added, replaced }) => added || replaced === true))
        expected.push(kind === 'replace' || payload === undefined)
        if (expected.at(-1) === true) payload = i
      }
      if (random.chance(0.3)) await pass(random.below(5))
    }
    const found = [await until(Promise.all(calls)), (await until(plain.get('x')))?.payload]
    t.ok(isDeepStrictEqual(found, [expected, payload]), `seed ${seed}`)
  }
})

test('in an outage each call fails at its own deadline, and a later one outlasts it', { timeout }, async (t) => {
  const { cluster, a, until, pass } = await simulatedClients()
  const jobs = queue(a.replicator, 'jobs')
  const others = ['b', 'c'].map(name => cluster.machine(name))
  for (const other of others) other.kill()
  const add = async (n: number) => {
    const calledAt = a.process.now()
    return [await errorCode(jobs.add(n, { id: 'x', replace: true })), Math.round((a.process.now() - calledAt) / 1000)]
  }
  const early = [add(1), add(2)]
  await pass(3000)
  early.push(add(3))
  await pass(9000)
  const late = add(4)
  t.deepEqual(await until(Promise.all(early)), Array(3).fill(['LEVEL_TIMEOUT', TIMEOUT_MS / 1000]))
  for (const other of others) other.start()
  t.deepEqual([(await until(late))[0], (await until(jobs.get('x')))?.payload], ['resolved', 4])
})

test('a schema that never answers blocks its id only until its timeout', { timeout }, async (t) => {
  const { db, jobs, until, pass } = await simulatedQueue()
  const hung = errorCode(queue(db, 'jobs', { schema: z.number().refine(() => never) }).add(1, { id: 'x' }))
  await pass(TIMEOUT_MS / 2)
  t.deepEqual(await until(Promise.all([hung, jobs.add(2, { id: 'x' })]), 60_000), ['LEVEL_TIMEOUT', { id: 'x', added: true }])
})

test('a backlog that is being worked off fails no call', { timeout }, async (t) => {
  const { a, until } = await simulatedClients({ replicator: { minConsensus: 1, writeTimeoutMs: 300 } })
  const jobs = queue(a.replicator, 'jobs')
  const calledAt = a.process.now()
  const codes = await until(Promise.all(Array.from({ length: 300 }, (_, n) => errorCode(jobs.add(n, { id: 'x', replace: true })))), 600_000)
  t.ok(a.process.now() - calledAt > 300, 'it takes longer than one timeout')
  t.deepEqual([[...new Set(codes)], (await until(jobs.get('x')))?.payload], [['resolved'], 299])
})
