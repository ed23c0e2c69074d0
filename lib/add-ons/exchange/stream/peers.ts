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

/** A dialled address and its status. */
export interface Peer {
  readonly address: Address
  /** The id of the node that last answered, possibly this node. */
  id: string | null
  /** Why there is no session. */
  problem: Problem | null
  /** The link's status when its last session ended. */
  last: Omit<Link, 'kind' | 'to'> | null
}

/** The addresses to dial: those configured, and those resolved from `dns` and `srv` names. */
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

  /** The DNS names that have no addresses yet. */
  get missing (): string[] { return this.#discovery.missing }

  /** Why DNS names do not resolve. In a browser, they never do. */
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

  /** Repeats the DNS lookup if the address came from one. */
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
