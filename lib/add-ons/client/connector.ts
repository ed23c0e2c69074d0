import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { abortable, Conditions, sleep, withSignal } from '../../base/wait.ts'
import type { PeerName } from '../../config/options.ts'
import type { Resolver } from '../../net/resolver.ts'
import { Secret } from '../../net/secret.ts'
import { tcpTransport } from '../../net/tcp.ts'
import type { Transport } from '../../net/transport.ts'
import { CLIENT_ID_BYTES } from '../../wire/client-messages.ts'
import type { Address } from '../../wire/identity.ts'
import type { Connection } from './connection.ts'
import type { Dialling } from './dial.ts'
import { dial } from './dial.ts'
import { clientClosedError, isOfNode } from './errors.ts'
import type { ClientInternals, ClientSettings } from './settings.ts'

/** Refusals that waiting does not cure. */
const lasting = new Set<unknown>([
  codes.unauthorized, codes.upgrade, codes.notSupported, codes.version, codes.protocol, codes.queueFull
])

const [PAUSE_MS_MIN, PAUSE_MS_MAX] = [25, 500]
/** A dial gets this multiple of the failure timeout at most, after others have timed out. */
const PATIENCE_MAX = 8

/** Keeps one connection to some node of the cluster. It dials only while a caller waits. */
export class Connector {
  readonly env: Environment
  readonly settings: ClientSettings
  /** The last connection, which may have closed. */
  connection: Connection | null = null
  readonly #resolver: Resolver
  readonly #dialling: Dialling
  readonly #stop = new AbortController()
  readonly #waiting: Conditions
  /** What went wrong with each address or name in the last round. */
  #failures = new Map<string, ReplicatorError>()
  /** A TCP transport remembers what it has learned of one name. */
  readonly #transports = new Map<string, Transport>()
  #lastAddress = ''
  #isDialling = false
  /** Since when, by `env.now()`, no node has admitted this client; null if one has, or none was asked. */
  #awaySince: number | null = null
  #dialEndedAt = 0

  constructor (settings: ClientSettings, { env, resolver }: ClientInternals) {
    this.env = env
    this.settings = settings
    this.#resolver = resolver
    this.#waiting = new Conditions(env, () => { if (!this.#isDialling) void this.#dialWhileWanted() })
    this.#dialling = {
      env,
      secret: new Secret(settings.secret),
      clientId: env.randomBytes(CLIENT_ID_BYTES),
      failureTimeoutMs: settings.failureTimeoutMs,
      signal: this.#stop.signal
    }
  }

  /** Why there is no connection, for people; empty if there is one. */
  get waitingFor (): string {
    if (this.connection?.isOpen === true) return ''
    return [...this.#failures].map(([name, { message }]) => `${name}: ${message}`).join('; ') ||
      'no node has answered yet'
  }

  /** For how long the dials have failed. Null also if none was made lately: the cluster may be back by now. */
  get awayMs (): number | null {
    const now = this.env.now()
    const isRecent = this.#isDialling || now - this.#dialEndedAt <= this.settings.failureTimeoutMs
    return this.#awaySince !== null && isRecent ? now - this.#awaySince : null
  }

  /** The deadline of a call that begins now. */
  deadline (): number { return this.env.now() + this.settings.timeoutMs }

  /** The time until `deadline`, as a call tells it to the node. */
  timeLeft (deadline: number): number { return Math.ceil(Math.min(2 ** 40, Math.max(1, deadline - this.env.now()))) }

  async connected (deadline: number, signal?: AbortSignal): Promise<Connection> {
    const isOpen = (): boolean => this.connection?.isOpen === true
    const timeoutMs = deadline === Infinity ? undefined : Math.max(0, deadline - this.env.now())
    if (await this.#waiting.until(isOpen, { timeoutMs, signal })) return this.connection as Connection
    throw this.#failure()
  }

  /** Calls `attempt` on one node after the other, until one succeeds. It must be safe to repeat. */
  async retry<Result> (attempt: (connection: Connection) => Promise<Result>, deadline: number): Promise<Result> {
    for (;;) {
      const connection = this.connection?.isOpen === true ? this.connection : await this.connected(deadline)
      try {
        return await attempt(connection)
      } catch (error) {
        this.moveOn(connection, error, deadline)
      }
    }
  }

  /** Leaves a node that has failed a call. Throws the error instead if it is the call's own, or the time is up. */
  moveOn (connection: Connection, error: unknown, deadline: number): void {
    if (!isOfNode(error) || this.env.now() >= deadline) throw error
    connection.close((error as Error).message)
  }

  close (): void {
    this.#stop.abort()
    this.#waiting.end(clientClosedError())
    this.connection?.close('the client is closed')
  }

  async #dialWhileWanted (): Promise<void> {
    const { signal } = this.#stop
    if (this.awayMs === null) this.#awaySince = this.env.now()
    this.#isDialling = true
    for (let [round, patience, refusals] = [0, 1, 0]; this.#waiting.size > 0; round++) {
      if (await this.#round(patience * this.settings.failureTimeoutMs)) break
      const failures = [...this.#failures.values()]
      if (failures.some(({ code }) => code === codes.timeout)) patience = Math.min(PATIENCE_MAX, 2 * patience)
      // A node that starts or dies may look like one that refuses, but not twice.
      refusals = failures.length > 0 && failures.every(({ code }) => lasting.has(code)) ? refusals + 1 : 0
      if (refusals >= 2) this.#waiting.rejectAll(this.#failure())
      const pauseMs = Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** round) * (1 + this.#random())
      // The pause rejects only when the client closes, and then nobody waits any more.
      if (this.#waiting.size > 0) await Promise.allSettled([sleep(this.env, pauseMs, signal)])
    }
    this.#isDialling = false
    this.#dialEndedAt = this.env.now()
  }

  /** Tries each peer once, then the members that the last node has named, and the last node itself at the end. */
  async #round (patienceMs: number): Promise<boolean> {
    const failures = new Map<string, ReplicatorError>()
    const named = await Promise.all(this.settings.discovery.map(name => this.#resolve(name, patienceMs, failures)))
    const given = this.#shuffled([...this.settings.peers, ...named.flat()])
    const learned = this.#shuffled(this.connection?.members ?? [])
    const addresses = new Map([...given, ...learned].map(each => [nameOf(each), each]))
    const last = addresses.get(this.#lastAddress)
    if (last !== undefined && addresses.delete(this.#lastAddress)) addresses.set(this.#lastAddress, last)
    for (const name of this.#transports.keys()) if (!addresses.has(name)) this.#transports.delete(name)

    for (const [name, address] of addresses) {
      if (this.#waiting.size === 0) return false
      try {
        const connection = await dial(this.#dialling, address, this.#transportFor(name), patienceMs)
        if (!connection.isOpen) throw new ReplicatorError(codes.connectionLost, 'it has closed the connection')
        this.connection = connection
        this.#lastAddress = name
        this.#awaySince = null
        this.#failures.clear()
        if (this.#stop.signal.aborted) connection.close('the client is closed')
        this.#waiting.check()
        return true
      } catch (error) {
        failures.set(name, error as ReplicatorError)
        this.#failures.set(name, error as ReplicatorError)
      }
    }
    this.#failures = failures
    return false
  }

  /** Looks a name up anew for each round. */
  async #resolve (name: PeerName, patienceMs: number, failures: Map<string, ReplicatorError>): Promise<Address[]> {
    const lookUp = async (signal: AbortSignal): Promise<Address[]> => 'dns' in name
      ? (await this.#resolver.addresses(name.dns)).map(host => ({ host, port: name.port }))
      : (await this.#resolver.services(name.srv, signal)).map(({ name, port }) => ({ host: name, port }))
    const error = (): Error => new ReplicatorError(codes.timeout, 'the DNS has not answered')
    try {
      const timeout = { env: this.env, ms: patienceMs, error }
      return await withSignal([this.#stop.signal], signal => abortable(lookUp(signal), signal), timeout)
    } catch (cause) {
      const failure = cause instanceof ReplicatorError
        ? cause
        : new ReplicatorError(codes.connectionLost, (cause as Error).message, { cause })
      failures.set('dns' in name ? name.dns : name.srv, failure)
      return []
    }
  }

  #transportFor (name: string): Transport {
    const transport = this.settings.transport ?? this.#transports.get(name) ?? tcpTransport()
    this.#transports.set(name, transport)
    return transport
  }

  /** A refusal says more than the silence of the other nodes. */
  #failure (): ReplicatorError {
    const cause = [...this.#failures.values()].find(({ code }) => lasting.has(code))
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

function nameOf ({ host, port }: Address): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`
}
