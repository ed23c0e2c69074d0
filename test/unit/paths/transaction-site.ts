/** A simulated node with a client, a table and a queue, on which one program goes down one path. */
import { z } from 'zod'
import { handleOf } from '../../../lib/add-ons/handle/index.ts'
import { PermanentError, queue } from '../../../lib/add-ons/queue/index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import { sleep } from '../../../lib/base/wait.ts'
import type { SimCluster } from '../../../lib/tools/sim/index.ts'
import { readyCluster } from '../../sim/harness/client-sockets.ts'
import { KEYS } from './transaction-programs.ts'
import type { Scope } from './transaction-steps.ts'
import { hours, withoutKey } from './transaction-steps.ts'

/** What takes longer than this, in virtual time, hangs. */
const HANG_MS = 120_000

const schema = z.object({ id: z.number(), owner: z.string().min(1), rank: z.number(), email: z.string().optional() })
const newerSchema = schema.extend({ tag: z.string().default('none') })
const indexes = { byOwner: ['owner', 'rank'], byEmail: { fields: ['email'], unique: true } }

export class Hang extends Error {}

/** The node, the client, or an observer. */
export class Place {
  readonly db: any
  /** The replicator, or the client again. */
  readonly owner: any
  readonly data: any
  readonly rows: any
  readonly newerRows: any
  readonly notes: any
  readonly jobs: any

  constructor (db: any, owner: any) {
    this.db = db
    this.owner = owner
    this.data = db.sublevel('data')
    this.rows = table(owner, 'rows', { schema, key: ['id'], indexes } as any)
    this.newerRows = table(owner, 'rows', { schema: newerSchema, key: ['id'], indexes } as any)
    this.notes = table(owner, 'notes', { schema } as any)
    this.jobs = queue(owner, 'jobs')
  }

  scope (tx: any): Scope {
    const { db, data, rows, newerRows, notes, jobs } = this
    const reject = (reason: string): never => { throw new Error(reason) }
    return { tx, data: { db: data }, root: {}, opening: () => ({ db: db.sublevel('data') }), rows, newerRows, notes, jobs, reject }
  }

  /** The queue must be empty. */
  async addDead (ids: readonly string[]): Promise<void> {
    const { jobs } = this
    for (const id of ids) await jobs.add(0, { id })
    const worker = jobs.work(() => { throw new PermanentError('dead') }, { onError () {} })
    while ((await jobs.counts()).dead < ids.length) await sleep(handleOf(this.owner).env, 20)
    await worker.close()
  }

  /** Whether programs write this key. Those of queues have times and random parts, so they do not count. */
  isCompared (key: string): boolean {
    return /^(k|!data!|!(rows|notes)[!.])/.test(key)
  }
}

export class Site {
  readonly cluster: SimCluster
  readonly node: Place
  /** Where the functions run. */
  readonly place: Place

  private constructor (cluster: SimCluster, client: any) {
    const { db, replicator } = cluster.machine('a')
    this.cluster = cluster
    this.node = new Place(db, replicator)
    this.place = client === null ? this.node : new Place(client, client)
  }

  /** The queue begins with two dead jobs. */
  static async start (seed: number, hasClient: boolean): Promise<Site> {
    const { cluster, sockets } = await readyCluster({ seed, names: ['a'], network: { delayMinMs: 1, delayMaxMs: 3 } })
    const site = new Site(cluster, hasClient ? sockets.connect('client').db : null)
    await site.within('the start', site.#prepare())
    return site
  }

  sleep (ms: number): Promise<void> {
    return new Promise(resolve => { this.cluster.world.schedule(ms, 'wakes', resolve) })
  }

  /** Lets virtual time pass until the promise settles. */
  async within<Result> (what: string, promise: Promise<Result>): Promise<Result> {
    let isSettled = false
    const onSettled = (): void => { isSettled = true }
    promise.then(onSettled, onSettled)
    if (!await this.cluster.run(() => isSettled, HANG_MS)) throw new Hang(`${what} hangs`)
    return await promise
  }

  /** What the node has stored. */
  async stored (): Promise<Record<string, unknown>> {
    const { node } = this
    const { db, owner, data, rows, jobs } = node
    const list = async (state: string): Promise<unknown> => (await jobs.list(state, { limit: 10_000 }))
      .map(({ id, payload, attempts, group, priority }: any) => withoutKey({ id, payload, attempts, group, priority }))
    const [entries, own, ttls, waiting, dead, schedules, { isPaused }] = await Promise.all([
      db.iterator().all(),
      data.iterator().all(),
      owner.transaction((tx: any) => Promise.all(KEYS.flatMap((key, id) =>
        [tx.timeLeft(key), tx.timeLeft(key, { db: data }), tx.timeLeft(rows.keyOf(id), { db: rows.rows })]))),
      list('waiting'),
      list('dead'),
      jobs.schedules(),
      jobs.counts()
    ])
    return {
      data: own,
      entries: entries.filter(([key]: [string]) => node.isCompared(key)),
      ttls: ttls.map(hours),
      queue: { waiting, dead, schedules, isPaused }
    }
  }

  /** Ends the owner of ephemeral keys, which is the client or this run of the node. Resolves with the keys before and after. */
  async keysAroundEnd (range: object): Promise<string[][]> {
    const machine = this.cluster.machine('a')
    const read = (): Promise<string[]> => this.within('a read', machine.db.keys(range).all() as Promise<string[]>)
    const before = await read()
    await this.within('close() of the owner', this.place.db.close())
    if (this.place === this.node) await this.within('db.open()', machine.db.open().then(() => machine.replicator.ready()))
    return [before, await read()]
  }

  async close (): Promise<void> {
    if (this.place !== this.node) await this.within('close() of the client', this.place.db.close())
    await this.within('db.close()', this.node.db.close())
  }

  async #prepare (): Promise<void> {
    const { rows } = this.node
    await rows.ready()
    // A random key would give each site other sealed cursors.
    await rows.rows.parent.sublevel('rows.table').put('cursor-key', 'A'.repeat(43))
    if (this.place !== this.node) await this.place.rows.ready()
    await this.node.addDead(['dead0', 'dead1'])
  }
}
