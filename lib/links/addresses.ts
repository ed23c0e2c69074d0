import type { MemberId } from '../core/model/entry.ts'
import type { Environment } from '../base/env.ts'
import type { Address, Network, Session } from '../net/network.ts'
import type { Resolver } from '../net/resolver.ts'
import { bestOf, leadsHome } from '../net/whereabouts.ts'
import type { Settings } from '../options/options.ts'
import { isAddress } from '../wire/handshake.ts'
import { sameAddress } from '../wire/identity.ts'
import type { AddressesMessage } from '../wire/messages.ts'
import { Discovery } from './discovery.ts'
import type { Link } from './link.ts'
import type { LinkEvents, LinkOwner } from './owner.ts'
import { distinct, PeerBook } from './peer-book.ts'

/**
 * Knows where this node and the others are. Addresses from the user, a name or a peer are dialled, kept for the next
 * run, and told to the others: so a node that knows one other finds all.
 */
export class Addresses {
  readonly #network: Network
  readonly #owner: LinkOwner
  readonly #links: ReadonlyMap<MemberId, Link>
  readonly #events: LinkEvents
  readonly #book: PeerBook
  readonly #discovery: Discovery
  readonly #isObserver: boolean
  #own: Address | null
  /** Those that are kept in mind, as text. */
  #kept = ''

  /** `links`: those that there are. */
  constructor (
    network: Network,
    { address, discovery, role }: Pick<Settings, 'address' | 'discovery' | 'role'>,
    env: Environment,
    resolver: Resolver | undefined,
    owner: LinkOwner,
    links: ReadonlyMap<MemberId, Link>,
    events: LinkEvents
  ) {
    this.#network = network
    this.#owner = owner
    this.#links = links
    this.#events = events
    this.#isObserver = role === 'observer'
    // No node need dial an observer.
    this.#own = this.#isObserver ? null : address
    this.#book = new PeerBook(
      forgotten => { network.undial(forgotten) },
      id => !links.has(id) && owner.knownView?.members.includes(id) === false
    )
    this.#discovery = new Discovery(env, resolver, discovery, {
      onFound: addresses => {
        this.#onFound(addresses)
      },
      onError: error => { events.onError(error) }
    })
  }

  /** Those that were kept in an earlier run. */
  remember (addresses: readonly Address[]): void {
    this.#kept = JSON.stringify(addresses)
    for (const address of addresses) if (!sameAddress(address, this.#own)) this.#book.remember(address)
  }

  /** The network dials from now on. */
  start (): void {
    for (const address of this.#book.addresses) this.#network.dial(address)
    this.#tellPeers()
    this.#discovery.start()
  }

  /** Stops looking for peers. */
  stop (): void { this.#discovery.stop() }

  /** Where others can dial this node; null if that is not known, or not needed. */
  get own (): Address | null { return this.#own }

  /**
   * The configured addresses, and those behind names, without a connected peer, and the names that lead nowhere; each
   * with its last error.
   */
  get missing (): string[] {
    return [...this.#book.missing(this.#owner.id, id => this.#links.has(id)), ...this.#discovery.missing]
  }

  /** How many of the configured peers are there, or may yet come; and how many have failed for good. */
  get reachable (): { reachable: number, failed: number } {
    return this.#book.reachable(this.#owner.id, id => this.#links.has(id))
  }

  mayAnswer (id: MemberId): boolean { return this.#book.mayAnswer(id) }

  /** Where a peer is, or was. */
  addressOf (id: MemberId): Address | null {
    const session = this.#links.get(id)?.session
    return session === undefined ? this.#book.addressOf(id) : this.#whereIs(session)
  }

  isConfigured (address: Address): boolean { return this.#book.isConfigured(address) }

  /** Whether there is a connection to the node there. */
  isConnected (address: Address): boolean {
    return [...this.#links.values()].some(
      ({ session }) => sameAddress(session.address, address) || sameAddress(session.peer.address, address)
    )
  }

  /** Before start(), or with `dial`, while running. */
  addConfigured (address: Address, dial: boolean): void {
    this.#book.add(address, true)
    if (!dial) return
    this.#network.dial(address)
    this.#tellPeers()
  }

  /** A peer tells where others are. */
  onMessage (message: AddressesMessage): void {
    for (const address of message.addresses) {
      if (sameAddress(address, this.#own)) continue
      if (!this.isConnected(address) && this.#book.add(address, false)) this.#network.dial(address)
    }
  }

  /** There is a connection. */
  onConnected (link: Link): void {
    const { peer } = link.session
    this.#book.onConnected(peer.id, peer.address === null ? null : this.#whereIs(link.session))
    this.keep()
    this.#tellConnect(link)
  }

  /** A node has answered there. */
  onResolve (address: Address, id: MemberId): void {
    if (!this.#book.resolve(address, id)) return
    const link = this.#links.get(id)
    if (link !== undefined) {
      this.#book.onConnected(id, null)
      this.keep()
      this.#tellConnect(link)
      // The others may know no way to it.
      if (leadsHome(link.session.peer.address?.host ?? '')) this.spread()
    }
    this.#tellPeers()
  }

  /** A peer has dialled this node there. */
  onDialledAs (address: Address): void {
    const isBetter = this.#own === null || (leadsHome(this.#own.host) && !leadsHome(address.host))
    if (this.#isObserver || !isBetter) return
    this.#own = address
    this.spread()
  }

  onError (address: Address, error: Error): void {
    this.#book.onError(address, error)
    if (this.#book.isFound(address)) this.#discovery.refresh()
  }

  /** No node answers there. Returns true if it had not failed before. */
  fail (address: Address): boolean {
    const { id: self, knownView } = this.#owner
    return this.#book.fail(address, id => {
      if (knownView === null) return false
      const { members } = knownView
      return id === null ? members.every(other => other === self || this.#links.has(other)) : !members.includes(id)
    })
  }

  /** Keeps for the next run where the others are. A node without connections keeps what it had. */
  keep (): void {
    if (this.#links.size === 0) return
    const { knownView } = this.#owner
    const isAwaited = (id: MemberId): boolean => !this.#links.has(id) && knownView?.members.includes(id) === true
    const addresses = this.#book.memory(isAwaited).filter(address => address.port > 0 && isAddress(address))
    const kept = JSON.stringify(addresses)
    if (kept === this.#kept) return
    this.#kept = kept
    this.#events.onAddresses(addresses)
  }

  /** Tells peers where all connected nodes are. */
  spread (links: Iterable<Link> = this.#links.values()): void {
    const others = [...this.#links.values()].map(({ session }) => this.#whereIs(session))
    // A peer may say that it is at port 0.
    const addresses = distinct([this.#own, ...others]).filter(({ port }) => port > 0)
    if (addresses.length === 0) return
    for (const { outbox } of links) outbox.push({ type: 'addresses', addresses })
    this.#events.onOutput()
  }

  #onFound (addresses: readonly Address[]): void {
    for (const address of this.#book.find(addresses.filter(address => !sameAddress(address, this.#own)))) {
      this.#network.dial(address)
    }
  }

  /**
   * Where others can dial a peer: where it says that it is, unless that leads each of them to itself, and a better way
   * is known.
   */
  #whereIs ({ peer, address }: Session): Address | null {
    return bestOf([peer.address, address, ...this.#book.addressesOf(peer.id)])
  }

  #tellPeers (): void {
    this.#events.onInput({ type: 'peers', ...this.#book.configuredBut(this.#owner.id) })
  }

  #tellConnect (link: Link): void {
    if (link.address !== null) return
    const { session } = link
    link.address = bestOf([session.address, session.peer.address, this.#book.addressOf(session.peer.id)])
    if (link.address !== null) this.#events.onConnect(link.address)
  }
}
