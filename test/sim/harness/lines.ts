import { Duplex } from 'node:stream'
import type { Client, ConnectOptions } from '../../../lib/add-ons/client/index.ts'
import { connect } from '../../../lib/add-ons/client/index.ts'
import type { Transport } from '../../../lib/net/transport.ts'
import { StreamNetwork } from '../../../lib/net/stream-network.ts'
import type { ReplicatorOptions } from '../../../lib/config/options.ts'
import { DatabaseReplicator } from '../../../lib/replicator/replicator.ts'
import { SimDisk } from '../../../lib/tools/sim/disk.ts'
import { goodDisk } from '../../../lib/tools/sim/disk-calls.ts'
import { SimLevel } from '../../../lib/tools/sim/level.ts'
import { SimProcess } from '../../../lib/tools/sim/process.ts'
import { World } from '../../../lib/tools/sim/world.ts'
import { messagePortStream } from '../../../lib/net/transports/message-port.ts'
import { webSocketStream } from '../../../lib/net/transports/websocket.ts'

// Whole replicators with the real `StreamNetwork` and the real transports, in virtual time, on lines with a bandwidth.

export interface Line {
  /** Bytes a millisecond, in each direction. */
  readonly bandwidth: number
  /** One way. */
  readonly delayMs: number
}

export const transports = ['tcp', 'tls', 'websocket', 'message port'] as const
export type TransportName = typeof transports[number]

const lan: Line = { bandwidth: 1_000_000, delayMs: 0.1 }
/** What the kernel takes before a socket asks for a pause. */
const SOCKET_BUFFER_BYTES = 4 * 1024 * 1024
const TLS_RECORD_BYTES = 16 * 1024
const SEGMENT_BYTES = 1400
/** A dial that fails is repeated by a real timer: so each waits until its peer has opened. */
const DIAL_MS = 200

/** One direction of a link. Its connections share one queue, so they share its bandwidth. */
class Wire {
  /** The bytes that were sent. */
  bytes = 0
  readonly #world: World
  readonly #line: () => Line
  #freeAt = 0
  #arrivesAt = 0
  #unread: Array<() => void> | null = null

  constructor (world: World, line: () => Line) {
    this.#world = world
    this.#line = line
  }

  /** So many bytes arrive together. More on a fast line, to save events. */
  get segmentBytes (): number { return Math.max(SEGMENT_BYTES, 20 * this.#line().bandwidth) }

  /** For how long the buffer of the socket is full. */
  get fullMs (): number { return this.#freeAt - this.#world.now - SOCKET_BUFFER_BYTES / this.#line().bandwidth }

  send (bytes: number, arrive: () => void): void {
    const { bandwidth, delayMs } = this.#line()
    const { now } = this.#world
    this.bytes += bytes
    this.#freeAt = Math.max(this.#freeAt, now) + bytes / bandwidth
    // Strictly later, whatever the rounding does.
    this.#arrivesAt = Math.max(this.#arrivesAt + 1e-6, this.#freeAt + delayMs)
    this.#world.schedule(this.#arrivesAt - now, 'arrives', () => {
      if (this.#unread === null) arrive()
      else this.#unread.push(arrive)
    })
  }

  /** The receiver reads nothing for `ms`. */
  block (ms: number): void {
    const unread: Array<() => void> = this.#unread = []
    this.#world.schedule(ms, 'reads', () => {
      this.#unread = null
      for (const arrive of unread) arrive()
    })
  }
}

function socket (world: World, wire: Wire, isTls: boolean, other: () => Duplex): Duplex {
  return new Duplex({
    read () {},
    writev (writes, done) {
      const bytes = Buffer.concat(writes.map(({ chunk }) => chunk as Uint8Array))
      const size = Math.max(wire.segmentBytes, isTls ? TLS_RECORD_BYTES : 0)
      for (let at = 0; at < bytes.length; at += size) {
        const part = bytes.subarray(at, at + size)
        wire.send(part.length, () => other().push(part))
      }
      if (wire.fullMs > 0) world.schedule(wire.fullMs, 'drains', done)
      else done()
    },
    destroy (error, done) {
      wire.send(0, () => other().destroy())
      done(error)
    }
  })
}

/** A WebSocket or a MessagePort: a message arrives when it is whole. */
class Channel extends EventTarget {
  binaryType = ''
  readonly readyState = 1
  other!: Channel
  readonly #wire: Wire

  constructor (wire: Wire) {
    super()
    this.#wire = wire
  }

  send (data: string | Uint8Array): void { this.#emit('message', data.length, typeof data === 'string' ? data : data.buffer) }
  postMessage (data: unknown): void { this.#emit('message', data instanceof Uint8Array ? data.length : 8, data) }
  start (): void {}
  close (): void { this.#emit('close', 0, null) }

  #emit (type: string, bytes: number, data: unknown): void {
    this.#wire.send(bytes, () => this.other.dispatchEvent(Object.assign(new Event(type), { data })))
  }
}

function connection (world: World, transport: TransportName, out: Wire, back: Wire): [Duplex, Duplex] {
  if (transport === 'tcp' || transport === 'tls') {
    const near: Duplex = socket(world, out, transport === 'tls', () => far)
    const far: Duplex = socket(world, back, transport === 'tls', () => near)
    return [near, far]
  }
  const [near, far] = [new Channel(out), new Channel(back)]
  near.other = far
  far.other = near
  const streamOf = transport === 'websocket' ? webSocketStream : messagePortStream
  return [streamOf(near), streamOf(far)]
}

export interface LineNode {
  readonly db: SimLevel
  readonly replicator: DatabaseReplicator
  readonly disk: SimDisk
  readonly process: SimProcess
}

/** The node named `far` is behind `line`; all others are close together. */
export class Lines {
  readonly world = new World(1)
  readonly nodes = new Map<string, LineNode>()
  line: Line
  /** How many sessions have ended. */
  disconnects = 0
  /** The nodes to which the new connections of clients avoid `line`. */
  readonly nearby = new Set<string>()
  /** Replaces `line` from the clients to the nodes. */
  uplink: Line | undefined
  /** The two directions of `line`, which all connections of clients share. */
  readonly up = new Wire(this.world, () => this.uplink ?? this.line)
  readonly down = new Wire(this.world, () => this.line)
  readonly #transport: TransportName
  readonly #clients: SimProcess[] = []

  constructor (transport: TransportName, line: Line) {
    this.#transport = transport
    this.line = line
  }

  start (name: string, peers: readonly string[], options: ReplicatorOptions = {}, disk = new SimDisk()): LineNode {
    const { world } = this
    const process = new SimProcess(world, name, 1)
    const db = new SimLevel(disk, process, world.random.fork(), goodDisk)
    const transport = this.#transportOf(process, host =>
      this.#ownWires(() => name === 'far' || host === 'far' ? this.line : lan))
    const replicator = new DatabaseReplicator(
      db,
      { ...options, name, host: name, port: 1, peers: peers.map(host => ({ host, port: 1 })) },
      { env: process, network: ({ failureTimeoutMs, secrets }, env) => new StreamNetwork({ env, transport, failureTimeoutMs, secrets }) }
    )
    replicator.on('disconnect', () => { this.disconnects++ })
    const node = { db, replicator, disk, process }
    this.nodes.set(name, node)
    return node
  }

  /** A client behind `line`. */
  connect (options: ConnectOptions): Client {
    const process = new SimProcess(this.world, 'far', 1)
    const transport = this.#transportOf(process, host =>
      this.nearby.has(host) ? this.#ownWires(() => lan) : [this.up, this.down])
    this.#clients.push(process)
    return connect({ ...options, transport }, { env: process })
  }

  /** Blocks the event loops of the clients behind `line`. Afterwards their timers run before their I/O. */
  blockClients (ms: number): void {
    for (const process of this.#clients) {
      process.pause()
      this.world.schedule(ms, 'unblocks', () => { process.resume() })
    }
    this.down.block(ms + 1e-4)
  }

  /** Runs the timers of the clients behind `line` only once a second, as a background tab does. I/O is not delayed. */
  throttleClients (): void {
    for (const process of this.#clients) {
      const setTimer = process.setTimer.bind(process)
      process.setTimer = (callback, ms) =>
        setTimer(callback, Math.ceil((this.world.now + ms) / 1000) * 1000 - this.world.now)
    }
  }

  #ownWires (line: () => Line): [Wire, Wire] { return [new Wire(this.world, line), new Wire(this.world, line)] }

  #transportOf (process: SimProcess, wiresTo: (host: string) => [out: Wire, back: Wire]): Transport {
    return async (_port: number, host: string): Promise<Duplex> => {
      await new Promise<void>(resolve => { process.setTimer(resolve, DIAL_MS) })
      const [near, far] = connection(this.world, this.#transport, ...wiresTo(host))
      const server = (this.nodes.get(host) as LineNode).replicator.createServer()
      server.pipe(far).pipe(server)
      return near
    }
  }

  /** Runs the world until `done()`, for at most `limitMs`. Returns whether it is done. */
  run (done: () => boolean, limitMs: number): Promise<boolean> {
    return this.world.run(done, this.world.now + limitMs)
  }

  async until<T> (promise: Promise<T>, limitMs = 60_000): Promise<T> {
    let isSettled = false
    const watched = promise.finally(() => { isSettled = true })
    watched.catch(() => {})
    if (!await this.run(() => isSettled, limitMs)) throw new Error(`not settled within ${limitMs} ms of virtual time`)
    return await watched
  }

  async close (): Promise<void> {
    this.line = lan
    await this.until(Promise.all([...this.nodes.values()].map(({ replicator }) => replicator.close())), 600_000)
  }
}
