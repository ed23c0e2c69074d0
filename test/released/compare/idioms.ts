/**
 * What programs call besides the library. Wherever calls race, these functions reduce the results to what the manual
 * promises: not who wins, how long it takes, or how calls share commits.
 */
import type { Deployment, Place } from './deployment.ts'

type Call = () => Promise<any>

/** An error that a program throws itself. Only the messages of such errors are compared. */
const OWN = 'thrown by the program'
/** The ids that programs choose. All others are generated. */
const OWN_ID = /^[a-z]\d*$/
/** The keys that programs write and read directly. */
export const OWN_KEY = /^(!sub!)?[a-e]$/
/** A worker is idle if no handler has begun for this long, which is more than any backoff or short delay. */
const IDLE_MS = 300
/** A handler that takes this long lets its worker fill all slots. */
const SLOW_HANDLER_MS = 500
const ROUNDS_MAX = 6

/** What happens during a step besides its result. The order is kept for each subject, but not between subjects. */
export class Log {
  #entries: Record<string, Record<string, unknown[]>> = {}

  add (topic: string, subject: string, entry: unknown): void {
    ((this.#entries[topic] ??= {})[subject] ??= []).push(entry)
  }

  take (): Record<string, unknown> {
    const entries = this.#entries
    this.#entries = {}
    return entries
  }
}

/** Codes and fields are stable, and messages are free to change. */
export function describeError (error: any): object {
  if (error?.message === OWN) return { thrown: error.name }
  const { code = error?.name, outcome, key, index, done, position, issues } = error ?? {}
  return defined({ code, outcome, key, index, done, position, paths: issues?.map(({ path }: any) => path) })
}

export function idioms (deployment: Deployment, log: Log) {
  const sleep = (ms: number): Promise<void> => deployment.sleep(ms)
  const attempt = (call: Call): Promise<unknown> => Promise.resolve().then(call).catch(error => ({ error: describeError(error) }))
  return {
    sleep,
    attempt,
    times,
    fail (Class = Error): never { throw new Class(OWN) },
    hours: (ms: unknown) => typeof ms === 'number' ? Math.round(ms / 3_600_000) : ms,

    /** Reads a list, and acts on each entry. */
    async each (list: any, act: (entry: any) => unknown): Promise<void> {
      for await (const entry of await list) await act(entry)
    },

    /** Acts on each entry of a list, and reads it again until it is empty. False if it never is. */
    async untilEmpty (list: Call, act: (entry: any) => unknown, afterRound?: Call): Promise<boolean> {
      for (let round = 0; round < ROUNDS_MAX; round++) {
        const entries = await list()
        if (entries.length === 0) return true
        for (const entry of entries) await act(entry)
        await afterRound?.()
      }
      return false
    },

    /** The ids on each page of a query. */
    async pages (find: (after?: string) => Promise<any>): Promise<number[][]> {
      const pages = []
      for (let after; pages.length === 0 || after !== undefined;) {
        const { rows, cursor } = await find(after)
        pages.push(rows.map(({ id }: any) => id))
        after = cursor
      }
      return pages
    },

    /** Makes calls at once, and sorts their results. */
    async together (calls: Call[]): Promise<string[]> {
      return (await Promise.all(calls.map(attempt))).map(result => JSON.stringify(result) ?? 'undefined').sort()
    },

    /** Makes a call while each of the `others` is repeated. */
    async beside (others: Call[], call: Call): Promise<unknown> {
      const state = { isOver: false }
      const loops = others.map(async other => {
        while (!state.isOver) await Promise.all([attempt(other), sleep(1)])
      })
      await sleep(15)
      const result = await attempt(call)
      state.isOver = true
      await Promise.all(loops)
      return result
    },

    ...contention(deployment),
    ...queueIdioms(deployment, log),

    /** What a feed shows of the writes of a call. */
    async changesOf ({ r }: Place, call: Call): Promise<unknown[]> {
      const range = { gte: 'a', lt: 'f', live: false }
      let since
      for await (const { position } of r.changes(range)) since = position ?? since
      const seen = [await attempt(call)]
      for await (const { changes } of r.changes({ ...range, since })) {
        seen.push(...changes.map(({ type, key, value }: any) => [type, key, value]))
      }
      return seen
    },

    /** Makes a call after the node `b`, which has no clients, has lost power. */
    async withoutOneNode (call: Call): Promise<unknown> {
      deployment.cluster.machine('b').cutPower()
      await sleep(3000)
      const result = await attempt(call)
      await deployment.startNodes()
      return result
    },

    /** Makes a call while the other nodes are down, and the node `a` knows that. */
    async withoutMajority (call: Call): Promise<unknown> {
      const { cluster, places: { node } } = deployment
      const listeners = ['ready', 'notready'].map(name => [name, () => { log.add('events', 'status', name) }] as const)
      for (const [name, listener] of listeners) node.r.on(name, listener)
      for (const machine of cluster.machines.slice(1)) machine.kill()
      await sleep(3000)
      const result = await attempt(call)
      await deployment.startNodes()
      await sleep(3000)
      for (const [name, listener] of listeners) node.r.off(name, listener)
      return result
    }
  }
}

/** Transactions on counters that no other step reads, because the manual does not say how many of them commit in time. */
function contention (deployment: Deployment) {
  const counted = async (place: Place, { keys = ['hot'], workMs = 0, timeoutMs = undefined as number | undefined } = {}) => {
    let runs = 0
    const ending = await place.r.transaction(async (tx: any) => {
      runs++
      const counts = await tx.getMany(keys)
      if (workMs > 0) await deployment.sleep(workMs)
      keys.forEach((key, i) => tx.put(key, String(Number(counts[i] ?? 0) + 1)))
    }, { timeoutMs }).then(() => ({ code: 'committed', outcome: 'committed' }), (error: any) => error)
    return { code: ending.code as string, outcome: ending.outcome as string, runs }
  }
  type Counted = () => ReturnType<typeof counted>
  const total = (): Promise<number> => deployment.places.node.r.transaction(async (tx: any) => Number(await tx.get('hot') ?? 0))

  return {
    /** Adds 1 to each of `keys` in a transaction whose function takes `workMs`. */
    counted,

    /** Makes transactions at once that have time enough. */
    async contend (calls: Counted[], runsMax = Infinity) {
      const before = await total()
      const endings = await Promise.all(calls.map(call => call()))
      return {
        codes: [...new Set(endings.map(({ code }) => code))].sort(),
        added: await total() - before,
        exceedsRunsMax: endings.some(({ runs }) => runs > runsMax)
      }
    },

    /** Makes more transactions at once than can commit in time. A few may meet their deadline in any other state. */
    async overload (calls: Counted[]) {
      const before = await total()
      const endings = await Promise.all(calls.map(call => call()))
      await deployment.sleep(500)
      const added = await total() - before
      const having = (outcome: string) => endings.filter(ending => ending.outcome === outcome)
      const committed = having('committed').length
      return {
        usualCode: median(having('aborted').map(({ code }) => code).sort()),
        outcomesAreTrue: added >= committed && added <= committed + having('unknown').length
      }
    },

    /** Makes a slow transaction three times. The manual says that it usually runs twice at most. */
    async usually (call: Counted) {
      const endings = [await call(), await call(), await call()]
      return {
        usualCode: median(endings.map(({ code }) => code).sort()),
        usuallyRunsTwiceAtMost: endings.filter(({ runs }) => runs <= 2).length >= 2
      }
    }
  }
}

interface Work {
  concurrency: number
  /** How long each handler takes. */
  ms?: number
  /** How many workers before this one are killed while they run all jobs that they can get. */
  kills?: number
  timeoutMs?: number
  /** Whether `onDead` appends the payload to the key `sent/dead ID`. */
  hasOnDead?: boolean
}

function queueIdioms (deployment: Deployment, log: Log) {
  const idOf = ({ id, payload }: any): string => OWN_ID.test(id) ? id : `generated for ${payload}`
  const errorOf = (text?: string): string | undefined => text === undefined || text.includes(OWN) ? text : 'of the library'
  const shown = (job: any): object | undefined => job && defined({
    id: idOf(job), payload: job.payload, attempts: job.attempts, error: errorOf(job.error), state: job.state, group: job.group
  })
  const onError = (error: any, job?: any): void => {
    if (job !== undefined) log.add(error?.message === OWN ? 'failures' : 'otherFailures', idOf(job), job.attempts)
  }
  const began = (job: any): void => {
    log.add('ran', idOf(job), defined({ payload: job.payload, attempts: job.attempts, error: errorOf(job.error) }))
    if (job.group !== undefined) log.add('groups', job.group, job.payload)
  }

  const append = async (tx: any, name: string, { payload }: any): Promise<void> => {
    tx.put(`sent/${name}`, `${await tx.get(`sent/${name}`) ?? ''} ${payload}`.trim())
  }
  const onDead = (job: any, tx: any): Promise<void> => append(tx, `dead ${idOf(job)}`, job)

  return {
    /** The fields of jobs that do not depend on the time. */
    shown: async (found: Promise<any>) => found.then(jobs => Array.isArray(jobs) ? jobs.map(shown) : shown(jobs)),

    async counts ({ jobs }: Place) {
      const { waiting, running, dead, isEstimate } = await jobs.counts()
      return { waiting, running, dead, isEstimate }
    },

    /** Runs a worker until no job is due. A job that succeeds appends its payload to the key `sent/ID`. */
    async work ({ jobs }: Place, { ms = 0, kills = 0, hasOnDead = false, ...given }: Work, handler?: (job: any) => unknown) {
      const options = { ...given, onError, ...hasOnDead && { onDead } }
      for (let i = 0; i < kills; i++) {
        const doomed = deployment.connect()
        doomed.jobs.work((job: any) => new Promise(() => { began(job) }), options)
        await deployment.sleep(3 * deployment.settings.queue.leaseMs)
        doomed.process.kill()
      }
      let [starts, running, mostAtOnce] = [0, 0, 0]
      const worker = jobs.work(async (job: any) => {
        began(job)
        starts++
        mostAtOnce = Math.max(mostAtOnce, ++running)
        await deployment.sleep(ms)
        running--
        const seen = await handler?.(job)
        if (seen !== undefined) log.add('seenByHandlers', idOf(job), seen)
        return (tx: any) => append(tx, idOf(job), job)
      }, options)
      for (let before = -1, quiet = 0; quiet < 2;) {
        await deployment.sleep(IDLE_MS / 2)
        const counts = await jobs.counts()
        const isQuiet = starts === before && running + counts.running === 0 && (counts.oldestDueMs === 0 || counts.isPaused)
        quiet = isQuiet ? quiet + 1 : 0
        before = starts
      }
      await worker.close()
      return ms >= SLOW_HANDLER_MS ? { mostAtOnce } : {}
    },

    /** Calls `use` with a new queue, whose retries never come. Its `work()` runs a worker for a second. */
    async inOwnQueue (name: string, use: (jobs: any, work: (handler: any, onDead?: any) => Promise<void>, ran: unknown[]) => unknown) {
      const options = { attempts: 2, backoffMs: 3_600_000 }
      const jobs = deployment.version.exports.queue(deployment.places.node.r, name.replaceAll(' ', '-'), options)
      const ran: unknown[] = []
      return await use(jobs, async (handler, onDead) => {
        const worker = jobs.work((job: unknown) => ran.push(job) > 0 && handler(job), { onDead, onError () {} })
        await deployment.sleep(1000)
        await worker.close()
      }, ran)
    },

    /** What the jobs have committed since the last call, by their ids. */
    async sent ({ db }: Place) {
      const range = { gt: 'sent/', lt: 'sent0' }
      const entries: Array<[string, string]> = await db.iterator(range).all()
      await db.clear(range)
      return Object.fromEntries(entries.map(([key, payloads]) => [key.slice(range.gt.length), payloads.split(' ').map(Number)]))
    }
  }
}

export function times<Item> (length: number, make: (i: number) => Item): Item[] {
  return Array.from({ length }, (_, i) => make(i))
}

function median<Item> (sorted: readonly Item[]): Item | undefined {
  return sorted[sorted.length >> 1]
}

function defined (fields: object): object {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined))
}
