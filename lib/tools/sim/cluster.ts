import type { ViewInfo } from '../../replicator/events.ts'
import type { EventualOptions } from '../../add-ons/eventual/options.ts'
import { EventualReplicator } from '../../add-ons/eventual/replicator.ts'
import type { PeerName } from '../../config/options.ts'
import type { ReplicatorOptions } from '../../config/options.ts'
import { assertOptions, withDefaults } from '../../base/options.ts'
import { isEventual, memberOptions } from '../../replicator/read-options.ts'
import { DatabaseReplicator } from '../../replicator/replicator.ts'
import type { DiskImage } from './disk.ts'
import { SimDisk } from './disk.ts'
import type { SimDns } from './dns.ts'
import type { NetworkBehaviour } from './fabric.ts'
import { Fabric } from './fabric.ts'
import { SimNetwork } from './network.ts'
import type { DiskBehaviour, GivenBehaviour } from './disk-calls.ts'
import { goodDisk } from './disk-calls.ts'
import { SimLevel } from './level.ts'
import type { WallClock } from './process.ts'
import { SimProcess } from './process.ts'
import { SimVolume } from './volume.ts'
import { World } from './world.ts'

/** Options of the replicator on one machine. */
export type MachineOptions =
  Omit<ReplicatorOptions & Pick<EventualOptions, 'merge'>, 'host' | 'port' | 'peers' | 'transport' | 'secret'>

export interface SimClusterOptions {
  /** Decides everything that happens. */
  seed: number
  /** The machines' names. Default: a, b, c. */
  names?: readonly string[]
  /** Options of every replicator; addresses are filled in. */
  replicator?: MachineOptions
  /** Options of single replicators, by the names of their machines. They go before those of all. */
  replicators?: Readonly<Record<string, MachineOptions>>
  /**
   * The peers of single machines, by their names; one that does not exist never answers. Default: all know all that are
   * there from the beginning, but for observers, without which a cluster forms.
   */
  peers?: Readonly<Record<string, readonly string[]>>
  network?: Partial<NetworkBehaviour>
  disk?: Partial<DiskBehaviour>
  /** How much clocks may run too fast or too slow. Default 0: not at all. */
  driftMax?: number
  /**
   * While all nodes are idle, leaves out their heartbeats and goes on to the next timer, so that a day takes seconds.
   * The nodes see that as a pause of their processes.
   * @defaultValue `false`
   * @example
   * const cluster = new SimCluster({ seed: 1, skipIdleTime: true }).start()
   * await cluster.run(() => isSent, 25 * 3_600_000)
   */
  skipIdleTime?: boolean
}

const clusterOptions = new Set([
  'seed', 'names', 'replicator', 'replicators', 'peers', 'network', 'disk', 'driftMax', 'skipIdleTime'
])

/** A machine, or its name. */
type MachineRef = string | { readonly name: string }

/** So small that also the state of a small database comes in several pieces. */
const FEED_BYTES = 200

/** A simulated disk has one process, and its syncs are true. */
const ownDirectory = { take: async () => {}, settle: () => null, release: async () => {} }

/** A simulated machine: a disk that stays, and a process that comes and goes. */
export class SimMachine {
  readonly name: string
  readonly disk = new SimDisk()
  readonly behaviour: DiskBehaviour
  /** Where the next start can be dialled. Default: the name of the machine. */
  address: string
  /** The option `host` of the next start, if that is not its address: a name in the DNS, for example. */
  host: string | null = null
  /** The hosts that the next start knows. */
  peers: readonly string[]
  /** The peers that the next start looks up in the DNS. All machines listen on port 1. */
  discovery: readonly PeerName[] = []
  /** Options of the next start. */
  options: MachineOptions
  /** The class of the next start, if that is to run another version of this package. */
  program: typeof DatabaseReplicator | null = null
  /** Called with each error that a replicator on this machine emits. */
  onError: ((error: Error) => void) | null = null
  /** Called with each view that a replicator on this machine knows of. */
  onView: ((view: ViewInfo) => void) | null = null
  readonly #cluster: SimCluster
  readonly #wallClock: WallClock = { aheadMs: 0 }
  /** The address of the last start. */
  #runsAt = ''
  #process: SimProcess | null = null
  #db: SimLevel | null = null
  #replicator: DatabaseReplicator | null = null

  constructor (
    cluster: SimCluster,
    name: string,
    behaviour: GivenBehaviour,
    peers: readonly string[],
    options: MachineOptions
  ) {
    this.#cluster = cluster
    this.name = name
    this.address = name
    this.behaviour = behaviour as DiskBehaviour
    this.peers = peers
    this.options = options
  }

  get up (): boolean {
    return this.#process !== null
  }

  /** The database of the process that runs now. */
  get db (): SimLevel {
    if (this.#db === null) throw new Error(`${this.name} is down`)
    return this.#db
  }

  get replicator (): DatabaseReplicator {
    if (this.#replicator === null) throw new Error(`${this.name} is down`)
    return this.#replicator
  }

  get process (): SimProcess {
    if (this.#process === null) throw new Error(`${this.name} is down`)
    return this.#process
  }

  /** Starts a process with a replicator on this machine's disk. */
  start (): void {
    if (this.#process !== null) return
    const { world, fabric, options } = this.#cluster
    const { address } = this
    const occupant = this.#cluster.machines.find(machine => machine.up && machine.#runsAt === address)
    if (occupant !== undefined) throw new Error(`${occupant.name} is running at ${address}`)
    this.#runsAt = address
    world.say(address === this.name ? `${this.name} starts` : `${this.name} starts at ${address}`)
    const drift = 1 + (world.random.next() * 2 - 1) * (options.driftMax ?? 0)
    const process = new SimProcess(world, this.name, drift, this.#wallClock)
    this.#process = process
    const db = (this.#db = new SimLevel(this.disk, process, world.random.fork(), this.behaviour))
    const peers = [...this.peers.map(host => ({ host, port: 1 })), ...this.discovery]
    const all = { name: this.name, ...this.options, host: this.host ?? address, port: 1, peers }
    this.#replicator = new (this.program ?? (isEventual(all) ? EventualReplicator : DatabaseReplicator))(
      db,
      all,
      {
        env: process,
        directory: () => ({ ...ownDirectory, files: async () => db.files }),
        volume: new SimVolume(this.disk, process),
        feedBytes: FEED_BYTES,
        network: ({ failAfter, failureTimeoutMs }, _env, onlyDials) => onlyDials === true
          ? new SimNetwork(fabric, process, failAfter, failureTimeoutMs)
          : fabric.plug(process, failAfter, failureTimeoutMs, address),
        resolver: fabric.dns.resolverOf(process)
      }
    )
    this.#replicator.on('ready', () => {
      world.say(`${this.name} is ready in epoch ${this.replicator.stats().epoch}`)
    })
    this.#replicator.on('notready', () => {
      world.say(`${this.name} is not ready`)
    })
    this.#replicator.on('view', view => this.onView?.(view))
    this.#replicator.on('autopilot', ({ message }) => { world.say(`${this.name} autopilot: ${message}`) })
    this.#replicator.on('error', error => {
      world.say(`${this.name} error: ${error.message}`)
      this.onError?.(error)
    })
  }

  /**
   * The process is killed. What it has written stays, and of what it was about to write to files, perhaps the first
   * part.
   */
  kill (): void {
    this.#stopProcess(`${this.name} is killed`, false)
  }

  /**
   * The power is cut: of what was not synced, a suffix is lost, and of files, any sectors. No peer is told. With
   * `tear`, the first batch that is lost is lost only in part, and its last value is cut short: a store that breaks its
   * promise of atomic batches. The next start finds that, unless there was nothing to tear; `disk.mend()` removes the
   * rest of the batch.
   */
  cutPower (tear = false): void {
    const { random } = this.#cluster.world
    const lost = this.disk.unsynced
    const kept = random.below(tear ? Math.max(1, lost) : lost + 1)
    this.#stopProcess(`${this.name} loses power, and ${lost - kept} of ${lost} unsynced writes`, true)
    this.disk.cutPower(
      kept,
      tear ? bytes => random.below(bytes) : null,
      () => !tear && this.behaviour.holes && random.chance(0.5)
    )
    const inFiles = this.disk.files.cutPower(random)
    if (inFiles > 0) this.#cluster.world.say(`the files of ${this.name} lose ${inFiles} unsynced sectors or names`)
    if (tear && this.disk.torn) this.#cluster.world.say(`the last write of ${this.name} is torn`)
  }

  /** The process stands still; the clocks run on. */
  pause (): void {
    if (this.#process === null) return
    this.#cluster.world.say(`${this.name} is paused`)
    this.#process.pause()
  }

  /** The machine stands still, and its monotonic clock with it, as a virtual machine's does; the wall clock runs on. */
  suspend (): void {
    if (this.#process === null) return
    this.#cluster.world.say(`${this.name} is suspended`)
    this.#process.suspend()
  }

  /** Sets the wall clock forwards or, if `ms` is negative, back. */
  jumpClock (ms: number): void {
    this.#cluster.world.say(`the clock of ${this.name} jumps by ${ms} ms`)
    this.#wallClock.aheadMs += ms
  }

  resume (): void {
    if (this.#process === null) return
    this.#cluster.world.say(`${this.name} goes on`)
    this.#process.resume()
  }

  /** Leaves the cluster. The replicator is closed then; the process goes on until it is killed. */
  leave (options: { force?: boolean } = {}): Promise<void> {
    this.#cluster.world.say(`${this.name} is to leave`)
    return this.replicator.leave(options)
  }

  /** This machine has another removed, named by its name or id. */
  removePeer (member: string, options: { force?: boolean } = {}): Promise<void> {
    this.#cluster.world.say(`${this.name} is to remove ${member}`)
    return this.replicator.removePeer(member, options)
  }

  /** The last resort: to be called on each survivor. */
  recover (members: readonly string[]): Promise<{ cluster: string, epoch: number }> {
    this.#cluster.world.say(`${this.name} is to go on with ${members.join(', ')} alone`)
    return this.replicator.recover(members)
  }

  /**
   * All that is on the disk, for `restore`, on this machine or another: then that runs with the identity of this one.
   */
  image (): DiskImage {
    return this.disk.image()
  }

  /** Puts the disk back to an image. The machine must be down. */
  restore (image: DiskImage): void {
    this.#replaceDisk(`the disk of ${this.name} is put back to an image`, image)
  }

  /** The machine gets a new disk: what starts on it next is a new node. It must be down. */
  wipe (): void {
    this.#replaceDisk(`${this.name} gets a new disk`, { store: [], files: [] })
  }

  #replaceDisk (line: string, image: DiskImage): void {
    if (this.#process !== null) throw new Error(`${this.name} is up`)
    this.#cluster.world.say(line)
    this.disk.replace(image)
  }

  #stopProcess (line: string, silently: boolean): void {
    if (this.#process === null) return
    this.#cluster.world.say(line)
    this.#process.kill()
    this.disk.files.interrupt(this.#cluster.world.random)
    this.disk.forgetSpoiled()
    this.#cluster.fabric.unplug(this.name, silently)
    this.#process = null
    this.#db = null
    this.#replicator = null
  }
}

/** A whole cluster in one process and in virtual time, with the real replicators. */
export class SimCluster {
  readonly world: World
  readonly fabric: Fabric
  readonly options: SimClusterOptions & { network?: NetworkBehaviour }
  readonly #machines: SimMachine[] = []

  constructor (options: SimClusterOptions) {
    assertOptions(options, clusterOptions)
    const names = options.names ?? ['a', 'b', 'c']
    this.world = new World(options.seed, { skipIdleTime: options.skipIdleTime })
    this.fabric = new Fabric(this.world, options.network)
    this.options = { ...options, network: this.fabric.behaviour }
    const isObserver = (name: string): boolean =>
      ({ ...options.replicator, ...options.replicators?.[name] }).role === 'observer'
    const others = names.filter(name => !isObserver(name))
    for (const name of names) {
      this.addMachine(
        name,
        options.peers?.[name] ?? others.filter(other => other !== name),
        options.replicators?.[name]
      )
    }
  }

  get machines (): readonly SimMachine[] {
    return this.#machines
  }

  get dns (): SimDns {
    return this.fabric.dns
  }

  get names (): readonly string[] {
    return this.#machines.map(({ name }) => name)
  }

  /**
   * One more machine, which is down, and knows these; the others hear of it when it reaches one of them. `options` go
   * before those of all.
   */
  addMachine (name: string, peers: readonly string[], options: MachineOptions = {}): SimMachine {
    if (this.names.includes(name)) throw new RangeError(`there is a machine ${name} already`)
    const common = { ...this.options.replicator }
    // What is meant for the members would be refused.
    if (options.role === 'observer') for (const option of memberOptions) delete common[option]
    const machine = new SimMachine(this, name, withDefaults(goodDisk, this.options.disk), peers, {
      ...common,
      ...options
    })
    this.#machines.push(machine)
    return machine
  }

  machine (which: MachineRef): SimMachine {
    const name = typeof which === 'string' ? which : which.name
    const found = this.machines.find(machine => machine.name === name)
    if (found === undefined) throw new RangeError(`no machine ${name}`)
    return found
  }

  /** Starts all machines that are down. */
  start (): this {
    for (const machine of this.machines) machine.start()
    return this
  }

  /** Every machine is up and its replicator is ready. */
  get ready (): boolean {
    return this.machines.every(machine => machine.up && machine.replicator.status === 'ready')
  }

  /** Nothing from `from` reaches `to`, until `heal()`. */
  cut (from: MachineRef, to: MachineRef): void {
    const [source, target] = [this.machine(from).name, this.machine(to).name]
    this.world.say(`nothing from ${source} reaches ${target}`)
    this.fabric.cut(source, target)
  }

  slow (from: MachineRef, to: MachineRef, factor: number): void {
    const [source, target] = [this.machine(from).name, this.machine(to).name]
    this.world.say(`${source} to ${target} is ${factor} times as slow`)
    this.fabric.slow(source, target, factor)
  }

  /** All connections between two machines are lost. */
  reset (a: MachineRef, b: MachineRef): void {
    const [one, other] = [this.machine(a).name, this.machine(b).name]
    this.world.say(`connections of ${one} and ${other} are reset`)
    this.fabric.reset(one, other)
  }

  heal (): void {
    this.world.say('the network is healed')
    this.fabric.heal()
  }

  /** Runs the world until `done()`, for at most `limitMs` of virtual time. Returns whether it is done. */
  run (done: () => boolean, limitMs = 60_000): Promise<boolean> {
    return this.world.run(done, this.world.now + limitMs)
  }

  /** Runs the world until a promise settles, and returns what it gives. */
  async until<T> (promise: Promise<T>, limitMs = 60_000): Promise<T> {
    let settled = false
    const watched = promise.finally(() => { settled = true })
    watched.catch(() => {})
    if (!await this.run(() => settled, limitMs)) throw new Error(`not settled within ${limitMs} ms of virtual time`)
    return await watched
  }
}
