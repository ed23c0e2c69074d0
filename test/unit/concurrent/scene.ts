/** A simulated cluster of three members, with an observer, two clients and two tenants. */
import { KeyvStore } from '../../../lib/add-ons/adapters/keyv.ts'
import { RateLimitStore } from '../../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../../lib/add-ons/adapters/session.ts'
import { acquire, runOnOne, tryAcquire } from '../../../lib/add-ons/lock/index.ts'
import { queue } from '../../../lib/add-ons/queue/index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { ClientSockets, tenants } from '../../sim/harness/client-sockets.ts'

export const currentCode = { KeyvStore, RateLimitStore, SessionStore, acquire, runOnOne, tryAcquire, queue, table, SimCluster, ClientSockets }
export type Code = typeof currentCode
/** The files that export `Code`, for `importReleased()`. */
export const codeFiles = [
  ...['adapters/keyv', 'adapters/rate-limit', 'adapters/session', 'lock/index', 'queue/index', 'table/index'].map(name => `lib/add-ons/${name}.ts`),
  'lib/tools/sim/index.ts', 'test/sim/harness/client-sockets.ts'
]

export const HOUR = 3_600_000
export const VALUE_BYTES_MAX = 4096
/** Longer than a failover, so that no call has a reason to time out. */
const TIMEOUT_MS = 120_000
const MEMBERS = ['a', 'b', 'c']

export type PlaceName = 'member' | 'observer' | 'client' | 'other client' | 'tenant' | 'other tenant'

/** The objects of one process. The calls pass invalid arguments too, so they are untyped. */
export interface Place extends Record<'db' | 'json' | 'nested' | 'rows' | 'jobs' | 'runner' | 'cache' | 'sessions' | 'limits', any> {
  readonly code: Code
  /** The replicator, or the client again. */
  readonly owner: any
  /** The sublevel `json`, but not open yet. */
  opening (): any
  /** Whether this is a client whose node may be killed now. */
  mayLoseNode (): boolean
}

export class Scene {
  readonly cluster: SimCluster
  /** The number of coordinators that were killed while calls were pending. */
  failovers = 0
  readonly #code: Code
  readonly #sockets: ClientSockets
  readonly #places = new Map<PlaceName, Place>()
  #member: SimMachine
  #isFailingOver = false

  private constructor (code: Code, seed: number) {
    const replicator = { minConsensus: 1, valueBytesMax: VALUE_BYTES_MAX, writeTimeoutMs: TIMEOUT_MS }
    this.#code = code
    this.cluster = new code.SimCluster({ seed, names: MEMBERS, replicator, network: { delayMinMs: 1, delayMaxMs: 3 } })
    this.#sockets = new code.ClientSockets(this.cluster)
    this.#member = this.cluster.machine(MEMBERS[seed % MEMBERS.length]!)
  }

  /** Lets virtual time pass until `fn` has ended. Rejects if it hangs. */
  static async run<Result> (code: Code, seed: number, fn: (scene: Scene) => Promise<Result>): Promise<Result> {
    const scene = new Scene(code, seed)
    const { cluster } = scene
    await cluster.start().run(() => cluster.ready)
    // TTLs are compared in whole hours, so far less time must pass.
    return await cluster.until(scene.open('member').then(() => fn(scene)), HOUR / 4)
  }

  get coordinator (): SimMachine | undefined {
    return this.cluster.machines.find(({ replicator }) => replicator.stats().isCoordinator)
  }

  /** The disk of the place `member`. */
  get disk (): SimMachine['disk'] { return this.#member.disk }

  at (name: PlaceName): Place { return this.#places.get(name)! }

  sleep (ms: number): Promise<void> {
    return new Promise(resolve => { this.cluster.world.schedule(ms, 'wakes', resolve) })
  }

  /** Starts the place, unless it is running. */
  async open (name: PlaceName): Promise<void> {
    if (this.#places.has(name)) return
    const code = this.#code
    const { db, replicator: owner = db } = this.#start(name)
    await owner.ready()
    const opening = (): any => db.sublevel('json', { valueEncoding: 'json' })
    const json = opening()
    const place: Place = {
      code,
      db,
      owner,
      json,
      opening,
      mayLoseNode: () => this.#isFailingOver && owner === db,
      nested: json.sublevel('nested', { valueEncoding: 'hex' }),
      rows: code.table(owner, 'rows', { key: ['id'], indexes: { byTeam: ['team'], byMail: { fields: ['mail'], unique: true } } }),
      jobs: code.queue(owner, 'jobs'),
      runner: code.queue(owner, `runner-${name.replace(' ', '-')}`, { attempts: 1, keepDeadMs: 1 }),
      cache: new code.KeyvStore(owner),
      sessions: new code.SessionStore(owner),
      limits: new code.RateLimitStore(owner, { failFastAfterMs: Infinity })
    }
    place.limits.init({ windowMs: HOUR })
    await place.rows.ready()
    this.#places.set(name, place)
  }

  /** Kills the coordinator `delayMs` after `fn` begins, and restarts it afterwards. The place `member` survives. */
  async withFailover (delayMs: number, fn: () => Promise<unknown>): Promise<void> {
    while (this.coordinator === undefined) await this.sleep(10)
    const victim = this.coordinator
    if (victim === this.#member) {
      this.#member = this.cluster.machine(MEMBERS.find(name => name !== victim.name)!)
      this.#places.delete('member')
      await this.open('member')
    }
    this.#isFailingOver = true
    const running = fn()
    if (await Promise.race([running.then(() => false), this.sleep(delayMs).then(() => victim === this.coordinator)])) this.failovers++
    victim.kill()
    await running
    this.#isFailingOver = false
    victim.start()
    await victim.replicator.ready()
  }

  #start (name: PlaceName): { db: any, replicator?: any } {
    if (name === 'member') return this.#member
    if (name === 'observer') {
      const machine = this.cluster.addMachine(name, MEMBERS, { role: 'observer' })
      machine.start()
      return machine
    }
    // Only the clients of one node share its commits. They learn of the other nodes from it.
    const peers = [`${this.#member.name}:1`]
    const tenant = tenants[['tenant', 'other tenant'].indexOf(name)]
    return this.#sockets.connect(name, { peers, timeoutMs: TIMEOUT_MS, ...tenant && { secret: tenant.secret } })
  }
}
