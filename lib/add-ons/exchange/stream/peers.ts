import type { ErrorReporter } from '../../../base/error-reporter.ts'
import type { Environment } from '../../../base/env.ts'
import { ADDRESSES_MAX, distinct, keyOf } from '../../../net/links/dial-set.ts'
import { Discovery } from '../../../net/links/discovery.ts'
import type { Address, Network } from '../../../net/network.ts'
import type { Resolver } from '../../../net/resolver.ts'
import type { Settings } from '../../../config/options.ts'
import type { Link } from '../delta-transport.ts'
import type { Problem } from './problems.ts'
import { isPermanent, reported } from './problems.ts'

/** An address that is dialled, and what that has shown. */
export interface Peer {
  readonly address: Address
  /** The node that answered there last, which may be this one. */
  id: string | null
  /** Why there is no session. */
  problem: Problem | null
  /** What the last session knew when it ended. */
  last: Omit<Link, 'kind' | 'to'> | null
}

/** The addresses that a courier dials: the configured ones, and those behind `dns` and `srv` names. */
export class SitePeers {
  readonly #network: Network
  readonly #discovery: Discovery
  readonly #onChange: () => void
  readonly #peers = new Map<string, Peer>()
  #configured: readonly Address[]
  #found: readonly Address[] = []
  #lookUpError: Error | null = null

  constructor (
    network: Network,
    { peers, discovery }: Pick<Settings, 'peers' | 'discovery'>,
    env: Environment,
    resolver: Resolver | undefined,
    errors: ErrorReporter,
    onChange: () => void
  ) {
    this.#network = network
    this.#configured = peers
    this.#onChange = onChange
    this.#discovery = new Discovery(env, resolver, discovery, {
      onFound: addresses => {
        this.#found = addresses
        this.#update()
      },
      onError: error => { this.#lookUpError = reported(errors, error).error }
    })
  }

  start (): void {
    this.#update()
    this.#discovery.start()
  }

  stop (): void { this.#discovery.stop() }

  get all (): Peer[] { return [...this.#peers.values()] }

  /** The names that lead nowhere, or were not looked up yet. */
  get missing (): string[] { return this.#discovery.missing }

  /** Why names lead nowhere. In a browser, they never will. */
  get lookUpError (): Error | null {
    const error = this.#lookUpError
    return error !== null && (isPermanent(error) || this.missing.length > 0) ? error : null
  }

  at (address: Address): Peer | undefined { return this.#peers.get(keyOf(address)) }

  add (address: Address): void {
    const configured = distinct([...this.#configured, address])
    if (configured.length > ADDRESSES_MAX) throw new RangeError(`A node can have at most ${ADDRESSES_MAX} peers`)
    this.#configured = configured
    this.#update()
  }

  /** If a name led there, it may lead elsewhere by now. */
  onUnreachable (address: Address): void {
    if (this.#found.some(found => keyOf(found) === keyOf(address))) this.#discovery.refresh()
  }

  #update (): void {
    const wanted = distinct([...this.#configured, ...this.#found]).slice(0, ADDRESSES_MAX)
    const keys = new Set(wanted.map(keyOf))
    for (const [key, { address }] of this.#peers) {
      if (keys.has(key)) continue
      this.#peers.delete(key)
      this.#network.undial(address)
    }
    for (const address of wanted) {
      if (this.#peers.has(keyOf(address))) continue
      this.#peers.set(keyOf(address), { address, id: null, problem: null, last: null })
      this.#network.dial(address)
    }
    this.#onChange()
  }
}
