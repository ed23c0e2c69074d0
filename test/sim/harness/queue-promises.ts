/** The part of the queue workload that uses groups, replaced jobs, priorities, a rate, and a job that crashes. */
import type { QueueOwner, Worker } from '../../../lib/add-ons/queue/index.ts'
import { PermanentError, queue, RetryLater } from '../../../lib/add-ons/queue/index.ts'
import type { SimProcess } from '../../../lib/tools/sim/process.ts'
import type { Random } from '../../../lib/tools/sim/random.ts'

type Same = (actual: unknown, wanted: unknown, what: string) => void

const json = { valueEncoding: 'json' }
const rate = { max: 4, perMs: 2000 }
const GROUPS = ['a', 'b', 'c']
const RANKED = 24
const WITNESSES = 5

/** Appends to a stored list, which so has the order of the commits. */
async function append (tx: any, key: string, item: unknown): Promise<void> {
  tx.put(key, [...await tx.get(key, json) ?? [], item], json)
}

export class QueuePromises {
  readonly names = ['ordered', 'ranked', 'crashing']
  readonly #db: QueueOwner
  readonly #random: Random
  readonly #same: Same
  /** The first claims of the queue `ranked`, in the order of the log. */
  readonly #claims = new Map<string, number>()
  /** When a job of that queue has first started, in the simulator's time. */
  readonly #starts = new Map<string, number>()
  /** The attempts of other jobs that the poison has ended, and that have not been repeated. */
  readonly #witnessed = new Set<string>()
  readonly #now: () => number
  readonly #began: number

  constructor (db: QueueOwner, random: Random, now: () => number, same: Same) {
    this.#db = db
    this.#random = random
    this.#now = now
    this.#began = now()
    this.#same = same
  }

  /** Call it before the first worker starts. */
  async fill (): Promise<void> {
    const ranked = queue(this.#db, 'ranked')
    const crashing = queue(this.#db, 'crashing')
    await this.#db.transaction(async tx => {
      for (let i = 0; i < RANKED; i++) await ranked.add(i, { tx, priority: i % 3 - 1 })
      for (let i = 0; i <= WITNESSES; i++) await crashing.add(i, { tx, id: i === 0 ? 'poison' : `witness ${i}` })
    })
  }

  /** Judges each committed state: no two running jobs share a group or an id. Ends when `signal` aborts. */
  async watch (signal: AbortSignal): Promise<void> {
    const running = new Map<string, any>()
    try {
      for await (const { entries, changes = [] } of this.#db.changes({ gte: '!ordered!!running!', lt: '!ranked!!running"', signal })) {
        if (entries !== undefined) running.clear()
        for (const { key, value } of changes.filter(({ key }: any) => key.includes('!running!'))) {
          if (value === undefined) running.delete(key)
          else running.set(key, JSON.parse(value))
          const job = running.get(key)
          if (job !== undefined && key.startsWith('!ranked!')) this.#claims.set(job.id, job.priority ?? 0)
        }
        const names = [...running.values()].flatMap(({ id, group }) => group === undefined ? [id] : [id, group])
        this.#same(names, [...new Set(names)], 'groups and ids that run')
      }
    } catch (error) {
      if (!signal.aborted) throw error
    }
  }

  /** Adds some jobs, with a record of them. */
  async add (tx: any, name: string): Promise<void> {
    const ordered = queue(this.#db, 'ordered')
    const group = this.#random.pick(GROUPS)
    const names = [`${name} first`, `${name} second`]
    await Promise.all(names.map(name =>
      ordered.add({ name, dies: this.#random.chance(0.15) }, { tx, group, priority: this.#random.below(2) })))
    for (const name of names) await append(tx, `committed/${group}`, name)
    const version = (await tx.get('version', json) ?? 0) + 1
    tx.put('version', version, json)
    await ordered.add({ name: version }, { tx, id: 'latest', replace: true, group: this.#random.pick([undefined, 'a']) })
  }

  work (owner: QueueOwner, process: SimProcess, options: object): Worker[] {
    const settings = { concurrency: 4, closeTimeoutMs: 100, onError () {} }
    const record = ({ id, group, payload }: any, tx: any) => append(tx, `ended/${id === 'latest' ? id : group}`, payload.name)
    return [
      queue(owner, 'ordered', options).work(async job => {
        await new Promise<void>(resolve => { process.setTimer(resolve, this.#random.below(job.id === 'latest' ? 400 : 60)) })
        if (this.#random.chance(0.15)) throw this.#random.pick([new Error('planned'), new RetryLater(50)])
        if (job.payload.dies === true) throw new PermanentError('planned')
        return tx => record(job, tx)
      }, { ...settings, onDead: record }),
      queue(owner, 'ranked', { ...options, rate }).work(({ id }) => {
        if (!this.#starts.has(id)) this.#starts.set(id, this.#now())
      }, settings)
    ]
  }

  /** Runs a worker, and a new one after each crash. A witness ends only if it does not run beside the poison. */
  crashWorkers (connect: () => { db: QueueOwner, process: SimProcess }): void {
    const { db, process } = connect()
    const running = new Set<string>()
    queue(db, 'crashing', { attempts: 2, retrySharedCrashes: true, leaseMs: 1600 }).work(async ({ id, attempts }) => {
      this.#witnessed.delete(`${id} ${attempts}`)
      running.add(`${id} ${attempts}`)
      await new Promise<void>(resolve => { process.setTimer(resolve, id === 'poison' ? 10 : 50) })
      running.delete(`${id} ${attempts}`)
      if (id !== 'poison') return tx => append(tx, 'survived', id)
      for (const attempt of running) this.#witnessed.add(attempt)
      process.kill()
      this.crashWorkers(connect)
      return await new Promise<never>(() => {})
    }, { concurrency: 8, onError () {}, onDead: ({ id, attempts }, tx) => append(tx, 'died', `${id} ${attempts}`) })
  }

  judge (all: Map<string, string>): void {
    const same = this.#same
    const read = (key: string) => JSON.parse(all.get(key) ?? '[]')
    for (const group of GROUPS) same(read(`ended/${group}`), read(`committed/${group}`), `the order of the group ${group}`)
    const versions: number[] = read('ended/latest')
    same(versions, [...new Set(versions)].sort((a, b) => a - b), 'the payloads of the replaced job')
    same(versions.at(-1), read('version'), 'its last payload')
    // A witness may still die of a lease that it loses while it runs alone.
    same(read('died').filter((attempt: string) => this.#witnessed.has(attempt)), [], 'jobs that died of another')
    same(read('died').length + read('survived').length, 1 + WITNESSES, 'the dead and the survivors')
    // A worker that has lost a race leaves new jobs to others, and may meanwhile claim one batch of a lower priority.
    const priorities = [...this.#claims.values()]
    const overtaking = priorities.filter((priority, i) => priorities.slice(i).some(later => later > priority))
    same(overtaking.slice(rate.max), [], 'claims before those of a higher priority')
    // A fault may delay a start, so each is compared with the beginning. Wall clocks count while all nodes are down.
    const early = [...this.#starts.values()].filter((at, i) => at - this.#began < (Math.floor(i / rate.max) - 1) * rate.perMs)
    same([early, this.#starts.size], [[], RANKED], 'starts beyond the rate, and all starts')
    const isLeft = (key: string) => /^!(ordered|ranked|crashing)!!(due|waiting|running|index!(?!rate|dead))/.test(key)
    same([...all.keys()].filter(isLeft), [], 'what is left of these queues')
  }
}
