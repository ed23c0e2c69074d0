import type { Timer } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { ErrorCode } from '../../base/errors.ts'
import { fixedLimits } from '../../config/limits.ts'
import type { Address, Identity, NetworkHandler, Session } from '../../net/network.ts'
import type { BoundPort } from '../../net/stream-network.ts'
import { isAt, RECHECK_MS } from '../../net/peer-address.ts'
import type { ServedNetwork } from '../../replicator/internals.ts'
import type { SimProcess } from './process.ts'
import type { Random } from './random.ts'

/** The part of `Fabric` that connections use. */
export interface Wires {
  readonly now: number
  readonly random: Random
  bandwidth (from: string, to: string): number
  delay (from: string, to: string, bytes: number): number
  isCut (from: string, to: string): boolean
  tellEnd (session: SimSession): void
  defers (dialler: SimNetwork, address: Address, resume: () => void): boolean
  handshake (dialler: SimNetwork, address: Address): { id: string | null, up: boolean }
  isUp (machine: string): boolean
  machineAt (host: string): string | null
}

const IN_FLIGHT_MAX = 256 * 1024

interface Dialled {
  readonly address: Address
  stopped: boolean
}

/** One direction of a connection: frames arrive in order, or not at all. */
export class SimChannel {
  readonly #fabric: Wires
  readonly #from: string
  readonly #to: SimProcess
  /** A null body marks the end of the stream. */
  readonly #queue: Array<{ readonly body: Uint8Array | null, readonly at: number }> = []
  #bytes = 0
  #armed = false
  #closed = false
  #ended = false
  #wantsDrain = false
  onFrame: (body: Uint8Array) => void = () => {}
  onEnd: () => void = () => {}
  onDrain: () => void = () => {}

  constructor (fabric: Wires, from: string, to: SimProcess) {
    this.#fabric = fabric
    this.#from = from
    this.#to = to
  }

  send (body: Uint8Array): boolean {
    if (this.#closed || this.#ended) return true
    this.#push(body)
    if (this.#bytes < IN_FLIGHT_MAX) return true
    this.#wantsDrain = true
    return false
  }

  /** How much of the next frame has arrived. */
  get partial (): number {
    const next = this.#queue[0]
    if (next === undefined || next.body === null || this.#fabric.isCut(this.#from, this.#to.name)) return 0
    const left = (next.at - this.#fabric.now) * this.#fabric.bandwidth(this.#from, this.#to.name)
    return Math.max(0, Math.floor(next.body.length - left))
  }

  /** Ends the stream after the frames already sent. */
  end (): void {
    this.#ended = true
    this.#push(null)
  }

  /** Discards the frames in flight. */
  close (): void {
    this.#closed = true
    this.#queue.length = 0
  }

  get isEmpty (): boolean {
    return this.#queue.length === 0
  }

  /** Retries delivery after a partition. */
  arm (): void {
    this.#arm()
  }

  #push (body: Uint8Array | null): void {
    const previous = this.#queue[this.#queue.length - 1]?.at ?? 0
    const bytes = body?.length ?? 0
    const at = Math.max(previous, this.#fabric.now + this.#fabric.delay(this.#from, this.#to.name, bytes))
    this.#queue.push({ body, at })
    this.#bytes += bytes
    this.#arm()
  }

  #arm (): void {
    const next = this.#queue[0]
    if (this.#armed || this.#closed || next === undefined) return
    this.#armed = true
    this.#to.schedule(next.at - this.#fabric.now, 'receives', () => {
      this.#armed = false
      if (this.#closed || this.#fabric.isCut(this.#from, this.#to.name)) return
      const frame = this.#queue.shift()
      if (frame === undefined) return
      if (frame.body === null) return this.onEnd()
      this.#bytes -= frame.body.length
      this.onFrame(frame.body)
      if (this.#wantsDrain && this.#bytes < IN_FLIGHT_MAX / 2) {
        this.#wantsDrain = false
        this.onDrain()
      }
      this.#arm()
    })
  }
}

/** One side of a connection between two processes. */
export class SimSession implements Session {
  readonly peer: Identity
  readonly address: Address | null
  readonly outbound: boolean
  readonly version: number
  readonly owner: SimNetwork
  /** Callbacks that resume dialling when the session ends. */
  readonly onceOver = new Set<() => void>()
  other: SimSession | null = null
  readonly #out: SimChannel
  #open = false
  #over = false
  #lastHeardAt: number

  constructor (
    owner: SimNetwork,
    peer: Identity,
    address: Address | null,
    outbound: boolean,
    version: number,
    out: SimChannel
  ) {
    this.owner = owner
    this.peer = peer
    this.address = address
    this.outbound = outbound
    this.version = version
    this.#out = out
    this.#lastHeardAt = owner.process.now()
  }

  get live (): boolean {
    return this.#open && !this.#over
  }

  get over (): boolean {
    return this.#over
  }

  get partial (): number {
    return this.other?.sending ?? 0
  }

  /** How many bytes of the next outgoing frame have arrived. */
  get sending (): number {
    return this.#out.partial
  }

  /** Whether the session has ended, with no frames in flight. */
  get gone (): boolean {
    return this.#over && this.#out.isEmpty
  }

  /** Whether the other side is running, open, and able to reach this one. */
  get hearsPeer (): boolean {
    const { other, owner: { fabric, process } } = this
    return other?.over === false && other.owner.process.running && !fabric.isCut(other.owner.process.name, process.name)
  }

  /** `out` carries what this side sends. */
  pair (other: SimSession, out: SimChannel): void {
    this.other = other
    out.onFrame = body => { other.receive(body) }
    out.onEnd = () => { other.end(codes.connectionLost) }
    out.onDrain = () => {
      this.owner.process.schedule(0, 'drains', () => {
        this.drain()
      })
    }
  }

  /** Retries delivery after a partition. */
  rearm (): void {
    this.#out.arm()
  }

  send (body: Uint8Array): boolean {
    return this.#over ? true : this.#out.send(body)
  }

  close (reason: ErrorCode): void {
    if (this.#over) return
    this.owner.process.schedule(0, 'closes', () => {
      this.end(reason, reason === codes.timeout ? 'told' : 'in order')
    })
  }

  /** Simulates a ping. A machine whose process has restarted answers with a connection reset. */
  ping (onAnswer: () => void): void {
    const { fabric, process: here } = this.owner
    const other = this.other as SimSession
    const there = other.owner.process
    const isOpen = (): boolean => !fabric.isCut(here.name, there.name) && !fabric.isCut(there.name, here.name)
    const reply = (fn: () => void): void => {
      here.schedule(fabric.delay(there.name, here.name, 0), 'gets a reply', () => { if (isOpen() && this.live) fn() })
    }
    if (there.alive) {
      there.schedule(fabric.delay(here.name, there.name, 0), 'is pinged', () => { if (!other.over) reply(onAnswer) })
    } else if (fabric.isUp(there.name)) reply(() => { this.end(codes.connectionLost) })
  }

  /** Marks this side as connected. */
  begin (): void {
    if (this.#over || this.#open) return
    this.#open = true
    this.owner.onLive(this)
  }

  receive (body: Uint8Array): void {
    if (this.#over) return
    if (!this.#open) this.begin()
    this.#lastHeardAt = this.owner.process.now()
    this.owner.handler?.onFrame(this, body)
  }

  drain (): void {
    if (this.live) this.owner.handler?.onDrain(this)
  }

  /**
   * Ends this side. `'in order'` delivers the frames in flight first; the other modes drop them. The peer is notified
   * unless `how` is `'silently'` or the link is cut.
   */
  end (reason: ErrorCode, how: 'in order' | 'told' | 'silently' = 'told'): void {
    if (this.#over) return
    const wasOpen = this.#open
    this.#over = true
    this.owner.onOver(this)
    if (how === 'in order') this.#out.end()
    else this.#out.close()
    if (how === 'told') this.owner.fabric.tellEnd(this)
    if (wasOpen && this.owner.process.alive) {
      this.owner.handler?.onClose(this, new ReplicatorError(reason, 'the connection ended'))
    }
  }

  /** Simulates heartbeats: times out on a partitioned, paused or dead peer, and detects a closed connection. */
  watch (now: number): void {
    const { process, fabric, failureTimeoutMs } = this.owner
    const { other } = this
    if (other?.owner.process.running === true && !fabric.isCut(other.owner.process.name, process.name)) {
      if (other.gone) return this.end(codes.connectionLost)
      // Deliver the final frames, which a partition delayed.
      if (other.over) other.rearm()
      this.#lastHeardAt = now
    } else if (now - this.#lastHeardAt > failureTimeoutMs) this.end(codes.timeout)
  }
}

/** The network of one simulated process. Connections, but not the bytes of handshakes, are simulated. */
export class SimNetwork implements ServedNetwork {
  readonly process: SimProcess
  readonly fabric: Wires
  readonly failureTimeoutMs: number
  readonly #failAfter: number
  readonly #sessions = new Map<string, SimSession>()
  /** All sessions, including those still connecting. */
  readonly #all = new Set<SimSession>()
  readonly #dialled = new Map<string, Dialled>()
  #watching = false
  handler: NetworkHandler | null = null
  #closed = false

  constructor (fabric: Wires, process: SimProcess, failAfter: number, failureTimeoutMs: number) {
    this.fabric = fabric
    this.process = process
    this.#failAfter = failAfter
    this.failureTimeoutMs = failureTimeoutMs
  }

  start (handler: NetworkHandler): void {
    this.handler = handler
  }

  get accepts (): boolean {
    return this.handler !== null && !this.#closed && this.process.running
  }

  get dialled (): string[] {
    return [...this.#dialled.values()].map(({ address }) => address.host)
  }

  dial (address: Address): void {
    const key = `${address.host}:${address.port}`
    if (this.#closed || this.#dialled.has(key)) return
    const dialled = { address, stopped: false }
    this.#dialled.set(key, dialled)
    this.#attempt(dialled, null, 0, 0)
  }

  undial (address: Address): void {
    const key = `${address.host}:${address.port}`
    const dialled = this.#dialled.get(key)
    if (dialled !== undefined) dialled.stopped = true
    this.#dialled.delete(key)
  }

  createServer (): never {
    throw new ReplicatorError(codes.notSupported, 'Simulated connections are not streams')
  }

  async listen (): Promise<BoundPort> {
    return { address: { host: this.process.name, port: 1 }, close: async () => {} }
  }

  async close (): Promise<void> {
    this.#closed = true
    for (const session of [...this.#all]) session.end(codes.closed, 'in order')
  }

  /** The machine resets all connections with another. */
  reset (peer: string): void {
    for (const session of [...this.#all]) {
      if (session.other?.owner.process.name !== peer) continue
      this.process.schedule(this.fabric.delay(peer, this.process.name, 0), 'reset', () => {
        session.end(codes.connectionLost)
      })
    }
  }

  /** All connections, which the fabric resumes after a partition. */
  get sessions (): Iterable<SimSession> {
    return this.#all
  }

  sessionWith (id: string): SimSession | undefined {
    return this.#sessions.get(id)
  }

  onLive (session: SimSession): void {
    const { id } = session.peer
    this.#sessions.get(id)?.end(codes.duplicate)
    this.#sessions.set(id, session)
    this.handler?.onSession(session)
    this.#watch()
  }

  onOver (session: SimSession): void {
    const { id } = session.peer
    this.#all.delete(session)
    if (this.#sessions.get(id) !== session) return
    this.#sessions.delete(id)
    for (const dial of session.onceOver) dial()
  }

  add (session: SimSession): void {
    this.#all.add(session)
  }

  /** One timer for all sessions, as long as there are any. */
  #watch (): void {
    if (this.#watching) return
    this.#watching = true
    const idleMs = (): number => [...this.#sessions.values()].every(({ hearsPeer }) => hearsPeer) ? Infinity : 0
    this.process.setTimer(() => {
      this.#watching = false
      const now = this.process.now()
      for (const session of [...this.#sessions.values()]) session.watch(now)
      if (this.#sessions.size > 0) this.#watch()
    }, this.failureTimeoutMs / 5, true, idleMs)
  }

  /** Mirrors the retries of `Dialler`. `lastId` is the node that last answered at this address. */
  #attempt (dialled: Dialled, lastId: string | null, attempt: number, failures: number): void {
    const delay =
      attempt === 0 ? 0 : Math.min(5000, 100 * 2 ** Math.min(failures, 6)) * (0.5 + this.fabric.random.next())
    this.process.setTimer(() => {
      if (this.#closed || dialled.stopped || this.handler === null) return
      if (lastId !== null && this.#isPresent(lastId)) return this.#follow(dialled, lastId)
      if (attempt > 1) this.handler.onReconnect(dialled.address, attempt, delay)
      this.#handshake(dialled, (id, up) => {
        if (up) return this.#attempt(dialled, id, 1, 0)
        const { address } = dialled
        if ((failures + 1) % this.#failAfter === 0) this.handler?.onFail(address)
        // A refusal has been reported already.
        if (id === null) this.handler?.onError(new ReplicatorError(codes.connectionLost, 'no answer'), address)
        this.#attempt(dialled, id ?? lastId, attempt + 1, failures + 1)
      })
    }, delay)
  }

  #handshake (dialled: Dialled, done: (id: string | null, up: boolean) => void): void {
    const { address } = dialled
    const roundTrip = 2 * this.fabric.delay(this.process.name, this.fabric.machineAt(address.host) ?? address.host, 0)
    let timer: Timer | null = null
    let isOver = false
    const end = (isTimeout: boolean): void => {
      timer?.cancel()
      if (isOver || this.#closed || dialled.stopped) return
      isOver = true
      const { id, up } = isTimeout ? { id: null, up: false } : this.fabric.handshake(this, address)
      done(id, up)
    }
    this.process.schedule(roundTrip, 'dials', () => {
      if (this.#closed || dialled.stopped) return
      if (!this.fabric.defers(this, address, () => { end(false) })) return end(false)
      timer = this.process.setTimer(() => { end(true) }, fixedLimits.handshakeMs.value)
    })
  }

  /** Waits until the session with a node is over, or until it is time to check who is at the address. */
  #follow (dialled: Dialled, id: string): void {
    const session = this.#sessions.get(id)
    const recheck = (): void => {
      session?.onceOver.delete(onOver)
      this.#handshake(dialled, answered => { this.#attempt(dialled, answered ?? id, 1, 0) })
    }
    const onOver = (): void => {
      timer?.cancel()
      this.#attempt(dialled, id, 1, 0)
    }
    const isThere = session !== undefined && isAt(session, dialled.address)
    const timer = isThere ? null : this.process.setTimer(recheck, RECHECK_MS)
    session?.onceOver.add(onOver)
  }

  #isPresent (id: string): boolean {
    return this.#sessions.has(id) || id === this.handler?.identify().id
  }
}
