/**
 * Workers on nodes and clients die, freeze, hang and have wrong clocks, while machines and connections fail. No job may
 * be lost, no result may commit twice, and no tick may be missed or doubled. `QueuePromises` adds groups, replaced
 * jobs, priorities, a rate and crashes. `SEEDS=1-200` runs other seeds.
 */
import { isDeepStrictEqual } from 'node:util'
import test from 'tape'
import type { Job, QueueOwner, Worker } from '../../lib/add-ons/queue/index.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { SimCluster } from '../../lib/tools/sim/index.ts'
import type { SimProcess } from '../../lib/tools/sim/process.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { ClientSockets } from './harness/client-sockets.ts'
import { QueuePromises } from './harness/queue-promises.ts'
import { seededStore } from './harness/seeded-store.ts'
import { hasDefaultSeeds, seedsOr } from '../support/seeds.ts'

const timeout = 3_600_000
const TROUBLE_MS = 12_000
/** Enough attempts that no job dies of the faults. */
const options = { leaseMs: 1600, attempts: 100, backoffMs: 50, backoffMaxMs: 200 }
const json = { valueEncoding: 'json' }
const WORKER_FAULTS = ['kill', 'freeze', 'cut off', 'clock', 'close'] as const
const MACHINE_FAULTS = ['kill', 'cutPower', 'cut', 'clock'] as const

/** `isHealthy`: only the database has faults, so each job must also start exactly once. */
async function runSeed (seed: number, isHealthy: boolean, seen: Set<string>): Promise<string[]> {
  const random = new Random(seed)
  const timeouts = { writeTimeoutMs: 1000, readTimeoutMs: 1000, failureTimeoutMs: 500 }
  const cluster = new SimCluster({ seed, disk: seededStore(seed), replicator: { minConsensus: 1, ...timeouts } })
  const sockets = new ClientSockets(cluster)
  await cluster.start().run(() => cluster.ready)
  const { world } = cluster
  const problems: string[] = []
  const same = (actual: unknown, wanted: unknown, what: string) => {
    if (!isDeepStrictEqual(actual, wanted)) problems.push(`${what}: ${JSON.stringify(actual)}, not ${JSON.stringify(wanted)}`.slice(0, 600))
  }
  const pause = (ms: number) => new Promise<void>(resolve => { world.schedule(ms, 'pause', resolve) })
  const isTroubled = () => world.now < TROUBLE_MS
  const starts = new Map<string, number>()
  const skews = new Set<{ ms: number }>()

  let onStart: (process: SimProcess) => void = () => {}

  function work (owner: QueueOwner, process: SimProcess): Worker {
    // A healthy worker must be able to find another node within its lease.
    const jobs = queue(owner, 'jobs', isHealthy ? { ...options, leaseMs: 6000 } : options)
    return jobs.work(async ({ payload, tick, attempts }: Job) => {
      const name = tick === undefined ? payload.name : `tick ${tick}`
      starts.set(name, (starts.get(name) ?? 0) + 1)
      onStart(process)
      if (attempts > 1) seen.add('retry')
      const fate = isHealthy || !isTroubled() ? 1 : random.next()
      if (fate < 0.02) await new Promise(() => {})
      const ms = random.chance(0.03) ? (isHealthy ? 7000 : 2000) : random.below(30)
      if (payload.isQuick !== true) await new Promise<void>(resolve => { process.setTimer(resolve, ms) })
      if (fate < 0.07) throw new Error('planned')
      if (payload.isPlain === true) return
      return async tx => {
        tx.put(`result/${name}`, (await tx.get(`result/${name}`, json) ?? 0) + 1, json)
        if (fate < 0.1) throw new Error('planned')
        if (payload.hasChild === true) await jobs.add({ name: `${name} child` }, { tx })
      }
    }, {
      concurrency: random.pick([2, 8, 16]),
      ...!isHealthy && { timeoutMs: 3000, closeTimeoutMs: 100 },
      onError (error, job) {
        seen.add(job === undefined ? `database ${error.outcome}` : `job ${error.code}`)
        if (error.code === undefined ? error.message !== 'planned' : isHealthy && job !== undefined) problems.push(error.stack)
      }
    })
  }

  let clients = 0
  const connect = () => sockets.connect(`x${clients++}`, { timeoutMs: 1000, failureTimeoutMs: 400 })
  const { db } = connect()
  const promises = new QueuePromises(db, random, () => world.now, same)
  const watching = new AbortController()
  void promises.watch(watching.signal)
  await cluster.until(promises.fill())
  promises.crashWorkers(connect)
  function spawn () {
    const client = connect()
    const [skew, wall] = [{ ms: 0 }, client.process.wall.bind(client.process)]
    client.process.wall = () => wall() + skew.ms
    skews.add(skew)
    const all = [work(client.db, client.process), ...promises.work(client.db, client.process, options)]
    return { client, skew, worker: { close: () => Promise.all(all.map(worker => worker.close())) } }
  }
  const workers = [spawn(), spawn(), spawn()]
  const onNodes = new WeakSet<object>()
  function workOnNodes (): void {
    for (const { up, replicator, process } of isHealthy ? [] : cluster.machines.slice(0, 2)) {
      if (up && !onNodes.has(replicator)) work(replicator, process)
      if (up) onNodes.add(replicator)
    }
  }

  const jobs = queue(db, 'jobs', options)
  await cluster.until(jobs.schedule('each second', '* * * * * *', {}))
  const firstTick = (await cluster.until(jobs.schedules()))[0]?.next as number
  workOnNodes()
  sockets.faults = { stall: 0.003, stallsMs: [300, 1200], reset: 0.003 }

  /** Each job commits with a record of it, which tells whether a transaction with an unknown outcome has. */
  const outcomes = new Map<string, string>()
  async function add (adder: number): Promise<void> {
    for (let i = 0; isTroubled(); i++) {
      await pause(random.below(500))
      // Once, there are enough for a backlog.
      const isBacklog = adder === 0 && i === 10
      const payloads = Array.from({ length: isBacklog ? 300 : 1 + random.below(3) }, (_, j) => {
        const isPlain = random.chance(isBacklog ? 0.95 : 0.3)
        return { name: `${adder}/${i}/${j}`, isPlain, isQuick: isBacklog && j < 200, hasChild: !isPlain && random.chance(0.2) }
      })
      const [aborts, id, delayMs] = [!isBacklog && random.chance(0.1), random.chance(0.3), random.pick([0, 0, 700])]
      outcomes.set(`${adder}/${i}`, await db.transaction(async tx => {
        tx.put(`added/${adder}/${i}`, payloads, json)
        for (const payload of payloads) await jobs.add(payload, { tx, delayMs, ...id && !isBacklog && { id: payload.name } })
        if (!isBacklog) await promises.add(tx, `${adder}/${i}`)
        if (aborts) throw new Error('planned')
      }).then(() => 'committed', error => error.outcome ?? 'aborted'))
    }
  }

  async function disturbWorkers (): Promise<void> {
    if (isHealthy) return
    let faults = seed
    while (isTroubled()) {
      await pause(random.below(600))
      // A fault strikes a worker that has just started a job, if one does.
      const index = await Promise.race([pause(1000).then(() => random.below(workers.length)), new Promise<number>(resolve => {
        onStart = process => {
          const index = workers.findIndex(({ client }) => client.process === process)
          if (index !== -1) resolve(index)
        }
      })])
      const [{ client, skew, worker }, fault] = [workers[index]!, WORKER_FAULTS[faults++ % WORKER_FAULTS.length]]
      world.say(`${client.name}: ${fault}`)
      if (fault === 'kill') client.process.kill()
      if (fault === 'close') void worker.close()
      if (fault === 'kill' || fault === 'close') workers[index] = spawn()
      if (fault === 'cut off') sockets.cutOff(client, 1000 + random.below(4000))
      if (fault === 'clock') skew.ms = random.pick([-3_600_000, -2000, 2000, 3e10])
      if (fault !== 'freeze') continue
      client.process[random.pick(['pause', 'suspend'] as const)]()
      world.schedule(1000 + random.below(4000), 'thaws', () => { client.process.resume() })
    }
  }

  async function disturbMachines (): Promise<void> {
    while (isTroubled()) {
      await pause(random.below(2500))
      const [machine, fault] = [random.pick(cluster.machines), random.pick(MACHINE_FAULTS)]
      const others = cluster.machines.filter(other => other !== machine)
      const victims = random.chance(0.2) ? cluster.machines : [machine]
      if (fault === 'cut') for (const { name } of others) cluster.cut(machine.name, name)
      else if (fault === 'clock') machine.jumpClock(random.pick([-1500, 1500]))
      else for (const victim of victims) victim[fault]()
      await pause(random.below(2500))
      cluster.heal()
      cluster.start()
      workOnNodes()
      while (!cluster.ready) await pause(50)
    }
  }

  await cluster.until(Promise.all([add(0), add(1), disturbWorkers(), disturbMachines()]), 600_000)
  sockets.heal()
  for (const skew of skews) skew.ms = 0

  await cluster.until((async () => {
    const patiently = <T>(call: () => Promise<T>): Promise<T> => call().catch(async () => await pause(100).then(() => patiently(call)))
    await pause(2000)
    const lastTick = await patiently(() => db.transaction(async tx => {
      const { next } = await tx.get<string, any>('!jobs!!control!schedule/each second', json)
      tx.put('next', next, json)
      await jobs.unschedule('each second', { tx })
    }, { idempotencyKey: 'unschedule' })).then(async () => await patiently(() => db.get<string, number>('next', json)) as number - 1000)
    if (lastTick < firstTick + TROUBLE_MS - 3000) problems.push('the schedule has stopped')

    for (let waitedMs = 0; waitedMs < 40_000; waitedMs += 500) {
      const counts = await patiently(() => Promise.all(['jobs', ...promises.names].map(name => queue(db, name).counts())))
      if (counts.every(({ waiting, running }) => waiting + running === 0)) break
      await pause(500)
    }
    await Promise.all(workers.map(({ worker }) => worker.close()))
    const all = new Map(await patiently(() => db.iterator().all()))
    watching.abort()
    promises.judge(all)
    const under = (prefix: string) => [...all].filter(([key]) => key.startsWith(prefix)).map(([key, text]) => [key.slice(prefix.length), text] as const)
    for (const [name, outcome] of outcomes) {
      if (outcome !== 'unknown') same(all.has(`added/${name}`), outcome === 'committed', `whether ${name} is stored`)
    }
    const added = under('added/').flatMap(([, text]) => JSON.parse(text))
    const wanted = [
      ...added,
      ...added.filter(({ hasChild }) => hasChild).map(({ name }) => ({ name: `${name} child` })),
      ...Array.from({ length: (lastTick - firstTick) / 1000 + 1 }, (_, i) => ({ name: `tick ${firstTick + 1000 * i}` }))
    ]
    const [names, results] = [new Set(wanted.map(({ name }) => name)), new Map(under('result/'))]
    same([...starts.keys(), ...results.keys()].filter(name => !names.has(name)), [], 'jobs that were never added')
    same(wanted.filter(({ name }) => !starts.has(name)), [], 'jobs that never ran')
    same(wanted.filter(({ name, isPlain }) => results.get(name) !== (isPlain ? undefined : '1')).map(({ name }) => [name, results.get(name)]), [], 'results')
    if (isHealthy) same([...starts].filter(([, count]) => count > 1), [], 'jobs that ran again')
    same(under('!jobs!').filter(([key]) => !/^!(control!(lease|lane|clock)|index!cursor)/.test(key)), [], 'what is left')
    if (all.has('!jobs!!index!cursor')) seen.add('backlog')
  })(), 600_000)
  return problems
}

test('queues: no job is lost, no result commits twice, and no tick is missed or doubled', { timeout }, async (t) => {
  const seen = new Set<string>()
  const missing = () => ['retry', 'backlog', 'job LEVEL_ABORTED', 'job LEVEL_TIMEOUT'].filter(event => !seen.has(event))
  // Any change in the protocol's timing changes what a seed reaches, so a few more may follow.
  for (const seed of seedsOr(2, 9)) {
    if (hasDefaultSeeds && seed > 3 && missing().length === 0) break
    t.deepEqual(await runSeed(seed, seed % 3 === 0, seen), [], `seed ${seed}`)
  }
  if (hasDefaultSeeds) t.deepEqual(missing(), [], `the seeds have reached: ${[...seen].sort().join(', ')}`)
})
