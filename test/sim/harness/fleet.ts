/** Machines with autopilot behind DNS names, clients that write and read all the time, and the steps of deployments. */
import type { AutopilotEvent } from '../../../index.ts'
import { toText } from '../../../lib/tools/sim/disk.ts'
import type { MachineOptions, SimMachine } from '../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { promiseKey } from '../../../lib/store/layout.ts'
import { seededStore } from './seeded-store.ts'

export const FAILURE_MS = 1000
export const DEAD_AFTER_MS = 8000
const WRITE_MS = 200

/** The ways in which the lookup of a name fails. `'empty'` is an answer without addresses. */
export const dnsFailures = ['ENOTFOUND', 'ENODATA', 'ESERVFAIL', 'EAI_AGAIN', 'ETIMEOUT', 'empty'] as const
export type DnsFailure = typeof dnsFailures[number]

const ignore = (): void => {}
const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }

export class Fleet {
  readonly cluster: SimCluster
  /** The machines that should run. They are in the DNS, whether they do or not. */
  deployed: SimMachine[] = []
  /** The option `members` of the next start. */
  members = 3
  /** These machines have neither `autopilot` nor `minConsensus` at their next start. */
  manual: readonly SimMachine[] = []
  /** A new machine is behind the last of these names, and lists all. A name without machines does not exist. */
  readonly dnsNames = ['service']
  /** The consistent reads that missed an acknowledged write, and how many were answered in all. */
  readonly reads = { stale: [] as string[], answered: 0 }
  readonly events: Array<AutopilotEvent & { machine: string }> = []
  readonly clusterIds = new Set<string>()
  /** Machines that are behind no load balancer. */
  readonly withoutClients = new Set<SimMachine>()
  readonly acknowledged: string[] = []
  /** The fewest members that any view has had. */
  fewestMembers = Infinity
  views = 0
  #lastAcknowledged = 0
  #longestPauseMs = 0
  #machines = 0
  readonly #dnsNameOf = new Map<SimMachine, string>()
  readonly #failingNames = new Map<string, DnsFailure>()

  constructor (seed: number) {
    this.cluster = new SimCluster({ seed, disk: seededStore(seed), names: [] })
    if (process.env['TRANSCRIPT'] !== undefined) this.cluster.world.onLine = line => { console.log(`# ${line}`) }
    this.#write(0)
  }

  /** Three machines that have founded a cluster. */
  static async founded (seed: number): Promise<[Fleet, SimMachine, SimMachine, SimMachine]> {
    const fleet = new Fleet(seed)
    const machines = fleet.add(3) as [SimMachine, SimMachine, SimMachine]
    if (!await fleet.settle()) throw new Error(`No cluster was founded: ${fleet.describe()}`)
    fleet.takePause()
    return [fleet, ...machines]
  }

  /** Deploys and starts new machines. */
  add (count: number, options: MachineOptions = {}): SimMachine[] {
    const added = Array.from({ length: count }, () => this.cluster.addMachine(`m${++this.#machines}`, [], options))
    for (const machine of added) this.#dnsNameOf.set(machine, this.dnsNames.at(-1) as string)
    this.deploy([...this.deployed, ...added])
    for (const machine of added) {
      machine.discovery = this.dnsNames.map((name, i) => i % 2 === 0 ? { dns: name, port: 1 } : { srv: name })
      this.start(machine)
    }
    return added
  }

  deploy (machines: SimMachine[]): void {
    this.deployed = machines
    for (const name of this.dnsNames) {
      const hosts = machines.filter(machine => (this.#dnsNameOf.get(machine) ?? this.dnsNames[0]) === name)
      const code = this.#failingNames.get(name) ?? (hosts.length === 0 ? 'ENOTFOUND' : null)
      const failure = code === 'empty' ? [] : Object.assign(new Error(`lookup of ${name}`), { code })
      this.cluster.dns.records.set(name, code === null ? hosts.map(({ name }) => name) : failure)
    }
  }

  /** Lookups of this name fail from now on; with null, they work again. */
  failDns (name: string, failure: DnsFailure | null): void {
    this.cluster.world.say(`the name ${name} ${failure === null ? 'works' : `fails: ${failure}`}`)
    if (failure === null) this.#failingNames.delete(name)
    else this.#failingNames.set(name, failure)
    this.deploy(this.deployed)
  }

  undeploy (...machines: SimMachine[]): void {
    this.deploy(this.deployed.filter(machine => !machines.includes(machine)))
  }

  start (machine: SimMachine): void {
    if (machine.up) return
    const autopilot = this.manual.includes(machine) ? undefined : { members: this.members, deadAfterMs: DEAD_AFTER_MS }
    machine.options = { ...machine.options, autopilot, logger, failureTimeoutMs: FAILURE_MS, writeTimeoutMs: 3000 }
    machine.start()
    const { replicator } = machine
    replicator.on('autopilot', event => this.events.push({ ...event, machine: machine.name }))
    replicator.on('view', ({ members }) => {
      this.views++
      this.fewestMembers = Math.min(this.fewestMembers, members.length)
      this.clusterIds.add(replicator.stats().cluster)
    })
  }

  /** SIGTERM to all of these, up to `spreadMs` apart. Resolves when their processes have ended. */
  async terminate (machines: readonly SimMachine[], spreadMs = 100): Promise<void> {
    const { world } = this.cluster
    const processes = machines.filter(({ up }) => up).map(machine => {
      const { process, db } = machine
      world.say(`${machine.name} gets SIGTERM`)
      process.setTimer(() => {
        void db.close().then(() => { if (process.alive) machine.kill() })
      }, world.random.below(spreadMs + 1))
      return process
    })
    if (!await this.cluster.run(() => processes.every(({ alive }) => !alive))) throw new Error('A shutdown hangs')
  }

  /** Restarts these one after the other, with the present options. */
  async roll (machines: readonly SimMachine[], settle: () => Promise<unknown> = () => this.settle()): Promise<void> {
    for (const machine of machines) {
      await settle()
      await this.terminate([machine])
      this.start(machine)
    }
    await settle()
  }

  /** Nothing gets from one side to the other, until `cluster.heal()`. */
  separate (side: readonly SimMachine[], others: readonly SimMachine[]): void {
    for (const [a, b] of side.flatMap(a => others.map(b => [a, b] as const))) {
      this.cluster.cut(a, b)
      this.cluster.cut(b, a)
    }
  }

  /** Overwrites a record of the replicator, on a machine that is down. */
  damage (machine: SimMachine): void {
    const image = machine.image()
    const store = image.store.map(([key, value]) => [key, key === toText(promiseKey) ? value.slice(0, 1) : value] as const)
    machine.restore({ ...image, store })
  }

  async wait (ms: number): Promise<void> { await this.cluster.run(() => false, ms) }

  /** Runs until `condition` holds at one of its looks. Returns whether it does. */
  async until (condition: () => boolean, limitMs = 60_000): Promise<boolean> {
    for (let waitedMs = 0; !condition(); waitedMs += 50) {
      if (waitedMs >= limitMs) return false
      await this.wait(50)
    }
    return true
  }

  /** The deployed machines are the members, and all of them are live and ready in one view. */
  get isSettled (): boolean {
    if (!this.deployed.every(({ up }) => up)) return false
    const all = this.deployed.map(({ replicator }) => replicator.stats())
    return all.every(({ status, readable, epoch, live, members }) =>
      status === 'ready' && readable && epoch === all[0]?.epoch && live.length === all.length &&
      members.length === all.length)
  }

  settle (limitMs?: number): Promise<boolean> { return this.until(() => this.isSettled, limitMs) }

  /** The longest time without an acknowledged write since the last call. */
  takePause (): number {
    const { now } = this.cluster.world
    const pauseMs = Math.max(this.#longestPauseMs, now - this.#lastAcknowledged)
    this.#longestPauseMs = 0
    this.#lastAcknowledged = now
    return Math.round(pauseMs)
  }

  /** The events since the last call, as `'machine action'`. */
  takeActions (): string[] {
    return this.events.splice(0).map(({ machine, action }) => `${machine} ${action}`).sort()
  }

  /** The acknowledged writes that a deployed machine lacks. */
  async lost (): Promise<string[]> {
    const keys = [...this.acknowledged]
    const found = await this.cluster.until(Promise.all(this.deployed.map(({ db }) => db.getMany(keys))))
    return keys.filter((key, i) => found.some(values => values[i] !== key))
  }

  describe (): string {
    return this.deployed.map(machine => {
      if (!machine.up) return `${machine.name} is down`
      const { status, waitingFor, live, members } = machine.replicator.stats()
      return `${machine.name} is ${status}, ${live.length} of ${members.length} live (${waitingFor})`
    }).join('; ')
  }

  /** From now on, reads the newest acknowledged key on any running machine, also one that is cut off or removed. */
  startReads (): void {
    const { world, machines } = this.cluster
    world.schedule(WRITE_MS, 'reads', () => { this.startReads() })
    const key = this.acknowledged.at(-1)
    const running = machines.filter(machine => machine.up && !this.withoutClients.has(machine))
    if (key === undefined || running.length === 0) return
    const { db, name } = world.random.pick(running)
    db.get(key).then(value => {
      this.reads.answered++
      if (value === undefined) this.reads.stale.push(`${key} on ${name}`)
    }, () => { /* A read that was rejected claims nothing. */ })
  }

  /** Like clients behind a load balancer: each write goes to some node that is ready. */
  #write (number: number): void {
    const { world, machines } = this.cluster
    world.schedule(WRITE_MS, 'writes', () => { this.#write(number + 1) })
    const ready = machines.filter(machine => machine.up && machine.replicator.status === 'ready')
      .filter(machine => !this.withoutClients.has(machine))
    if (ready.length === 0) return
    const key = `key ${number}`
    world.random.pick(ready).db.put(key, key).then(() => {
      this.acknowledged.push(key)
      this.#longestPauseMs = Math.max(this.#longestPauseMs, world.now - this.#lastAcknowledged)
      this.#lastAcknowledged = world.now
    }, () => { /* A write that was rejected promises nothing. */ })
  }
}
