import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { dialError } from '../../base/failed-attempt.ts'
import { hostAndPort } from '../../base/host-and-port.ts'
import { abortable, Conditions, sleep, withSignal } from '../../base/wait.ts'
import type { PeerName } from '../../config/options.ts'
import type { Resolver } from '../../net/resolver.ts'
import { Secret } from '../../net/secret.ts'
import { tcpTransport, tlsTransport } from '../../net/tcp.ts'
import type { Transport } from '../../net/transport.ts'
import { CLIENT_ID_BYTES } from '../../wire/client-messages.ts'
import type { Address } from '../../wire/identity.ts'
import type { Connection } from './connection.ts'
import type { Dialling } from './dial.ts'
import { dial } from './dial.ts'
import { clientClosedError, isNodeFailure } from './errors.ts'
import type { ClientEvents } from './events.ts'
import type { ClientInternals, ClientSettings } from './settings.ts'

const permanentCodes = new Set<unknown>([
  codes.unauthorized, codes.upgrade, codes.notSupported, codes.version, codes.protocol, codes.queueFull, codes.tls
])

const [PAUSE_MS_MIN, PAUSE_MS_MAX] = [25, 500]
/** After dials time out, the dial timeout grows up to this multiple of `failureTimeoutMs`. */
const TIMEOUT_FACTOR_MAX = 8

/** The delay between dialling the previous address and the learned members, in either order, in failure timeouts. */
const HEAD_START = 1 / 4

/** The state of a loop that dials its addresses one at a time, in rounds. */
class DialLoop {
  isRunning = false
  /** The latest error for each address or DNS name. */
  failures = new Map<string, ReplicatorError>()
  /** Counts consecutive rounds in which every dial was permanently refused. */
  refusals = 0
  /** Kept per address, because a TCP transport adapts its timeouts and shares DNS lookups. */
  readonly transports = new Map<string, Transport>()
}

/**
 * Keeps one connection to some node of the cluster, dialling only while a caller waits. Configured peers come first.
 * Members learned from a node have their own loop: behind a load balancer they may all be unreachable, and must not
 * delay the next dial of a peer.
 */
export class Connector {
  readonly env: Environment
  readonly settings: ClientSettings
  /** The last connection, which may have closed. */
  connection: Connection | null = null
  /** The host and port of `connection`. */
  address: string | undefined
  readonly #resolver: Resolver
  readonly #events: ClientEvents
  readonly #dialling: Omit<Dialling, 'signal'>
  readonly #waiting: Conditions
  readonly #configured = new DialLoop()
  readonly #learned = new DialLoop()
  /** The configured peers as `host:port`, as last resolved. */
  #configuredNames = new Set<string>()
  /** Cancels the dials and pauses of `#configured` and `#learned`. Replaced when it aborts. */
  #search = new AbortController()
  /** Whether to dial learned members before the previous address, whose node failed a call or an upload. */
  #hasFailedCall = false
  #isClosed = false
  /** When the latest search for a node began; null once it has succeeded. */
  #outageSince: number | null = null
  #dialEndedAt = 0

  constructor (settings: ClientSettings, { env, resolver, pieceBytes }: ClientInternals, events: ClientEvents) {
    this.env = env
    this.settings = settings
    this.#resolver = resolver
    this.#events = events
    this.#waiting = new Conditions(env, () => { void this.#dialWhileWanted(this.#configured) })
    this.#dialling = {
      leaseMs: settings.leaseMs,
      env,
      pieceBytes,
      secret: new Secret(settings.secret),
      clientId: env.randomBytes(CLIENT_ID_BYTES),
      failureTimeoutMs: settings.failureTimeoutMs
    }
  }

  /** The open connection, or null. Unlike `connected()`, this lets a call be queued synchronously. */
  get open (): Connection | null { return this.connection?.isOpen === true ? this.connection : null }

  /** A human-readable reason for having no connection; empty if connected. */
  get waitingFor (): string {
    if (this.open !== null) return ''
    return this.#failures.map(([name, { message }]) => `${name}: ${message}`).join('; ') ||
      'no node has answered yet'
  }

  /** How long the client has been dialling. Null if connected, or if no dial is recent: the cluster may be back. */
  get outageMs (): number | null {
    const now = this.env.now()
    const isRecent = this.#configured.isRunning || now - this.#dialEndedAt <= this.settings.failureTimeoutMs
    return this.#outageSince !== null && isRecent ? now - this.#outageSince : null
  }

  deadline (): number { return this.env.now() + this.settings.timeoutMs }

  /**
   * Returns the timeout to send to the node. Adds 2 ms, because a timer may fire early, and `failOver()` treats a
   * timeout before the deadline as a node failure.
   */
  timeLeft (deadline: number): number {
    return Math.ceil(Math.min(2 ** 40, Math.max(0, deadline - this.env.now()))) + 2
  }

  async connected (deadline: number, signal?: AbortSignal): Promise<Connection> {
    const isOpen = (): boolean => this.open !== null
    const timeoutMs = deadline === Infinity ? undefined : Math.max(0, deadline - this.env.now())
    if (await this.#waiting.until(isOpen, { timeoutMs, signal })) return this.connection as Connection
    throw this.#failure()
  }

  /** Calls `attempt`, which must be idempotent. After a node failure, reconnects and repeats it, until `deadline`. */
  async retry<Result> (attempt: (connection: Connection) => Promise<Result>, deadline: number): Promise<Result> {
    for (;;) {
      const connection = this.open ?? await this.connected(deadline)
      try {
        return await attempt(connection)
      } catch (error) {
        this.failOver(connection, error, deadline)
      }
    }
  }

  /**
   * Disconnects from a node that has failed a call. Rethrows instead if the call is at fault, or the deadline has
   * passed.
   */
  failOver (connection: Connection, error: unknown, deadline: number): void {
    if (!isNodeFailure(error) || this.env.now() >= deadline) throw error
    if (connection.isOpen) this.#hasFailedCall = true
    connection.close((error as Error).message)
  }

  close (): void {
    this.#isClosed = true
    this.#endSearch()
    this.#waiting.end(clientClosedError())
    this.connection?.close('the client is closed')
    this.#events.onNotReady('')
  }

  get #failures (): Array<[string, ReplicatorError]> {
    return [...this.#configured.failures, ...this.#learned.failures]
  }

  /** The members that the last node reported, except for configured peers. */
  get #others (): Address[] {
    return this.connection?.members.filter(member => !this.#configuredNames.has(hostAndPort(member))) ?? []
  }

  async #dialWhileWanted (loop: DialLoop): Promise<void> {
    if (loop.isRunning || this.#waiting.size === 0) return
    if (this.outageMs === null) this.#outageSince = this.env.now()
    loop.isRunning = true
    loop.refusals = 0
    for (let [round, factor] = [0, 1]; this.#waiting.size > 0;) {
      const { signal } = this.#search
      await this.#round(loop, factor * this.settings.failureTimeoutMs, signal)
      if (!signal.aborted) this.#onRoundFailed(loop)
      if ([...loop.failures.values()].some(({ code }) => code === codes.timeout)) {
        factor = Math.min(TIMEOUT_FACTOR_MAX, 2 * factor)
      }
      if (this.#waiting.size > 0) await this.#pause(Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** round++), signal)
    }
    loop.isRunning = false
    if (loop === this.#configured) this.#dialEndedAt = this.env.now()
  }

  #onRoundFailed (loop: DialLoop): void {
    const failures = [...loop.failures.values()]
    // A starting or dying node may seem to refuse once, so two refused rounds are required.
    loop.refusals = failures.length > 0 && failures.every(({ code }) => permanentCodes.has(code))
      ? loop.refusals + 1
      : 0
    const loops = this.#others.length > 0 ? [this.#configured, this.#learned] : [this.#configured]
    if (loops.every(({ failures }) => failures.size > 0)) this.#events.onNotReady(this.waitingFor)
    if (loops.some(({ refusals }) => refusals < 2)) return this.#dialOthers()
    this.#waiting.rejectAll(this.#failure())
    this.#endSearch()
  }

  #dialOthers (): void {
    if (this.#others.length > 0) void this.#dialWhileWanted(this.#learned)
  }

  #endSearch (): void {
    this.#search.abort()
    this.#search = new AbortController()
    this.#configured.refusals = this.#learned.refusals = 0
  }

  /** Waits between `ms` and twice as long, or until the search ends. */
  async #pause (ms: number, signal: AbortSignal): Promise<void> {
    await Promise.allSettled([sleep(this.env, ms * (1 + this.#random()), signal)])
  }

  /** Dials a loop's addresses until one connects. The previous connection's address comes last. */
  async #round (loop: DialLoop, dialMs: number, signal: AbortSignal): Promise<void> {
    const failures = new Map<string, ReplicatorError>()
    const all = loop === this.#configured ? await this.#peers(dialMs, failures, signal) : this.#others
    const addresses = new Map(this.#shuffled(all).map(each => [hostAndPort(each), each]))
    const lastName = this.address ?? ''
    const last = addresses.get(lastName)
    if (last !== undefined && addresses.delete(lastName)) addresses.set(lastName, last)
    for (const name of loop.transports.keys()) if (!addresses.has(name)) loop.transports.delete(name)

    const headStartMs = HEAD_START * this.settings.failureTimeoutMs
    for (const [name, address] of addresses) {
      // The previous address may be a load balancer, or the node that just failed or fell silent.
      const isDoubtful = loop === this.#configured && address === last && this.#others.length > 0
      if (isDoubtful && this.#hasFailedCall) {
        this.#hasFailedCall = false
        this.#dialOthers()
        await this.#pause(headStartMs, signal)
      }
      if (signal.aborted || this.#waiting.size === 0) return
      const timer = isDoubtful ? this.env.setTimer(() => { this.#dialOthers() }, headStartMs) : null
      const failure = await this.#dial(loop, address, dialMs, signal)
      timer?.cancel()
      if (failure === null) return
      failures.set(name, failure)
      loop.failures.set(name, failure)
    }
    if (!signal.aborted) loop.failures = failures
  }

  /** Resolves with the dial's error, or null if it succeeded or was cancelled. */
  async #dial (
    loop: DialLoop, address: Address, dialMs: number, signal: AbortSignal
  ): Promise<ReplicatorError | null> {
    const name = hostAndPort(address)
    const { env, settings: hosts, settings: { tls: source } } = this
    const plain = this.settings.transport ?? loop.transports.get(name) ?? tcpTransport()
    loop.transports.set(name, plain)
    const transport = source === null
      ? plain
      : tlsTransport(plain, { env, source, hosts, isClient: true, timeoutMs: dialMs, signal })
    this.#events.onDial(address)
    try {
      const connection = await dial({ ...this.#dialling, signal }, address, transport, dialMs)
      if (signal.aborted) connection.close('the dial was cancelled')
      if (!connection.isOpen) throw new ReplicatorError(codes.connectionLost, 'it has closed the connection')
      this.#use(connection, address)
      return null
    } catch (error) {
      if (signal.aborted) return null
      const cause = error as ReplicatorError
      this.#events.onDialFailed(address, dialError(cause.code, name, cause.message, cause))
      return cause
    }
  }

  #use (connection: Connection, address: Address): void {
    connection.activate(this.connection, this.#configuredNames.size)
    this.connection = connection
    this.address = hostAndPort(address)
    this.#outageSince = null
    this.#hasFailedCall = false
    for (const { failures } of [this.#configured, this.#learned]) failures.clear()
    connection.onLost = ({ message }, failure) => {
      if (connection.needsOtherNode) this.#hasFailedCall = true
      this.#events.onDisconnect(address, message, this.#isClosed ? null : failure)
    }
    this.#endSearch()
    this.#waiting.check()
    this.#events.onConnect(address)
  }

  /** Lists the configured peers, resolving their DNS names again for each round. */
  async #peers (dialMs: number, failures: Map<string, ReplicatorError>, signal: AbortSignal): Promise<Address[]> {
    const named = await Promise.all(this.settings.discovery.map(name =>
      this.#resolve(name, dialMs, signal).catch((cause: Error) => {
        const text = 'dns' in name ? name.dns : name.srv
        const failure = cause instanceof ReplicatorError
          ? cause
          : new ReplicatorError(codes.connectionLost, cause.message, { cause })
        failures.set(text, failure)
        const message = `Cannot look up ${text}: ${cause.message}`
        if (!signal.aborted) this.#events.onError(new ReplicatorError(failure.code, message, { cause }))
        return []
      })))
    const peers = [...this.settings.peers, ...named.flat()]
    if (!signal.aborted) this.#configuredNames = new Set(peers.map(hostAndPort))
    return peers
  }

  async #resolve (name: PeerName, dialMs: number, stop: AbortSignal): Promise<Address[]> {
    const lookUp = async (signal: AbortSignal): Promise<Address[]> => 'dns' in name
      ? (await this.#resolver.addresses(name.dns)).map(host => ({ host, port: name.port }))
      : (await this.#resolver.services(name.srv, signal)).map(({ name, port }) => ({ host: name, port }))
    const error = (): Error => new ReplicatorError(codes.timeout, 'the DNS has not answered')
    const timeout = { env: this.env, ms: dialMs, error }
    return await withSignal([stop], signal => abortable(lookUp(signal), signal), timeout)
  }

  /** Prefers a refusal as the cause, since it is more informative than a timeout. */
  #failure (): ReplicatorError {
    const cause = this.#failures.map(([, failure]) => failure).find(({ code }) => permanentCodes.has(code))
    return new ReplicatorError(cause?.code ?? codes.timeout, `Cannot connect to a node. ${this.waitingFor}`, { cause })
  }

  #shuffled (addresses: readonly Address[]): Address[] {
    const keyed = addresses.map(address => ({ address, key: this.#random() }))
    return keyed.sort((a, b) => a.key - b.key).map(({ address }) => address)
  }

  #random (): number {
    const [high = 0, low = 0] = this.env.randomBytes(2)
    return (high * 256 + low) / 65536
  }
}
