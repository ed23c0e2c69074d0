/** A mutator's reads count against the read budget of its node. */
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import type { MutatorContext, Mutators } from '../../../../lib/add-ons/live/index.ts'
import { live } from '../../../../lib/add-ons/live/index.ts'
import { readBudgetOf } from '../../../../lib/add-ons/serve/read-budget.ts'
import { fixedLimits } from '../../../../lib/config/limits.ts'
import { tooLarge } from '../../../../lib/database/too-large.ts'
import type { Internals } from '../../../../lib/replicator/internals.ts'
import { realInternals } from '../../../../lib/replicator/internals.ts'
import { requireKernel } from '../../../../lib/replicator/kernel/kernel.ts'
import { DatabaseReplicator } from '../../../../lib/replicator/replicator.ts'
import { eventually } from '../../../support/toolkit.ts'
import { secret, url } from './support.ts'

const timeout = 60_000
const large = 'p'.repeat(300_000)

/** `run()` pushes one mutation of a new device, and resolves with the response's status. */
async function createNode (t: Test, mutator: Mutators<MutatorContext>[string], internals: Partial<Internals> = {}) {
  const db = new MemoryLevel<string, string>()
  const replicator = new DatabaseReplicator<typeof db>(db, {}, { ...realInternals, ...internals })
  t.teardown(() => db.close())
  const streams = live(replicator, { secret, devices: db.sublevel('devices'), mutatorTimeoutMs: timeout, onError () {} })
  const stock = db.sublevel('stock')
  await stock.batch(['a', 'b', 'c', 'd'].map(key => ({ type: 'put', key, value: large })))
  async function push (device: string | null, mutations: object[]): Promise<number> {
    const body = JSON.stringify({ user: 'ann', device, mutations, ...device === null && { claim: { device: crypto.randomUUID(), done: 0, ageMs: 0 } } })
    const request = new Request(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body })
    const response = await streams.response(request, { user: 'ann', db: stock, mutators: { mutator } })
    await response.body?.cancel()
    return response.status
  }
  await push(null, [])
  const [key = ''] = await db.sublevel('devices').keys().all()
  const run = (): Promise<number> => push(key.slice('"ann"'.length), [{ n: 1, id: 'one', name: 'mutator' }])
  return { stock, run, budget: readBudgetOf(requireKernel(replicator)) }
}

test('reads wait for the budget, and do not see the writes behind them', { timeout }, async (t) => {
  let lengths: unknown
  const { stock, run, budget } = await createNode(t, async tx => {
    tx.put('b', 'before')
    const reads = [tx.get('a'), tx.get('b'), tx.values({ gte: 'c' }).all().then(all => all.join(''))]
    for (const key of ['a', 'b', 'c', 'e']) tx.put(key, 'after')
    lengths = (await Promise.all(reads)).map(value => value.length)
    // The mutation must not end before a read that nobody awaits.
    void tx.get('d')
  })
  budget.reserved += fixedLimits.clientsReadBytes.value
  const running = run()
  await eventually(() => budget.waiting.size > 0 || lengths !== undefined)
  t.equal(lengths, undefined, 'the reads wait')
  budget.reserved -= fixedLimits.clientsReadBytes.value
  budget.schedule()
  t.deepEqual([await running, lengths, await stock.get('e'), budget.reserved], [200, [300_000, 6, 600_000], 'after', 0])
})

test('a range that does not fit into the heap fails for now, and its keys can still be listed', { timeout }, async (t) => {
  const outcomes: unknown[] = []
  const { stock, run } = await createNode(t, async tx => {
    outcomes.push(await tx.keys().all(), (await tx.values({ limit: 1 }).all()).length)
    outcomes.push(await tx.values().all().catch(error => error.code))
    tx.put('e', '')
  }, { assertHeapRoom () { throw tooLarge('The heap is full') } })
  t.deepEqual([await run(), outcomes, await stock.get('e')], [503, [['a', 'b', 'c', 'd'], 1, 'LEVEL_QUEUE_FULL'], undefined])
})
