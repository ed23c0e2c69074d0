/** One process's adds without `tx` to one group commit in their order, each with its own error and timeout. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { inspect } from 'node:util'
import test from 'tape'
import { z } from 'zod'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { simulatedClients } from '../handle/support.ts'

const timeout = 120_000
const group = 'customer/7'

test('the jobs of a group run in the order of adds that are not awaited', { timeout }, async (t) => {
  for (const seed of searchSeeds(18, 3)) {
    const random = new Random(seed)
    const replicator = { minConsensus: 1, valueBytesMax: 20_000 }
    const { cluster, a, b, connect, until, pass } = await simulatedClients({ seed, replicator })
    const owner = [connect('x').db, a.replicator, b.replicator][seed % 3]!
    const slow = z.any().refine(async ({ n, isInvalid }) => {
      for (let turns = n % 3 * 20; turns > 0; turns--) await Promise.resolve()
      return isInvalid !== true
    })
    const [plain, checked] = [queue(owner, 'jobs'), queue(owner, 'jobs', { schema: slow })]
    const seen: Record<string, number[]> = { x: [], y: [] }
    const expected: Record<string, number[]> = { x: [], y: [] }
    queue(a.replicator, 'jobs').work(job => { seen[job.group!]!.push(job.payload.n) })
    const calls: Array<Promise<string>> = []
    const outcomes: string[] = []
    for (let n = 0; n < 80; n++) {
      const group = random.pick(['x', 'x', 'y'])
      const options = { group, ...random.chance(0.3) && { id: `job ${n}` } }
      const fault = random.chance(0.1) ? random.pick(['LEVEL_INVALID_JOB', 'LEVEL_TOO_LARGE']) : 'resolved'
      const payload = { n, isInvalid: fault === 'LEVEL_INVALID_JOB', text: 'x'.repeat(fault === 'LEVEL_TOO_LARGE' ? 30_000 : 1) }
      calls.push(errorCode((payload.isInvalid ? checked : random.pick([plain, checked])).add(payload, options)))
      outcomes.push(fault)
      if (fault === 'resolved') expected[group]!.push(n)
      if (random.chance(0.5)) await pass(random.below(6))
    }
    t.deepEqual(await until(Promise.all(calls)), outcomes, `seed ${seed}: only the faulty adds fail`)
    await cluster.run(() => Object.values(seen).flat().length >= Object.values(expected).flat().length, 60_000)
    t.deepEqual(seen, expected, `seed ${seed}`)
  }
})

test('a burst shares its commits, keeps each async context, and outlasts close()', { timeout }, async (t) => {
  for (const isClient of [true, false]) {
    const { a, b, connect, until } = await simulatedClients()
    const owner: any = isClient ? connect('x').db : a.replicator
    const db = owner.db ?? owner
    await until(owner.ready())
    const context = new AsyncLocalStorage<number>()
    const wrong: unknown[] = []
    db.hooks.prewrite.add(({ value }: any) => {
      const [, payload] = /"payload":(\d+)/.exec(String(value)) ?? []
      if (payload !== undefined && Number(payload) !== context.getStore()) wrong.push(payload)
    })
    const jobs = queue(owner, 'jobs')
    const before = b.replicator.stats().applied
    const adds = Array.from({ length: 300 }, (_, i) => context.run(i, () => errorCode(jobs.add(i, { group }))))
    await until(owner.close())
    t.deepEqual([...new Set(await until(Promise.all(adds))), ...wrong], ['resolved'])
    t.equal((await until(queue(b.replicator, 'jobs').counts())).waiting, 300)
    t.ok(b.replicator.stats().applied - before < 30, 'few log entries')
  }
})

test('a later call on an id waits for its add to a group', { timeout }, async (t) => {
  const { connect, until, pass } = await simulatedClients()
  const jobs = queue(connect('x').db, 'jobs')
  const calls = [
    jobs.add(0, { group }), jobs.add(1, { group, id: 'x' }), jobs.cancel('x'),
    jobs.add(2, { group, id: 'x' }), jobs.add(3, { group, id: 'x' }), jobs.add(4, { group })
  ]
  const results = await until(Promise.all(calls))
  t.deepEqual(results.map(result => typeof result === 'boolean' ? result : result.added), [true, true, true, true, false, true])
  const seen: number[] = []
  jobs.work(({ payload }) => { seen.push(payload) })
  await pass(5000)
  t.deepEqual(seen, [0, 2, 4])
})

test('in an outage each add fails at its own deadline, and a later one outlasts it', { timeout }, async (t) => {
  const { cluster, a, until, pass } = await simulatedClients()
  const jobs = queue(a.replicator, 'jobs')
  const others = ['b', 'c'].map(name => cluster.machine(name))
  for (const other of others) other.kill()
  const add = async (n: number) => {
    const calledAt = a.process.now()
    return [await errorCode(jobs.add(n, { group })), Math.round((a.process.now() - calledAt) / 1000)]
  }
  const early = [add(1), add(2)]
  await pass(3000)
  early.push(add(3), add(4))
  await pass(6000)
  const late = add(5)
  t.deepEqual(await until(Promise.all(early)), Array(4).fill(['LEVEL_TIMEOUT', 10]))
  for (const other of others) other.start()
  t.equal((await until(late))[0], 'resolved')
})

test("the conflict of adds that share a transaction names no other add's job", { timeout }, async (t) => {
  const { a, b, until } = await simulatedClients()
  const jobs = queue(a.replicator, 'jobs')
  const transaction = a.replicator.transaction.bind(a.replicator)
  let count = 0
  // Another node takes one id during the first attempt of the shared transaction, and the second attempt times out.
  a.replicator.transaction = ((fn: (tx: unknown) => unknown, options: object) => {
    const isShared = ++count === 2
    return transaction(async tx => {
      const result = await fn(tx)
      if (isShared) await (tx.attempt === 1 ? queue(b.replicator, 'jobs').add(0, { id: 'private' }) : once(tx.signal, 'abort'))
      return result
    }, options)
  }) as never
  const adds = ['first', 'private', 'other'].map(id => jobs.add(1, { id, group }).catch(error => error))
  const [, , error] = await until(Promise.all(adds))
  t.deepEqual([error.code, error.outcome, inspect(error).includes('private')], ['LEVEL_CONFLICT', 'aborted', false])
})
