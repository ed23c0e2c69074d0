/** A simulated cluster with its clients, on which one program runs. Its version can change while its disks stay. */
import { z } from 'zod'
import type { QueueOptions } from '../../../lib/add-ons/queue/index.ts'
import type { SimCluster } from '../../../lib/tools/sim/index.ts'
import type { SimProcess } from '../../../lib/tools/sim/process.ts'
import type { ClientSockets } from '../../sim/harness/client-sockets.ts'
import type { Version } from './versions.ts'

export interface Settings {
  readonly nodes: readonly string[]
  readonly queue: QueueOptions & { leaseMs: number }
}

/** A process of the application, which is a node or has a client. Programs are untyped text, and so are its parts. */
export interface Place {
  readonly process: SimProcess
  readonly db: any
  /** The replicator, or the client again. */
  readonly r: any
  readonly rows: any
  readonly jobs: any
}

export const placeNames = ['node', 'client', 'other'] as const
export type PlaceName = typeof placeNames[number]

/** Slow enough that a loop of transactions costs little CPU for each virtual second. */
const network = { delayMinMs: 1, delayMaxMs: 3 }
/** A step that takes longer hangs. */
const STEP_MS_MAX = 300_000

const schema = z.object({
  id: z.number().int(),
  owner: z.string().min(1),
  rank: z.number().default(0),
  email: z.string().optional(),
  tags: z.array(z.string()).default([])
})
const indexes = {
  byOwner: ['owner', 'rank'],
  byEmail: { fields: ['email'], unique: true },
  byTag: { fields: ['tags'], each: 'tags' }
}

export class Deployment {
  readonly settings: Settings
  version!: Version
  cluster!: SimCluster
  places!: Record<PlaceName, Place>
  /** Gets the operations of each `write` event of `node` and `client`. */
  onWrite: (place: PlaceName, operations: any[]) => void = () => {}
  readonly #seed: number
  #sockets!: ClientSockets
  #clients: SimProcess[] = []

  /** `seed` decides the timing of networks and disks. */
  constructor (settings: Settings, seed: number) {
    this.settings = settings
    this.#seed = seed
  }

  /** Kills all processes, and starts this version on their disks. */
  async deploy (version: Version): Promise<void> {
    const before = this.cluster as SimCluster | undefined
    for (const process of [...before?.machines ?? [], ...this.#clients.splice(0)]) process.kill()
    this.version = version
    const cluster = this.cluster = new version.exports.SimCluster({ seed: this.#seed, names: this.settings.nodes, network })
    for (const machine of before?.machines ?? []) cluster.machine(machine.name).restore(machine.image())
    // The time of a new simulator begins at 0.
    await this.sleep(before?.world.now ?? 0)
    this.#sockets = new version.exports.ClientSockets(cluster)
    await this.startNodes()
    const { process, db, replicator } = cluster.machine('a')
    this.places = { node: this.#place(process, db, replicator), client: this.connect(), other: this.connect(-1) }
    // A listener changes how a client writes, so `other` has none.
    for (const name of ['node', 'client'] as const) {
      this.places[name].db.on('write', (operations: any[]) => { this.onWrite(name, operations) })
    }
    for (const { rows } of Object.values(this.places)) await rows.ready()
  }

  async startNodes (): Promise<void> {
    this.cluster.start()
    do await this.sleep(100)
    while (!this.cluster.ready)
  }

  /** Starts a process with a client of the node at this index. */
  connect (index = 0): Place {
    const options = { peers: [`${this.settings.nodes.at(index)}:1`] }
    const { process, db } = this.#sockets.connect(`client${this.#clients.length}`, options)
    this.#clients.push(process)
    return this.#place(process, db, db)
  }

  sleep (ms: number): Promise<void> {
    return new Promise(resolve => { this.cluster.world.schedule(ms, 'wakes', resolve) })
  }

  /** Lets time pass until the promise has settled. False if it hangs. */
  async settle (promise: Promise<unknown>): Promise<boolean> {
    let isSettled = false
    const onSettled = (): void => { isSettled = true }
    promise.then(onSettled, onSettled)
    for (;;) {
      const { cluster } = this
      if (!await cluster.run(() => isSettled || cluster !== this.cluster, cluster.world.now + STEP_MS_MAX)) return false
      if (isSettled) return true
    }
  }

  #place (process: SimProcess, db: unknown, r: any): Place {
    const { table, queue } = this.version.exports
    const rows = table(r, 'rows', { schema, key: ['id'], indexes } as any)
    return { process, db, r, rows, jobs: queue(r, 'jobs', this.settings.queue) }
  }
}
