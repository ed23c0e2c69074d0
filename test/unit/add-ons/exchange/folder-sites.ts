/** Sites of one node each, in virtual time, and a folder that counts what they do. */
import type { Exchange, ExchangeOptions } from '../../../../lib/add-ons/exchange/index.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import type { MachineOptions, SimMachine } from '../../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { MemoryFolder } from '../archive/memory-folder.ts'
import { seededStore } from '../../../sim/harness/seeded-store.ts'

export const INTERVAL_MS = 1000

type Call = 'list' | 'read' | 'create' | 'delete'

export class WatchedFolder extends MemoryFolder {
  readonly calls: Array<{ call: Call, name: string }> = []
  /** Runs before each call, and may delay or fail it. */
  before: (call: Call, name: string) => void | Promise<void> = () => {}

  get all (): string[] { return [...this.files.keys()] }

  namesOf (wanted: Call): string[] {
    return this.calls.filter(({ call }) => call === wanted).map(({ name }) => name)
  }

  tear (name: string): void {
    this.files.set(name, (this.files.get(name) as Uint8Array).subarray(0, -1))
  }

  override async list (): Promise<string[]> {
    await this.#note('list', '')
    return await super.list()
  }

  override async read (name: string): Promise<Uint8Array> {
    await this.#note('read', name)
    return await super.read(name)
  }

  override async create (name: string, bytes: Uint8Array): Promise<void> {
    await this.#note('create', name)
    await super.create(name, bytes)
  }

  override async delete (name: string): Promise<void> {
    await this.#note('delete', name)
    await super.delete(name)
  }

  async #note (call: Call, name: string): Promise<void> {
    this.calls.push({ call, name })
    await this.before(call, name)
  }
}

export function systemError (code: string): Error {
  return Object.assign(new Error(`${code}: the folder fails`), { code })
}

export type CodedError = Error & { code?: string }

export interface SimSite {
  readonly machine: SimMachine
  readonly sync: Exchange
  /** What `onError` got. */
  readonly errors: CodedError[]
  /** Writes each key with itself as its value. */
  put (...keys: string[]): Promise<void>
  keys (): Promise<string[]>
  flush (): Promise<void>
  /** The message of its link's error. */
  error (): string | null
}

export function linkErrorOf (sync: Exchange): string | null {
  return sync.stats().links[0]?.error?.message ?? null
}

export class SimSites {
  readonly folder = new WatchedFolder()
  readonly cluster: SimCluster

  constructor (seed = 1) {
    this.cluster = new SimCluster({ seed, disk: seededStore(seed), names: [] })
  }

  /** A new site, or one that was killed. */
  async start (site: string, options: Partial<ExchangeOptions> = {}, replicator: MachineOptions = {}): Promise<SimSite> {
    const { cluster } = this
    const machine = cluster.names.includes(site) ? cluster.machine(site) : cluster.addMachine(site, [])
    machine.options = replicator
    machine.start()
    const { db } = machine
    await cluster.until(machine.replicator.ready())
    const errors: CodedError[] = []
    const onError = (error: Error): void => { errors.push(error) }
    const sync = exchange(machine.replicator, { db: machine.replicator.db, name: 'test', site, folder: this.folder, intervalMs: INTERVAL_MS, onError, ...options })
    return {
      machine,
      sync,
      errors,
      put: async (...keys) => { await cluster.until(db.batch(keys.map(key => ({ type: 'put', key, value: key })))) },
      keys: async () => await cluster.until(db.keys().all()),
      flush: async () => { await cluster.until(sync.flush(), 120_000) },
      error: () => linkErrorOf(sync)
    }
  }

  /** Lets a long time go by cheaply: nothing runs meanwhile. */
  async jump (ms: number): Promise<void> {
    for (const machine of this.cluster.machines) machine.pause()
    await this.cluster.run(() => false, ms)
    for (const machine of this.cluster.machines) machine.resume()
    await this.pass(4)
  }

  async pass (intervals: number): Promise<void> {
    await this.cluster.run(() => false, intervals * INTERVAL_MS)
  }
}
