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

/** How the network between simulated machines behaves. Changes take effect at once. */
export interface NetworkBehaviour {
  /** One way, in milliseconds: at least, and at most. */
  delayMinMs: number
  delayMaxMs: number
  /** Bytes a millisecond, of each direction of each pair. */
  bandwidth: number
}

export const goodNetwork: NetworkBehaviour = { delayMinMs: 0.05, delayMaxMs: 2, bandwidth: 100_000 }

/** The wires between simulated machines. Cuts and delays are between machines, whatever their addresses. */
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

  /** Plugs the process in that runs on a machine now. */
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

  /** The process died with its sockets; with `silently`, so did its machine, and no peer is told. */
  unplug (name: string, silently: boolean): void {
    const network = this.#networks.get(name)
    this.#networks.delete(name)
    for (const [address, machine] of this.#machines) if (machine === name) this.#machines.delete(address)
    for (const session of [...(network?.sessions ?? [])]) {
      session.end(codes.connectionLost, silently ? 'silently' : 'told')
    }
  }

  /** Bytes a millisecond, by which a receiver sees how much of a frame has arrived. A test may override it by link. */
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

  /**
   * Nothing from one machine reaches the other; what is sent arrives when the cut is mended, unless the connection is
   * given up before.
   */
  cut (from: string, to: string): void {
    this.#cuts.add(`${from}>${to}`)
  }

  slow (from: string, to: string, factor: number): void {
    this.#slow.set(`${from}>${to}`, factor)
  }

  /** All cuts are mended and all wires are as fast as they should be. */
  heal (): void {
    this.#cuts.clear()
    this.#slow.clear()
    for (const network of this.#networks.values()) for (const session of network.sessions) session.rearm()
  }

  /** All connections between two machines are lost, with what is under way. */
  reset (a: string, b: string): void {
    this.#networks.get(a)?.reset(b)
    this.#networks.get(b)?.reset(a)
  }

  /** A side has ended a connection: the other learns of it if the path is open. */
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

  /** True if a side cannot judge the other yet. The dialler's process then calls `resume`, unless a side dies. */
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

    // Both have one already, and it is the same.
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
