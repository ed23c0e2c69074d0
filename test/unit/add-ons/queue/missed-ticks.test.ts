/** The first worker of a schedule estimates when that was stored. An error of that estimate must cost no tick. */
import test from 'tape'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { searchSeeds } from '../../../support/tier.ts'
import { simulatedClients } from '../handle/support.ts'
import { quiet } from './support.ts'

const timeout = 120_000
const PERIOD_MS = 30_000

test('a first worker that comes late, over a link that stalls, adds every tick since schedule()', { timeout }, async (t) => {
  for (const seed of searchSeeds(12, 3)) {
    const random = new Random(seed)
    const { cluster, sockets, a, connect, until, pass } = await simulatedClients({ seed, skipIdleTime: true })
    const first = (Math.floor(a.process.wall() / PERIOD_MS) + 2) * PERIOD_MS
    // The first tick is due at about the moment when the schedule commits.
    await pass(first - a.process.wall() - random.skewed(1, 100))
    await until(queue(a.replicator, 'jobs').schedule('s', '*/30 * * * * *', 0))
    await pass(random.pick([55_000, 115_000]) + random.below(10_000))

    sockets.faults = { stall: 0.3, stallsMs: [200, 2000], reset: 0 }
    const ticks: number[] = []
    queue(connect('worker').db, 'jobs').work(({ tick }) => ticks.push(tick!), quiet)
    await pass(30_000)
    sockets.heal()
    const count = Math.ceil((a.process.wall() - first) / PERIOD_MS)
    const wanted = Array.from({ length: count }, (_, i) => first + i * PERIOD_MS)
    await cluster.run(() => wanted.every(tick => ticks.includes(tick)), 60_000)
    t.deepEqual(wanted.filter(tick => !ticks.includes(tick)), [], `seed ${seed}: none of ${count} ticks is missing`)
  }
})

test('a schedule that a clock has left in the future counts as late, until it is made again', { timeout }, async (t) => {
  const DAY_MS = 86_400_000
  for (const hasTicked of [true, false]) {
    const { cluster, a, until, pass } = await simulatedClients()
    let aheadMs = 0
    for (const { process } of ['a', 'b', 'c'].map(name => cluster.machine(name))) {
      const wall = process.wall.bind(process)
      process.wall = () => wall() + aheadMs
    }
    const jobs = queue(a.replicator, 'jobs')
    const declare = () => until(jobs.schedule('daily', '0 0 * * *', 0))
    const lateDays = async () => Math.floor((await until(jobs.counts())).oldestDueMs / DAY_MS)
    if (hasTicked) await declare()
    aheadMs = 7 * DAY_MS
    await declare()
    const worker = jobs.work(() => {}, quiet)
    await pass(3000)
    await until(worker.close())
    t.equal(await lateDays(), 0, 'no clock shows the fault yet')
    aheadMs = 0
    await declare()
    t.ok([6, 7].includes(await lateDays()), `late by about a week, ${hasTicked ? 'after' : 'before'} its first tick`)
    await until(jobs.unschedule('daily'))
    await declare()
    t.equal((await until(jobs.counts())).oldestDueMs, 0)
  }
})
