/**
 * What queues promise their users, in seeded programs. Unlike the model, these checks know none of the queue's rules:
 * they see only what was added, what handlers saw, and what the calls report. `SEEDS=1-50` runs other seeds.
 */
import test from 'tape'
import type { AddOptions, Job } from '../../lib/add-ons/queue/index.ts'
import { PermanentError, queue } from '../../lib/add-ons/queue/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { searchSeeds } from '../support/tier.ts'
import { never, quiet } from '../unit/add-ons/queue/support.ts'
import type { SimClient } from './harness/client-sockets.ts'
import { ClientSockets } from './harness/client-sockets.ts'

const upTo = (length: number) => Array.from({ length }, (_, i) => i)

async function simulate (seed: number) {
  const cluster = new SimCluster({ seed, names: ['a'] })
  const sockets = new ClientSockets(cluster)
  await cluster.start().run(() => cluster.ready)
  let count = 0
  return {
    seed,
    cluster,
    random: new Random(seed),
    db: cluster.machine('a').replicator,
    connect: () => sockets.connect(`process${count++}`),
    now: () => cluster.world.now,
    sleep: (ms: number) => new Promise<void>(resolve => { cluster.world.schedule(ms, 'sleep', resolve) })
  }
}

/** The program resolves with the ways in which the promise was broken. */
function promise (name: string, count: number, program: (world: Awaited<ReturnType<typeof simulate>>) => Promise<string[]>): void {
  test(name, { timeout: 600_000 }, async (t) => {
    const seeds = searchSeeds(count, 2)
    for (const seed of seeds) {
      const world = await simulate(seed)
      t.deepEqual(await world.cluster.until(program(world), 600_000), [], `seed ${seed}`)
    }
  })
}

promise('a job that is due runs or is reported late', 3, async ({ seed, random, db, now, sleep }) => {
  const [STEP_MS, SLACK_MS] = [500, 1500]
  const broken: string[] = []
  // Each queue has one id, so no late job hides another.
  await Promise.all(upTo(4).map(async i => {
    const jobs = queue(db, `jobs${i}`, { backoffMs: 0 })
    const [isSchedule, hangsAt] = [i === 0, (seed + i) % 3 === 0 ? Infinity : 1 + random.below(3)]
    let runs = 0
    /** Since when the program has waited for a run. */
    let wantedAt = Infinity
    jobs.work(async () => {
      wantedAt = isSchedule ? now() + 1000 : Infinity
      await (++runs === hangsAt ? never : sleep(random.below(1400)))
    }, { concurrency: random.pick([1, 4]), ...quiet })
    const options = (): AddOptions => ({ group: random.pick([undefined, undefined, 'g', 'h']), priority: random.pick([0, 0, 1]) })
    const { id } = isSchedule ? { id: '' } : await jobs.add(0, { id: random.pick([undefined, 'id']), ...random.chance(0.5) && options() })
    if (isSchedule) await jobs.schedule('s', '* * * * * *', 0, { replace: true })
    for (const step of upTo(20)) {
      await sleep(STEP_MS)
      if (!isSchedule && random.chance(0.5)) {
        wantedAt = Math.min(wantedAt, now())
        await jobs.add(step, { id, replace: true, ...options() })
      }
      const waitedMs = now() - wantedAt
      const { oldestDueMs } = await jobs.counts()
      // A job that moves to another group begins anew there, so only a standstill has to show in full.
      if (waitedMs > 2 * SLACK_MS && oldestDueMs === 0) broken.push(`queue ${i} has waited for ${waitedMs} ms unseen`)
      if (isSchedule && oldestDueMs < waitedMs - SLACK_MS) broken.push(`a tick is ${waitedMs} ms late, not ${oldestDueMs}`)
      if (runs < hangsAt && oldestDueMs > 2 * SLACK_MS) broken.push(`the healthy queue ${i} is ${oldestDueMs} ms late`)
    }
  }))
  return broken.slice(0, 3)
})

/** What else happens, while jobs that were killed three times wait for their turn. */
const TROUBLES = ['none', 'a job never ends', 'a killed job never ends', 'a killed job crashes'] as const

promise('no queue waits without end for another, and a job that was killed gets its turn', 5, async ({ seed, random, db, connect, now, sleep }) => {
  const [LEASE_MS, STEP_MS, STEPS] = [200, 400, 200]
  const trouble = TROUBLES[(seed - 1) % TROUBLES.length]!
  // Videos overlap, and each takes more than ten leases.
  const videoMs = LEASE_MS * (12 + random.below(4))
  const killed = ['videos/a', 'videos/b', ...trouble === 'a killed job never ends' || random.chance(0.5) ? ['reports/a'] : []]
  if (trouble === 'a killed job crashes') killed.splice(0, Infinity, 'reports/a')
  const sharing = trouble === 'a killed job crashes' ? ['reports'] : ['reports', 'videos']
  const open = (owner: typeof db | SimClient['db'], name: string) =>
    queue(owner, name, { leaseMs: LEASE_MS, attempts: 5, retrySharedCrashes: sharing.includes(name) })
  const ended = new Set<string>()
  const mailWaits: number[] = []
  let [kills, held] = [0, 0]
  function spawn (): SimClient {
    const client = connect()
    const wait = (ms: number) => new Promise<void>(resolve => { client.process.setTimer(resolve, ms) })
    const end = ({ id }: Job) => { ended.add(id) }
    const settings = { concurrency: 8, ...quiet, onDead: end }
    for (const name of ['reports', 'videos']) {
      open(client.db, name).work(async job => {
        if (kills < 3 && ++held > 0) await never
        if (job.id === 'reports/a' && trouble === 'a killed job crashes') {
          await wait(20)
          client.process.kill()
          kills++
          spawn()
        }
        await (job.id === 'endless' || (job.id === 'reports/a' && trouble === 'a killed job never ends') ? never : wait(name === 'videos' ? videoMs : 50))
        end(job)
      }, settings)
    }
    open(client.db, 'mails').work(({ payload }) => { mailWaits.push(now() - payload) }, settings)
    return client
  }

  for (const id of killed) await open(db, id.split('/')[0]!).add(0, { id })
  while (kills < 3) {
    const { process } = spawn()
    while (held < killed.length * (kills + 1)) await sleep(50)
    process.kill()
    kills++
  }
  // The new processes claim these before the lease of the old one has run out.
  await db.transaction(tx => Promise.all(upTo(trouble === 'a killed job crashes' ? 200 : 1).map(() => open(db, 'videos').add(0, { tx }))))
  if (trouble === 'a job never ends') await open(db, 'reports').add(0, { id: 'endless' })
  for (let i = seed > TROUBLES.length ? 2 : 1; i > 0; i--) spawn()

  // A job cannot run alone on a worker that has an endless job. It has to be reported late instead.
  const awaited = killed.filter(id => id !== 'reports/a' || !trouble.endsWith('never ends'))
  const isStuckUnseen = async () => trouble === 'a job never ends' && killed.includes('reports/a') &&
    !ended.has('reports/a') && (await open(db, 'reports').counts()).oldestDueMs < 20 * STEP_MS
  // The program ends when the killed jobs have ended, and twenty mails in a row have not had to wait.
  let added = 0
  const isCalm = () => mailWaits.length >= Math.max(20, added) && mailWaits.slice(-20).every(ms => ms < STEP_MS)
  for (const step of upTo(STEPS)) {
    if (step % 4 === 0) await open(db, 'videos').add(0)
    await open(db, 'mails').add(now())
    added++
    await sleep(STEP_MS)
    if (kills > 12) return [`a job has crashed ${kills - 3} processes, and is not dead`]
    if (awaited.every(id => ended.has(id)) && isCalm() && !await isStuckUnseen()) return []
  }
  return [`with the trouble "${trouble}", these jobs wait: [${killed.filter(id => !ended.has(id))}], and the last mails have waited for ${mailWaits.slice(-20).map(Math.round)} ms`]
})

promise('a job that was killed does not die of the crash of another queue', 3, async ({ seed, db, connect, sleep }) => {
  const LEASE_MS = 200
  const sharing = [undefined, 'long', 'crashing'][(seed - 1) % 3]
  const open = (owner: typeof db | SimClient['db'], name: string) =>
    queue(owner, name, { leaseMs: LEASE_MS, attempts: 5, retrySharedCrashes: name === sharing })
  const fates = new Map<string, string>()
  let [kills, held] = [0, 0]
  function spawn (): SimClient {
    const client = connect()
    const wait = (ms: number) => new Promise<void>(resolve => { client.process.setTimer(resolve, ms) })
    const work = (name: string, handler: () => Promise<void>) => open(client.db, name).work(async () => {
      if (kills < 3 && ++held > 0) await never
      await handler()
    }, { ...quiet, onDead: () => { fates.set(name, 'dead') } })
    const workCrashing = () => work('crashing', async () => {
      await wait(20)
      client.process.kill()
      spawn()
      await never
    })
    // The long job must be the first to get the lock for suspects.
    if (kills < 3) workCrashing()
    work('long', async () => {
      workCrashing()
      await wait(40 * LEASE_MS)
      fates.set('long', 'done')
    })
    return client
  }
  for (const name of ['long', 'crashing']) await open(db, name).add(0)
  const areBothHeld = () => held === 2 * (kills + 1)
  for (; kills < 3; kills++) {
    const { process } = spawn()
    while (!areBothHeld()) await sleep(50)
    process.kill()
  }
  spawn()
  while (!fates.has('long')) await sleep(100)
  return fates.get('long') === 'done' ? [] : ['the long job is dead']
})

promise('counts() finds a run that hangs among many that are replaced, and reads few payloads', 2, async ({ seed, cluster, db, connect, sleep }) => {
  const [COUNT, BYTES, HUNG_MS] = [48, 5000, 2000]
  const jobs = queue(db, 'jobs')
  const running = new Set<string>()
  jobs.work(({ id }) => { running.add(id); return never }, { concurrency: COUNT, ...quiet })
  for (const i of upTo(COUNT)) {
    const id = i === 0 ? 'z' : `id${i}`
    await jobs.add(0, { id, replace: seed % 2 === 0 })
    while (!running.has(id)) await sleep(5)
    await jobs.add('x'.repeat(BYTES), { id, replace: true })
    if (i === 0) await sleep(HUNG_MS)
  }
  const { fabric } = cluster
  const delay = fabric.delay.bind(fabric)
  let bytes = 0
  fabric.delay = (from, to, length) => {
    bytes += length
    return delay(from, to, length)
  }
  const { oldestDueMs } = await queue(connect().db, 'jobs').counts()
  return [...oldestDueMs < HUNG_MS ? [`${oldestDueMs} ms late`] : [], ...bytes > COUNT * BYTES / 2 ? [`${bytes} bytes`] : []]
})

promise('get() tells how the last job with an id has ended', 4, async ({ random, db, sleep }) => {
  const jobs = queue<boolean>(db, 'jobs')
  jobs.work(({ payload: dies }) => { if (dies) throw new PermanentError('planned') }, quiet)
  const broken: string[] = []
  const fates = upTo(16).map(() => random.chance(0.5))
  for (const [i, dies] of fates.entries()) {
    await jobs.add(dies, { id: 'id' })
    await sleep(100)
    const state = (await jobs.get('id'))?.state
    if (state !== (dies ? 'dead' : undefined)) broken.push(`${state} after the deaths ${fates.slice(0, i + 1)}`)
  }
  return broken
})

promise('no more jobs start in any period than the rate allows', 2, async ({ random, db, connect, now, sleep }) => {
  const rate = { max: 2 + random.below(4), perMs: 600 + random.below(600) }
  const starts: number[] = []
  for (let i = random.below(3); i >= 0; i--) queue(connect().db, 'jobs', { rate }).work(() => { starts.push(now()) }, { concurrency: 4 })
  for (const i of upTo(4 * rate.max)) await queue(db, 'jobs').add(i).then(() => sleep(random.below(100)))
  while (starts.length < 4 * rate.max) await sleep(100)
  // A start follows its claim by a round trip, which varies.
  return starts.slice(rate.max).map((at, i) => at - starts[i]!).filter(ms => ms < 0.8 * rate.perMs)
    .map(ms => `${rate.max + 1} starts within ${ms} ms, with ${JSON.stringify(rate)}`)
})

promise('the delay of a retry doubles up to its limit, less a quarter at most', 2, async ({ random, db, now, sleep }) => {
  const backoffMs = 200 + random.below(100)
  const options = { attempts: 6, backoffMs, backoffMaxMs: backoffMs * (3 + random.below(4)) }
  const starts: number[] = []
  queue(db, 'jobs', options).work(() => {
    starts.push(now())
    throw new Error('planned')
  }, quiet)
  await queue(db, 'jobs').add(0)
  while (starts.length < options.attempts) await sleep(100)
  return starts.slice(1).flatMap((at, i) => {
    const [ms, wantedMs] = [at - starts[i]!, Math.min(options.backoffMaxMs, backoffMs * 2 ** i)]
    return ms < 0.75 * wantedMs - 5 || ms > wantedMs + 100 ? [`retry ${i + 1} after ${ms} ms, not ${wantedMs}`] : []
  })
})
