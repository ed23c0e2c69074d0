import { codes, ReplicatorError } from '../../base/errors.ts'
import type { ErrorCode } from '../../base/errors.ts'
import { mismatchOf } from '../../net/kinds.ts'
import type { Address, Identity, NetworkHandler } from '../../net/network.ts'
import { withDefaults } from '../../base/options.ts'
import { commonVersion } from '../../wire/handshake.ts'
import { SimDns } from './dns.ts'
import { SimChannel, SimNetwork, SimSession } from './network.ts'
import type { SimProcess } from './process.ts'
import type { Random } from './random.ts'
import type { World } from './world.ts'

/** How the simulated network behaves. Changes take effect immediately. */
export interface NetworkBehaviour {
  /** The bounds of the one-way latency, in milliseconds. */
  delayMinMs: number
  delayMaxMs: number
  /** Bytes per millisecond. Each frame is delayed by its own size, so frames in flight do not share this rate. */
  bandwidth: number
}

export const goodNetwork: NetworkBehaviour = { delayMinMs: 0.05, delayMaxMs: 2, bandwidth: 100_000 }

/** The network between simulated machines. Partitions and delays apply to machines, whatever their addresses. */
export class Fabric {
  readonly behaviour: NetworkBehaviour
  readonly random: Random
  readonly dns = new SimDns()
  readonly #world: World
  /** The network of the process that runs on each machine. */
  readonly #networks = new Map<string, SimNetwork>()
  /** The machine at each address, while a process runs on it. */
  readonly #machines = new Map<string, string>()
  /** Directions "a>b" on which nothing arrives. */
  readonly #cuts = new Set<string>()
  /** Factors on the delay between two machines. */
  readonly #slow = new Map<string, number>()

  constructor (world: World, behaviour: Partial<NetworkBehaviour> = {}) {
    const delayMaxMs = Math.max(goodNetwork.delayMaxMs, behaviour.delayMinMs ?? 0)
    this.#world = world
    this.behaviour = withDefaults({ ...goodNetwork, delayMaxMs }, behaviour)
    this.random = world.random.fork()
  }

  get now (): number {
    return this.#world.now
  }

  /** Attaches a machine's new process to the network. */
  plug (process: SimProcess, failAfter: number, failureTimeoutMs: number, address: string = process.name): SimNetwork {
    const network = new SimNetwork(this, process, failAfter, failureTimeoutMs)
    this.#networks.set(process.name, network)
    this.#machines.set(address, process.name)
    return network
  }

  /** The name of the machine that a dial of this host reaches; null if there is none. */
  machineAt (host: string): string | null {
    return this.#machines.get(this.dns.addressOf(host)) ?? null
  }

  /** The hosts that a machine keeps dialling, connected or not. */
  dialledBy (name: string): string[] {
    return this.#networks.get(name)?.dialled ?? []
  }

  /** Closes a dead process's sockets. With `silently`, as after a power cut, peers are not notified. */
  unplug (name: string, silently: boolean): void {
    const network = this.#networks.get(name)
    this.#networks.delete(name)
    for (const [address, machine] of this.#machines) if (machine === name) this.#machines.delete(address)
    for (const session of [...(network?.sessions ?? [])]) {
      session.end(codes.connectionLost, silently ? 'silently' : 'told')
    }
  }

  /** Bytes per millisecond, used to compute a frame's partial arrival. Tests may override it per link. */
  bandwidth (_from: string, _to: string): number {
    return this.behaviour.bandwidth
  }

  delay (from: string, to: string, bytes: number): number {
    const { delayMinMs, delayMaxMs, bandwidth } = this.behaviour
    return this.random.skewed(delayMinMs, delayMaxMs) * (this.#slow.get(`${from}>${to}`) ?? 1) + bytes / bandwidth
  }

  isCut (from: string, to: string): boolean {
    return this.#cuts.has(`${from}>${to}`)
  }

  /** Blocks one direction. Sent frames arrive after `heal()`, unless the connection ends first. */
  cut (from: string, to: string): void {
    this.#cuts.add(`${from}>${to}`)
  }

  slow (from: string, to: string, factor: number): void {
    this.#slow.set(`${from}>${to}`, factor)
  }

  /** Removes all partitions and slowdowns. */
  heal (): void {
    this.#cuts.clear()
    this.#slow.clear()
    for (const network of this.#networks.values()) for (const session of network.sessions) session.rearm()
  }

  /** Drops all connections between two machines, losing the frames in flight. */
  reset (a: string, b: string): void {
    this.#networks.get(a)?.reset(b)
    this.#networks.get(b)?.reset(a)
  }

  /** Notifies the other side of a closed connection, unless the link is cut. */
  tellEnd (session: SimSession): void {
    const { other } = session
    if (other === null || other.over) return
    const [from, to] = [session.owner.process.name, other.owner.process]
    to.schedule(this.delay(from, to.name, 0), 'hears the end', () => {
      if (!this.isCut(from, to.name)) other.end(codes.connectionLost)
    })
  }

  /** Whether a process runs on this machine. */
  isUp (machine: string): boolean {
    return this.#networks.has(machine)
  }

  /**
   * Whether either side postpones the handshake. If so, the dialler's process calls `resume` later, unless a side dies.
   */
  defers (dialler: SimNetwork, address: Address, resume: () => void): boolean {
    const acceptor = this.#acceptorAt(dialler, address)
    if (acceptor === null) return false
    const [near, far] = [dialler.handler, acceptor.handler] as [NetworkHandler, NetworkHandler]
    const diallerDefers = (): boolean => acceptor.accepts && near.defers?.(far.identify(), resume) === true
    const onWelcome = (): void => {
      dialler.process.schedule(0, 'is welcomed', () => { if (!diallerDefers()) resume() })
    }
    return far.defers?.(near.identify(), onWelcome) === true || diallerDefers()
  }

  #acceptorAt (dialler: SimNetwork, address: Address): SimNetwork | null {
    const [here, there] = [dialler.process.name, this.machineAt(address.host) ?? '']
    const acceptor = this.#networks.get(there)
    return acceptor?.accepts === true && !this.isCut(here, there) && !this.isCut(there, here) ? acceptor : null
  }

  /** Introduces the dialler to the node at this address. */
  handshake (dialler: SimNetwork, address: Address): { id: string | null, up: boolean } {
    const acceptor = this.#acceptorAt(dialler, address)
    if (acceptor === null) return { id: null, up: false }
    const [here, there] = [dialler.process.name, acceptor.process.name]

    const [ours, theirs] = [dialler.handler?.identify(), acceptor.handler?.identify()] as [Identity, Identity]
    const mismatch = mismatchOf(ours, theirs)
    if (mismatch !== null) {
      dialler.handler?.onError(mismatch, address)
      acceptor.handler?.onError(mismatchOf(theirs, ours) ?? mismatch, null)
      return { id: null, up: false }
    }
    dialler.handler?.onResolve(address, theirs.id)
    if (acceptor === dialler) return { id: theirs.id, up: true }
    acceptor.handler?.onDialledAs(address)

    const refuse = (code: ErrorCode): { id: string | null, up: boolean } => {
      for (const network of [dialler, acceptor]) network.handler?.onError(new ReplicatorError(code, 'refused'), address)
      return { id: theirs.id, up: false }
    }
    const version = commonVersion(
      (dialler.handler as NetworkHandler).versions,
      (acceptor.handler as NetworkHandler).versions
    )
    if (version === 0) return refuse(codes.version)
    if (theirs.id === ours.id) return refuse(codes.staleIdentity)
    const refusalOfDialler = acceptor.handler?.judge(ours) ?? null
    if (refusalOfDialler !== null) {
      dialler.handler?.onRefused(theirs, refusalOfDialler, address)
      return refuse(refusalOfDialler)
    }
    const refusalOfAcceptor = dialler.handler?.judge(theirs) ?? null
    if (refusalOfAcceptor !== null) {
      acceptor.handler?.onRefused(ours, refusalOfAcceptor, null)
      return refuse(refusalOfAcceptor)
    }

    // Reuse a connection that both sides still consider live.
    const existing = dialler.sessionWith(theirs.id)
    if (existing?.live === true && existing.other?.live === true && acceptor.sessionWith(ours.id) === existing.other) {
      return { id: theirs.id, up: true }
    }

    const out = new SimChannel(this, here, acceptor.process)
    const back = new SimChannel(this, there, dialler.process)
    const near = new SimSession(dialler, theirs, address, true, version, out)
    const far = new SimSession(acceptor, ours, null, false, version, back)
    near.pair(far, out)
    far.pair(near, back)
    dialler.add(near)
    acceptor.add(far)
    dialler.process.schedule(this.random.skewed(0, 1), 'is connected', () => { near.begin() })
    acceptor.process.schedule(this.random.skewed(0, 1), 'is connected', () => { far.begin() })
    return { id: theirs.id, up: true }
  }
}
