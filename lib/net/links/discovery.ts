import type { Environment, Timer } from '../../base/env.ts'
import { codes } from '../../base/errors.ts'
import { attemptError } from '../../base/failed-attempt.ts'
import { isAddress } from '../../wire/handshake.ts'
import type { PeerName } from '../../config/options.ts'
import type { Address } from '../network.ts'
import { explainFailure } from '../diagnosis.ts'
import type { Resolver } from '../resolver.ts'
import { systemResolver } from '../resolver.ts'

// In a browser, `lib/browser/discovery.ts` takes the place of this file.

export interface DiscoveryEvents {
  /**
   * All addresses that the names lead to now, some of them more than once; for a name that cannot be resolved, or takes
   * its time, those of the last time.
   */
  onFound (addresses: readonly Address[], isResolving: boolean): void
  onError (error: Error): void
}

/** How often names are resolved while nothing happens. */
const REFRESH_MS = 30_000
/** Not more often than that, whatever happens. After failures in a row, the time doubles. */
const RETRY_MS = 1_000
/** A name counts as unused when DNS has denied it for this long: a restarting server, or a cache, may deny any name. */
const DENIAL_MS = 30_000
/** The codes with which DNS answers that a name has no records. Every other failure is no answer. */
const denialCodes: readonly unknown[] = ['ENOTFOUND', 'ENODATA']

interface NameState {
  readonly name: PeerName
  addresses: readonly Address[]
  /** Why it could not be resolved the last time; empty if it could. */
  error: string
  /** When the first and the last of an unbroken series of denials and empty answers came; null outside one. */
  denials: { readonly first: number, readonly last: number } | null
  /** Ends the look-up that is under way. */
  asking: AbortController
}

/** Finds peers by name, again and again, as they come and go. */
export class Discovery {
  readonly #env: Environment
  readonly #resolver: Resolver
  readonly #events: DiscoveryEvents
  readonly #sources: readonly NameState[]
  #stopped = false
  #resolving = false
  #timer: Timer | null = null
  /** Before that, names are not resolved again. */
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

  /** The names that lead nowhere, and why. */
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

  /** An address that was found does not answer: there may be others by now. */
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

  /** A name may take long, if no DNS server answers. Those behind the others are needed now. */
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
      // Ignore what cannot be dialled: other programs may know what to do with it.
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
