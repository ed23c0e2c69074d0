import type { Environment, Timer } from '../../base/env.ts'
import { codes } from '../../base/errors.ts'
import { attemptError } from '../../base/failed-attempt.ts'
import { isAddress } from '../../wire/handshake.ts'
import type { PeerName } from '../../config/options.ts'
import type { Address } from '../network.ts'
import { explainFailure } from '../diagnosis.ts'
import type { Resolver } from '../resolver.ts'
import { systemResolver } from '../resolver.ts'

// Browsers use `lib/browser/discovery.ts` instead of this file.

export interface DiscoveryEvents {
  /**
   * Reports all resolved addresses, possibly with duplicates. A name whose lookup fails or is slow keeps its previous
   * addresses.
   */
  onFound (addresses: readonly Address[], isResolving: boolean): void
  onError (error: Error): void
}

/** The normal interval between lookups. */
const REFRESH_MS = 30_000
/** The minimum interval between lookups. It doubles with consecutive failures. */
const RETRY_MS = 1_000
/** A name counts as unused when DNS has denied it for this long: a restarting server, or a cache, may deny any name. */
const DENIAL_MS = 30_000
/** The DNS codes for a name without records. Any other failure is inconclusive. */
const denialCodes: readonly unknown[] = ['ENOTFOUND', 'ENODATA']

interface NameState {
  readonly name: PeerName
  addresses: readonly Address[]
  /** Why the last lookup failed; empty if it succeeded. */
  error: string
  /** The time span of the current series of negative or empty answers, if any. */
  denials: { readonly first: number, readonly last: number } | null
  /** Aborts the lookup in flight. */
  asking: AbortController
}

/** Finds peers by resolving DNS names periodically. */
export class Discovery {
  readonly #env: Environment
  readonly #resolver: Resolver
  readonly #events: DiscoveryEvents
  readonly #sources: readonly NameState[]
  #stopped = false
  #resolving = false
  #timer: Timer | null = null
  /** The earliest time of the next lookup. */
  #notBefore = 0
  #failures = 0

  constructor (
    env: Environment,
    resolver: Resolver = systemResolver,
    names: readonly PeerName[],
    events: DiscoveryEvents
  ) {
    this.#env = env
    this.#resolver = resolver
    this.#events = events
    this.#sources =
      names.map(name => ({ name, addresses: [], error: '', denials: null, asking: new AbortController() }))
  }

  /** The names without addresses, each with its error. */
  get missing (): string[] {
    return this.#sources
      .filter(({ addresses }) => addresses.length === 0)
      .map(({ name, error }) => (error === '' ? textOf(name) : `${textOf(name)} (${error})`))
  }

  /**
   * How many names may hide a cluster: they have no addresses, and are not known to be unused. A DNS that knows none
   * of the names may be the wrong one, so its denials do not count.
   */
  get unanswered (): number {
    const empty = this.#sources.filter(({ addresses }) => addresses.length === 0)
    if (empty.length === this.#sources.length) return empty.length
    return empty.filter(({ denials }) => denials === null || denials.last - denials.first < DENIAL_MS).length
  }

  start (): void {
    if (this.#sources.length > 0) void this.#resolve()
  }

  /** Resolves again early, because a discovered address has failed and may be outdated. */
  refresh (): void {
    if (this.#stopped || this.#resolving || this.#timer === null) return
    this.#arm(Math.max(0, this.#notBefore - this.#env.now()))
  }

  stop (): void {
    this.#stopped = true
    for (const { asking } of this.#sources) asking.abort()
    this.#timer?.cancel()
    this.#timer = null
  }

  #arm (delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#env.setTimer(() => {
      this.#timer = null
      void this.#resolve()
    }, delayMs)
  }

  async #resolve (): Promise<void> {
    this.#resolving = true
    this.#reportWhileResolving()
    const results = await Promise.all(this.#sources.map(async source => await this.#lookUp(source)))
    this.#resolving = false
    if (this.#stopped) return

    this.#failures = results.every(succeeded => succeeded) ? 0 : this.#failures + 1
    const retryMs = Math.min(REFRESH_MS, RETRY_MS * 2 ** Math.max(0, this.#failures - 1))
    this.#notBefore = this.#env.now() + retryMs
    this.#arm(this.#failures === 0 ? REFRESH_MS : retryMs)
    this.#report()
  }

  /** Reports partial results, so that one slow lookup does not delay the other names' addresses. */
  #reportWhileResolving (): void {
    this.#timer = this.#env.setTimer(() => {
      this.#reportWhileResolving()
      this.#report()
    }, RETRY_MS)
  }

  #report (): void {
    this.#events.onFound(this.#sources.flatMap(({ addresses }) => addresses), this.#resolving)
  }

  async #lookUp (source: NameState): Promise<boolean> {
    try {
      // Ignore records that cannot be dialled: they may be meant for other programs.
      const addresses = (await this.#addressesOf(source)).filter(address => address.port > 0 && isAddress(address))
      source.addresses = addresses
      source.error = ''
      this.#noteAnswer(source, addresses.length === 0)
      return true
    } catch (error) {
      source.error = error instanceof Error ? explainFailure(error) : String(error)
      this.#noteAnswer(source, denialCodes.includes((error as { code?: unknown } | null)?.code))
      if (!this.#stopped) {
        const attempt = { target: textOf(source.name), reason: source.error }
        const what = `Cannot find the peers behind ${attempt.target}`
        this.#events.onError(attemptError(codes.connectionLost, what, attempt, error))
      }
      return false
    }
  }

  #noteAnswer (source: NameState, isDenial: boolean): void {
    const now = this.#env.now()
    source.denials = isDenial ? { first: source.denials?.first ?? now, last: now } : null
  }

  async #addressesOf (source: NameState): Promise<Address[]> {
    const { name } = source
    if ('srv' in name) {
      source.asking = new AbortController()
      const services = await this.#resolver.services(name.srv, source.asking.signal)
      return services.map(({ name: host, port }) => ({ host, port }))
    }
    const hosts = await this.#resolver.addresses(name.dns)
    return hosts.map(host => ({ host, port: name.port }))
  }
}

function textOf (name: PeerName): string {
  return 'srv' in name ? name.srv : name.dns
}
