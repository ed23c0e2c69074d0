import { Duplex } from 'node:stream'
import type { Client, ConnectOptions } from '../../../lib/add-ons/client/index.ts'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { serve } from '../../../lib/add-ons/serve/index.ts'
import type { NetworkHandler } from '../../../lib/net/network.ts'
import { StreamNetwork } from '../../../lib/net/stream-network.ts'
import { Serving } from '../../../lib/replicator/kernel/serving.ts'
import type { MachineOptions, SimClusterOptions, SimMachine } from '../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { SimProcess } from '../../../lib/tools/sim/process.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { ownVersions } from '../../../lib/wire/handshake.ts'

const secrets = { members: 'the secret of the members', clients: 'the secret of the clients' }
/** The options of clients that are confined to a sublevel. */
export const tenants = ['m', 'z'].map(sublevel => ({ secret: `the secret of the tenant ${sublevel}`, sublevel }))
/** How often a connection notices that the process at one end has died. */
const REAP_MS = 100

const currentCode = { serve, Serving, StreamNetwork }
/** What serves clients. It must be of the version that the machines run. */
export type ServingCode = typeof currentCode

/** A tiny piece size for about a third of the seeds. The others use the real sizes. */
export function drawPieceBytes (seed: number): number | undefined {
  const random = new Random(seed ^ 0x91ece)
  return random.chance(1 / 3) ? random.pick([13, 40, 150]) : undefined
}

/** The faults of clients' connections. They strike when a chunk is sent, so they hit calls and answers in flight. */
export interface SocketFaults {
  /** The probability that a chunk, and all behind it, is delayed by one of `stallsMs`. */
  stall: number
  stallsMs: readonly number[]
  /** The probability that a chunk is lost, and the connection reset. */
  reset: number
}

/** One direction of a connection. Chunks arrive in order, and wait while the receiving process is paused. */
export class Pipe {
  /** The virtual time before which nothing arrives. */
  stalledUntil = 0
  /** Null is the end of the stream. */
  readonly #queue: Array<{ readonly chunk: Uint8Array | null, readonly at: number }> = []
  readonly from: SimProcess
  readonly to: SimProcess
  readonly #cluster: SimCluster
  readonly #receiver: () => Duplex
  isEnded = false

  constructor (cluster: SimCluster, from: SimProcess, to: SimProcess, receiver: () => Duplex) {
    this.#cluster = cluster
    this.from = from
    this.to = to
    this.#receiver = receiver
  }

  send (chunk: Uint8Array | null): void {
    if (this.isEnded) return
    this.isEnded = chunk === null
    const { world, fabric } = this.#cluster
    const at = world.now + fabric.delay(this.from.name, this.to.name, chunk?.length ?? 0)
    if (this.#queue.push({ chunk, at }) === 1) this.#deliverNext()
  }

  #deliverNext (): void {
    const { world } = this.#cluster
    const [next] = this.#queue
    if (next === undefined) return
    const { stalledUntil } = this
    this.to.schedule(Math.max(next.at, stalledUntil) - world.now, 'arrives', () => {
      if (this.stalledUntil === stalledUntil) {
        this.#queue.shift()
        if (next.chunk === null) this.#receiver().destroy()
        else this.#receiver().push(next.chunk)
      }
      this.#deliverNext()
    })
  }
}

export interface SimConnection {
  readonly machine: SimMachine
  readonly calls: Pipe
  readonly answers: Pipe
}

/** A process with a client. */
export interface SimClient {
  readonly name: string
  readonly process: SimProcess
  readonly db: Client
  /** Oldest first. */
  readonly connections: readonly SimConnection[]
}

/**
 * Connects real clients to the machines of a simulated cluster, by byte streams in virtual time, with the real handshake.
 * A node that is cut off from the other members can still be reached by clients.
 */
export class ClientSockets {
  faults: SocketFaults = { stall: 0, stallsMs: [], reset: 0 }
  /** If set, new clients send all calls in pieces of this size. */
  pieceBytes: number | undefined
  readonly injected = { stall: 0, reset: 0 }
  readonly #cluster: SimCluster
  readonly #code: ServingCode
  readonly #random: Random
  readonly #ports = new WeakMap<SimProcess, StreamNetwork>()
  readonly #cutUntil = new Map<string, number>()
  #pipes: Pipe[] = []

  /** Call it before the machines start. */
  constructor (cluster: SimCluster, code = currentCode) {
    this.#code = code
    this.#cluster = cluster
    this.#random = cluster.world.random.fork()
    // The members' simulated connections have no handshake, but `serve()` insists on a secret.
    for (const machine of cluster.machines) machine.options = { ...machine.options, secret: secrets.members } as MachineOptions
    this.#reap()
  }

  connect (name: string, options: Partial<ConnectOptions> = {}, connectWith = connect): SimClient {
    const { world, fabric, names, options: { driftMax = 0 } } = this.#cluster
    const process = new SimProcess(world, name, 1 + (2 * this.#random.next() - 1) * driftMax)
    const connections: SimConnection[] = []
    const transport = async (_port: number, host: string): Promise<Duplex> => {
      await new Promise<void>(resolve => { process.schedule(2 * fabric.delay(name, host, 0), 'dials', resolve) })
      const machine = this.#cluster.machine(host)
      if (!machine.up || world.now < (this.#cutUntil.get(name) ?? 0)) throw new Error('connection refused')
      return this.#open(process, machine, connections)
    }
    const peers = names.map(host => ({ host, port: 1 }))
    const internals = { env: process, pieceBytes: this.pieceBytes }
    const db = connectWith({ peers, secret: secrets.clients, transport, ...options }, internals)
    return { name, process, db, connections }
  }

  /** For this time, the client reaches no node and hears of none. */
  cutOff ({ name, connections }: SimClient, ms: number): void {
    const until = this.#cluster.world.now + ms
    this.#cutUntil.set(name, until)
    for (const { calls, answers } of connections.slice(-1)) calls.stalledUntil = answers.stalledUntil = until
  }

  /** No further fault begins. */
  heal (): void {
    this.faults = { stall: 0, stallsMs: [], reset: 0 }
  }

  #open (process: SimProcess, machine: SimMachine, connections: SimConnection[]): Duplex {
    const calls: Pipe = new Pipe(this.#cluster, process, machine.process, () => far)
    const answers: Pipe = new Pipe(this.#cluster, machine.process, process, () => near)
    const [near, far] = [this.#socket(calls, answers), this.#socket(answers, calls)]
    connections.push({ machine, calls, answers })
    this.#pipes.push(calls, answers)
    machine.process.schedule(0, 'accepts', () => {
      if (['closed', 'failed'].includes(machine.replicator.status)) {
        far.destroy()
        return
      }
      const server = this.#portOf(machine).createServer()
      server.pipe(far).pipe(server)
    })
    return near
  }

  #socket (out: Pipe, back: Pipe): Duplex {
    const { world } = this.#cluster
    const random = this.#random
    const send = (chunk: Uint8Array): void => {
      const { stall, stallsMs, reset } = this.faults
      if (random.chance(reset)) {
        world.say(`the connection from ${out.from.name} to ${out.to.name} is reset`)
        this.injected.reset++
        for (const pipe of [out, back]) pipe.send(null)
      } else if (out.stalledUntil <= world.now && random.chance(stall)) {
        out.stalledUntil = world.now + random.pick(stallsMs) * (0.5 + random.next())
        world.say(`the connection from ${out.from.name} to ${out.to.name} stalls until ${out.stalledUntil.toFixed(0)}`)
        this.injected.stall++
      }
      out.send(chunk)
    }
    return new Duplex({
      read () {},
      writev (writes, done) {
        send(Buffer.concat(writes.map(({ chunk }) => chunk as Uint8Array)))
        done()
      },
      final (done) {
        out.send(null)
        done()
      },
      destroy (error, done) {
        // Behind a stall, the end may be lost: then nothing tells the node that its client has moved on.
        if (out.stalledUntil > world.now && random.chance(0.7)) out.isEnded = true
        else out.send(null)
        done(error)
      }
    }).on('error', () => {})
  }

  /** The listening side of a process. Its first connection starts `serve()`. */
  #portOf ({ process, replicator, db }: SimMachine): StreamNetwork {
    let network = this.#ports.get(process)
    if (network !== undefined) return network
    const { serve, Serving, StreamNetwork } = this.#code
    serve(replicator, { clients: [{ secret: secrets.clients }, ...tenants] })
    const serving = new Serving(db)
    network = new StreamNetwork({ env: process, secrets: [new TextEncoder().encode(secrets.members)] })
    network.clients = () => serving.acceptor
    // No member dials this port, and a broken handshake is the client's to report.
    network.start({ versions: ownVersions, onError () {} } as Partial<NetworkHandler> as NetworkHandler)
    this.#ports.set(process, network)
    return network
  }

  /** The sockets of a dead process close. After a power cut, nobody is told. */
  #reap (): void {
    for (const pipe of this.#pipes) {
      if (pipe.from.alive) continue
      if (this.#random.chance(0.7)) pipe.send(null)
      pipe.isEnded = true
    }
    this.#pipes = this.#pipes.filter(({ isEnded }) => !isEnded)
    this.#cluster.world.schedule(REAP_MS, 'reaps', () => { this.#reap() })
  }
}

export async function readyCluster (options: SimClusterOptions): Promise<{ cluster: SimCluster, sockets: ClientSockets }> {
  const cluster = new SimCluster(options)
  const sockets = new ClientSockets(cluster)
  await cluster.start().run(() => cluster.ready)
  return { cluster, sockets }
}
