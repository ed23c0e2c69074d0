/**
 * One seeded program on a real queue and on its model. Time passes in steps, and each has its moments for a tick, a
 * call or the end of a handler, the end of a delay, and the reports. So only the order of claims is left to the queue,
 * and the model judges each claim that a feed shows.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Job, QueueOwner, Worker } from '../../../lib/add-ons/queue/index.ts'
import { PermanentError, queue, RetryLater } from '../../../lib/add-ons/queue/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import type { Random } from '../../../lib/tools/sim/random.ts'
import { layoutViolations } from '../../../spec/model/queues/layout.ts'
import type { Job as ModelJob } from '../../../spec/model/queues/queue.ts'
import { QueueModel } from '../../../spec/model/queues/queue.ts'
import type { SimClient } from './client-sockets.ts'
import { ClientSockets } from './client-sockets.ts'
import { seededStore } from './seeded-store.ts'

export const FEATURES = [
  'id', 'generated id', 'replace', 'group', 'priority', 'delay', 'backoff', 'RetryLater', 'onDead', 'crash', 'retrySharedCrashes', 'close',
  'pause', 'rate', 'keepDoneMs', 'schedule', 'cancel', 'runNow', 'revive', 'results', 'tx'
] as const
export type Feature = typeof FEATURES[number]

const STEPS = 50
const STEP_MS = 500
/** The moments of a step, which begins with a tick. */
const [ACT_AT, DELAY_ENDS_AT, REPORT_AT] = [150, 250, 350]
const NEVER_MS = 3_600_000
/** The queue and the model may differ by this much in when a job was due. */
const TOLERANCE_MS = 90
const STATES = ['waiting', 'running', 'dead', 'done'] as const

const nameOf = ({ payload, tick }: Job): string => tick === undefined ? payload : `tick ${tick}`

/** Rejects at the first difference, with the steps that have led to it. */
export async function compareWithModel (seed: number, random: Random, features: ReadonlySet<Feature>): Promise<void> {
  const cluster = new SimCluster({ seed, disk: seededStore(seed), names: ['a'] })
  const sockets = new ClientSockets(cluster)
  await cluster.start().run(() => cluster.ready)
  const { replicator, process } = cluster.machine('a')
  const wall = (): number => process.wall()
  const has = (feature: Feature, chance = 1): boolean => features.has(feature) && random.chance(chance)
  const sleep = (ms: number) => new Promise<void>(resolve => { cluster.world.schedule(Math.max(0, ms), 'sleep', resolve) })
  const settings = { attempts: random.pick([1, 2, 3]), backoffMs: has('backoff') ? NEVER_MS : 0, retrySharedCrashes: has('retrySharedCrashes') }
  const rateMax = has('rate') ? 12 + random.below(12) : Infinity
  const model = new QueueModel({ ...settings, keepsDone: has('keepDoneMs'), rateMax })
  const options = { ...settings, leaseMs: 800, keepDoneMs: has('keepDoneMs') ? Infinity : 0, ...has('rate') && { rate: { max: rateMax, perMs: NEVER_MS } } }
  const owner: QueueOwner = seed % 4 === 0 ? sockets.connect('operator').db : replicator
  const jobs = queue(owner, 'jobs')
  const history: string[] = []
  const same = (actual: unknown, wanted: unknown, what: string): void => {
    if (isDeepStrictEqual(actual, wanted)) return
    throw new Error([`${what}: ${JSON.stringify(actual)}, not ${JSON.stringify(wanted)}`, JSON.stringify(options), ...history].join('\n'))
  }

  /** The handlers that run, by the names of their jobs. */
  const handlers = new Map<string, { job: Job, resolve: (results?: any) => void, reject: (error: Error) => void }>()
  const failingOnDead = new Set<string>()
  /** The keys that results and `onDead` must have written, and how often. */
  const written: Record<string, string> = {}
  const count = async (tx: any, key: string) => { tx.put(key, `${await tx.get(key) ?? ''}x`) }
  let client: SimClient
  let worker: Worker
  let spawned = 0
  function spawn (): void {
    handlers.clear()
    client = sockets.connect(`worker${spawned++}`)
    worker = queue(client.db, 'jobs', options).work(job => new Promise((resolve, reject) => { handlers.set(nameOf(job), { job, resolve, reject }) }), {
      concurrency: 100,
      closeTimeoutMs: 0,
      onError (error, job) { if (job === undefined) unexpected.push(error.stack) },
      ...features.has('onDead') && {
        async onDead (job: Job, tx: any) {
          if (failingOnDead.delete(nameOf(job))) throw new Error('planned')
          await count(tx, `wrote/dead ${nameOf(job)}`)
        }
      }
    })
  }

  const unexpected: string[] = []
  /** Claims and endings, in the order of their commits. */
  const events: Array<{ name: string, isClaim: boolean, at: number }> = []
  const stored = new Map<string, string>()
  let lastEndingAt = 0
  const watching = new AbortController()
  async function watch (): Promise<void> {
    for await (const { changes = [] } of replicator.changes({ gte: '!jobs!', lt: '!jobs"', signal: watching.signal }) as AsyncIterable<any>) {
      const numberOf = ({ key }: any): number => parseInt(key.split('/')[1])
      const ofRunning = changes.filter(({ key }: any) => key.startsWith('!jobs!!running!'))
      for (const { key, value } of ofRunning.sort((a: any, b: any) => numberOf(a) - numberOf(b))) {
        events.push({ name: nameOf(JSON.parse(value ?? stored.get(key.slice(6)))), isClaim: value !== undefined, at: wall() })
        if (value === undefined) lastEndingAt = wall()
      }
      for (const { key, value } of changes) value === undefined ? stored.delete(key.slice(6)) : stored.set(key.slice(6), value)
      unexpected.push(...layoutViolations([...stored]))
    }
  }

  let stepAt = 0
  /** Lets time pass until this moment of the step, and gives the model the claims that were made. */
  async function reach (moment: number): Promise<void> {
    await sleep(stepAt + moment - wall())
    for (const { name, isClaim, at } of events.splice(0)) {
      const job = model.jobs.find(job => job.name === name)
      model.now = at
      history.push(`  ${isClaim ? 'claimed' : 'ended'}: ${name}`)
      if (isClaim) same(job === undefined ? 'The job exists' : model.claim(job), null, 'a broken rule')
      else if (job?.state === 'running' && job.isDying === true) model.die(job)
    }
    model.now = wall()
  }

  let schedule: { replace: boolean } | undefined
  async function nextStep (): Promise<void> {
    await reach(STEP_MS - 1)
    model.now = stepAt += STEP_MS
    if (schedule !== undefined && stepAt % 1000 === 0) {
      const name = `tick ${stepAt}`
      history.push(name)
      model.add({ name, id: schedule.replace ? 'schedule/s' : name }, schedule)
    }
    await reach(ACT_AT)
  }

  const ids = has('id') ? ['x', 'y'] : []
  const generated: string[] = []
  const knownIds = (): string[] => [...ids, ...generated.slice(-2), ...schedule?.replace === true ? ['schedule/s'] : []]
  const call = <T>(fn: (options: { tx?: any }) => Promise<T>): Promise<T> => has('tx', 0.5) ? owner.transaction((tx: any) => fn({ tx })) : fn({})
  const delay = (): number => random.pick([NEVER_MS, STEP_MS * random.below(4) + DELAY_ENDS_AT - ACT_AT])

  async function add (name: string): Promise<void> {
    const id = random.pick([undefined, ...ids, ...ids, ...has('generated id') ? generated.slice(-2) : []])
    const given = {
      id,
      replace: id !== undefined && has('replace', 0.6),
      group: has('group', 0.5) ? random.pick(['g', 'g', 'g', 'h']) : undefined,
      priority: has('priority', 0.3) ? random.pick([-1, 1]) : 0,
      delayMs: has('delay', 0.2) ? delay() : 0
    }
    history.push(`add ${name} ${JSON.stringify(given)}`)
    const { id: added, ...answer } = await call(options => jobs.add(name, { ...given, ...options }))
    if (id === undefined) generated.push(added)
    same(answer, model.add({ ...given, name, id: added }, given), 'add()')
  }

  function endHandler (job: ModelJob): void {
    const { resolve, reject } = handlers.get(job.name)!
    const ending = random.pick(['succeed', 'succeed', 'fail', 'fail', 'refuse', ...has('RetryLater') ? ['postpone'] : []])
    const [delayMs, onDeadFails, hasResults] = [delay(), has('onDead', 0.5), has('results', 0.7)]
    history.push(`${ending} ${job.name} ${JSON.stringify({ delayMs, onDeadFails })}`)
    handlers.delete(job.name)
    if (ending === 'succeed') {
      if (hasResults) written[`wrote/done ${job.name}`] = 'x'
      resolve(hasResults && ((tx: any) => count(tx, `wrote/done ${job.name}`)))
      model.succeed(job)
    } else if (ending === 'postpone') {
      reject(new RetryLater(delayMs))
      model.postpone(job, delayMs)
    } else {
      reject(ending === 'refuse' ? new PermanentError('planned') : new Error('planned'))
      model.fail(job, { isPermanent: ending === 'refuse', onDeadFails })
      if (onDeadFails && job.isDying === true) failingOnDead.add(job.name)
    }
  }

  async function setPaused (isPaused: boolean): Promise<void> {
    history.push(isPaused ? 'pause' : 'resume')
    model.isPaused = isPaused
    await call(options => isPaused ? jobs.pause(options) : jobs.resume(options))
  }

  /** During a pause, so that no claim depends on the moment at which the jobs return. */
  async function loseWorker (how: 'crash' | 'close'): Promise<void> {
    const runningKeys = () => [...stored.keys()].filter(key => key.startsWith('!running!')).sort()
    const [wasPaused, names] = [model.isPaused, runningKeys().map(key => nameOf(JSON.parse(stored.get(key)!)))]
    await setPaused(true)
    history.push(how)
    if (how === 'close') await worker.close()
    client.process.kill()
    spawn()
    while (runningKeys().length > 0) await nextStep()
    model.now = lastEndingAt
    const running = names.map(name => model.jobs.find(job => job.name === name)!)
    if (how === 'crash') model.crash(running)
    else for (const job of running) model.giveBack(job)
    await setPaused(wasPaused)
  }

  async function act (step: number): Promise<void> {
    const running = model.list('running')
    const byId = (method: 'cancel' | 'runNow' | 'revive' | 'deleteDead') => async () => {
      const id = random.pick(knownIds())
      history.push(`${method} ${id}`)
      same(await call(options => jobs[method](id, options)), model[method](id), `${method}()`)
    }
    const hasIds = knownIds().length > 0
    const choices: Array<[weight: number | false, action: () => unknown]> = [
      [8, () => add(`job ${step}`)],
      [running.length > 0 && 7, () => endHandler(random.pick(running))],
      [hasIds && has('cancel') && 1, byId('cancel')],
      [hasIds && has('runNow') && 3, byId('runNow')],
      [hasIds && has('revive') && 2, byId('revive')],
      [hasIds && has('revive', 0.3) && 1, byId('deleteDead')],
      [has('pause') && (model.isPaused ? 4 : 1), () => setPaused(!model.isPaused)],
      [running.length > 0 && has('crash') && 1, () => loseWorker('crash')],
      [running.length > 0 && has('close') && 1, () => loseWorker('close')],
      [has('schedule') && (schedule?.replace === false ? 8 : 1), async () => {
        schedule = schedule === undefined ? { replace: random.chance(0.7) } : undefined
        history.push(`schedule ${JSON.stringify(schedule)}`)
        await (schedule === undefined ? jobs.unschedule('s') : jobs.schedule('s', '* * * * * *', null, schedule))
      }]
    ]
    await random.pick(choices.flatMap(([weight, action]) => Array<() => unknown>(Number(weight)).fill(action)))()
  }

  async function report (): Promise<void> {
    const ours = (all: ModelJob[]) => all.map(({ name, attempts }) => `${name}, attempt ${attempts}`).sort()
    const theirs = (all: Job[]) => all.map(job => `${nameOf(job)}, attempt ${job.attempts}`).sort()
    same(unexpected, [], 'errors and violated invariants')
    same(ours(model.overdue()), [], 'jobs that should have started')
    same(theirs([...handlers.values()].map(({ job }) => job)), ours(model.list('running')), 'handlers')
    const wanted = model.counts()
    const [{ oldestDueMs, isEstimate, isPaused = false, ...counts }, dead, lists, found] = await Promise.all([
      jobs.counts(), jobs.dead(), Promise.all(STATES.map(state => jobs.list(state))), Promise.all(knownIds().map(id => jobs.get(id)))
    ])
    STATES.forEach((state, i) => { same(theirs(lists[i]!), ours(model.list(state)), `list('${state}')`) })
    same(theirs(dead), ours(model.dead()), 'dead()')
    knownIds().forEach((id, i) => {
      const [actual, wanted] = [found[i], model.get(id)]
      same(actual && [actual.state, nameOf(actual)], wanted && [wanted.state, wanted.job.name], `get('${id}')`)
    })
    const isClose = Math.abs(oldestDueMs - wanted.oldestDueMs) <= TOLERANCE_MS
    same([{ ...counts, oldestDueMs: isClose ? wanted.oldestDueMs : oldestDueMs }, isPaused], [wanted, model.isPaused], 'counts()')
  }

  const watched = watch().catch((error: unknown) => { if (!watching.signal.aborted) throw error })
  const deathsOf = new Map<ModelJob, string>()
  await cluster.until(Promise.race([watched, (async () => {
    spawn()
    stepAt = Math.ceil(wall() / STEP_MS) * STEP_MS
    for (let step = 0; step < STEPS; step++) {
      await nextStep()
      await act(step)
      await reach(REPORT_AT)
      await report()
      for (const job of features.has('onDead') ? model.list('dead') : []) deathsOf.set(job, `wrote/dead ${job.name}`)
    }
    for (const key of deathsOf.values()) written[key] = `${written[key] ?? ''}x`
    same(Object.fromEntries(await replicator.db.iterator({ gt: 'wrote/' }).all()), written, 'the writes of results and onDead')
  })()]), 600_000).finally(() => { watching.abort() })
}
