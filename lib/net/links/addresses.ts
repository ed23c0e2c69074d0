import { failedAttempts } from '../../base/failed-attempt.ts'
import { hostAndPort } from '../../base/host-and-port.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { Environment } from '../../base/env.ts'
import type { Address, Network, Session } from '../network.ts'
import type { Resolver } from '../resolver.ts'
import { bestOf, isAt, isLocalHost } from '../peer-address.ts'
import type { Settings } from '../../config/options.ts'
import { isAddress } from '../../wire/handshake.ts'
import { sameAddress } from '../../wire/identity.ts'
import type { KnownAddress, DialContext } from './dial-set.ts'
import { ADDRESSES_MAX, distinct, keyOf, isMemberOrConnected, toDial, toRemember } from './dial-set.ts'
import { Discovery } from './discovery.ts'
import type { AddressPolicy } from './extensions.ts'
import type { Link } from './link.ts'
import type { LinkEvents, LinkOwner } from './owner.ts'

interface DialResult {
  /** The node that last answered at the address. */
  readonly id: MemberId | null
  /** The node that answered there before that one. */
  readonly formerId?: MemberId | null
  /** 0 unless `failAfter` consecutive dials have failed. Later failures get higher numbers. */
  readonly failedAt: number
  /** The last error since the last success. */
  readonly error: string
}

const untried: DialResult = { id: null, failedAt: 0, error: '' }

/**
 * Derives from all address sources which addresses to dial, store for the next run, and advertise. A node that knows
 * one peer thereby finds all.
 */
export class Addresses {
  readonly #network: Network
  readonly #owner: LinkOwner
  readonly #links: ReadonlyMap<MemberId, Link>
  readonly #events: LinkEvents
  readonly #discovery: Discovery
  readonly #isObserver: boolean
  /**
   * Whether bootstrap also waits for every DNS name and its addresses, any of which may belong to an existing cluster.
   */
  readonly #requiresDns: boolean
  #own: Address | null
  #configured: readonly Address[] = []
  #dns: readonly Address[] = []
  #remembered: readonly KnownAddress[] = []
  /** The addresses that members and connected peers announce. Dialled only after a restart. */
  readonly #claimedAddresses = new Map<MemberId, Address>()
  /** The dial result of each address, kept as long as some source lists that address. */
  readonly #results = new Map<string, DialResult>()
  #failures = 0
  #hasConnected = false
  #awaitsDns: boolean
  /** The addresses that the network is dialling; null before `start()` and after `stop()`. */
  #dialled: readonly Address[] | null = null
  /** The stored addresses, as `textOf()` gives them. */
  #stored = ''
  #policy: AddressPolicy | undefined

  constructor (
    network: Network,
    { address, discovery, role, autopilot }:
    Pick<Settings, 'address' | 'discovery' | 'role'> & Partial<Pick<Settings, 'autopilot'>>,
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
    this.#requiresDns = autopilot != null && discovery.length > 0
    this.#awaitsDns = discovery.length > 0
    // Observers are never dialled.
    this.#own = this.#isObserver ? null : address
    this.#discovery = new Discovery(env, resolver, discovery, {
      onFound: (addresses, isResolving) => {
        this.#dns = addresses
        this.#awaitsDns &&= isResolving
        this.update()
        if (this.#requiresDns) this.#reportPeersToCore()
      },
      onError: error => { events.onError(error) }
    })
  }

  /** Starts dialling. `stored` and `before` are the previous run's addresses and `placementOf()` fingerprint. */
  start (stored: readonly Address[], before?: string, policy?: AddressPolicy): void {
    const dialStored = (): void => {
      this.#rememberUnconfirmed(stored)
      this.update()
    }
    this.#policy = policy
    this.#stored = textOf(stored)
    this.#dialled = []
    if (policy?.start(stored, this.#configured, before, dialStored) === false) this.update()
    else dialStored()
    this.#reportPeersToCore()
    this.#discovery.start()
  }

  stop (): void {
    this.#dialled = null
    this.#discovery.stop()
    this.#policy?.stop()
  }

  /** Where others can dial this node; null if that is not known, or not needed. */
  get own (): Address | null { return this.#own }

  /**
   * Lists configured and discovered addresses without a connected peer, and unresolved DNS names, each with its last
   * error.
   */
  get missing (): string[] {
    const found = without(this.#dns, [this.#own])
    const missing = distinct([...this.#configured, ...found]).slice(0, ADDRESSES_MAX).flatMap(address => {
      const { id, error } = this.#resultOf(address)
      if (id === this.#owner.id || (id !== null && this.#links.has(id)) || !this.#mayBeAwaited(id)) return []
      return error === '' ? hostAndPort(address) : `${hostAndPort(address)} (${error})`
    })
    return [...missing, ...this.#discovery.missing]
  }

  /** Whether there has been a connection since the start; null while an address or a name has yet to be tried. */
  get hasReachedPeer (): boolean | null {
    if (this.#hasConnected) return true
    return !this.#awaitsDns && this.#dialled?.every(address => this.#resultOf(address).error !== '') ? false : null
  }

  /**
   * Whether to list an address as missing, given the node `id` that last answered there. A member does not wait for
   * nodes that have left. `id` is null if nobody has answered at an address.
   */
  #mayBeAwaited (id: MemberId | null): boolean {
    const { id: self, knownView } = this.#owner
    if (knownView?.members.includes(self) !== true) return true
    const absent = knownView.members.filter(member => member !== self && !this.#links.has(member))
    if (absent.length === 0) return true
    return id === null ? absent.some(member => this.addressOf(member) === null) : absent.includes(id)
  }

  /** Counts configured peers that may be reachable, and those that failed `failAfter` dials. */
  get reachable (): { reachable: number, failed: number } {
    const others = this.#configured.map(address => this.#resultOf(address)).filter(({ id }) => id !== this.#owner.id)
    const failed = others.filter(({ id, failedAt }) => failedAt > 0 && (id === null || !this.#links.has(id))).length
    return { reachable: others.length - failed, failed }
  }

  /** Whether the peer has an address that has not failed `failAfter` dials. */
  mayAnswer (id: MemberId): boolean {
    return this.#answeredAt(id).some(address => this.#resultOf(address).failedAt === 0)
  }

  /** Returns a peer's current or last known address. */
  addressOf (id: MemberId): Address | null {
    const session = this.#links.get(id)?.session
    if (session !== undefined) return this.#bestAddressOf(session)
    return bestOf([...this.#answeredAt(id), this.#claimedAddresses.get(id) ?? null])
  }

  /** Whether this is the last known address of a peer, even if another node answers there now. */
  wasLastAt (id: MemberId, address: Address): boolean {
    const known = this.addressOf(id)
    return known === null ? this.#resultOf(address).formerId === id : sameAddress(known, address)
  }

  isConfigured (address: Address): boolean { return this.#configured.some(other => sameAddress(other, address)) }

  isConnected (address: Address): boolean {
    return [...this.#links.values()].some(({ session }) => isAt(session, address))
  }

  /** Pass `dial` if `start()` has already been called. */
  addConfigured (address: Address, dial: boolean): void {
    const configured = distinct([...this.#configured, address])
    if (configured.length > ADDRESSES_MAX) throw new RangeError(`A node can have at most ${ADDRESSES_MAX} peers`)
    this.#configured = configured
    if (!dial) return
    this.update()
    this.#reportPeersToCore()
  }

  /** Keeps only those remembered addresses of the peer that the new session confirms. */
  onConnected (link: Link): void {
    const { session, session: { peer } } = link
    this.#hasConnected = true
    this.#remembered = this.#remembered.filter(({ address, id }) => (id ?? this.#resultOf(address).id) !== peer.id)
    for (const address of this.#dialled ?? []) if (isAt(session, address)) this.#remember(address, peer.id)
    for (const address of this.#answeredAt(peer.id)) this.#updateResult(address, { failedAt: 0, error: '' })
    this.#onLocated(link)
  }

  /** After the last connection ends, its peer's advertised addresses may be the only way to the others. */
  onDisconnected ({ advertised }: Link): void {
    if (this.#links.size === 0) this.#rememberUnconfirmed(advertised)
    this.update()
  }

  /** Records which node answered at `address`. */
  onResolve (address: Address, id: MemberId): void {
    const isNew = this.#resultOf(address).id !== id
    if (isNew) this.#updateResult(address, { formerId: this.#resultOf(address).id })
    this.#updateResult(address, { ...untried, id })
    if (!isNew) return
    const link = this.#links.get(id)
    if (link !== undefined || id === this.#owner.id) this.#remember(address, id)
    if (link !== undefined) this.#onLocated(link)
    this.update()
    this.#reportPeersToCore()
  }

  /** Learns this node's address from an inbound handshake. */
  onDialledAs (address: Address): void {
    const isBetter = this.#own === null || (isLocalHost(this.#own.host) && !isLocalHost(address.host))
    if (this.#isObserver || !isBetter) return
    this.#own = address
    this.update()
  }

  onError (address: Address, error: Error): void {
    if (this.#dialled?.some(other => sameAddress(other, address)) !== true) return
    this.#updateResult(address, { error: reasonOf(error) })
    if (this.#dns.some(other => sameAddress(other, address))) this.#discovery.refresh()
  }

  /** Records `failAfter` consecutive failed dials. Returns whether the address is newly marked as failed. */
  fail (address: Address): boolean {
    const isNew = this.#resultOf(address).failedAt === 0
    this.#updateResult(address, { failedAt: ++this.#failures })
    this.update()
    this.#store()
    return isNew
  }

  /** Recomputes the dialled and advertised addresses. Call it whenever an address source or a link changes. */
  update (): void {
    const before = this.#dialled
    if (before === null) return
    const situation = this.#dialContext
    const remembered = this.#remembered = toRemember(this.#remembered, situation)
    const advertised = [...this.#links.values()].flatMap(link => link.advertised)
    const after = toDial({ configured: this.#configured, dns: this.#dns, advertised, remembered }, situation)
    this.#dialled = after
    for (const address of without(before, after)) this.#network.undial(address)
    for (const address of without(after, before)) this.#network.dial(address)

    const places = remembered.map(({ address }) => address)
    const named = new Set([...after, ...this.#dns, ...advertised, ...places].map(keyOf))
    for (const key of this.#results.keys()) if (!named.has(key)) this.#results.delete(key)
    for (const id of this.#claimedAddresses.keys()) {
      if (!isMemberOrConnected(id, situation)) this.#claimedAddresses.delete(id)
    }
    this.#advertise(situation.sessions)
  }

  get #dialContext (): DialContext {
    return {
      self: this.#owner.id,
      own: this.#own,
      members: this.#owner.knownView?.members ?? null,
      sessions: [...this.#links.values()].map(({ session }) => session),
      failedAt: address => this.#resultOf(address).failedAt
    }
  }

  /** Sends each peer the addresses of this node and all connected non-observers, if they have changed. */
  #advertise (sessions: DialContext['sessions']): void {
    const others = sessions.filter(({ peer }) => !peer.observer).map(session => this.#bestAddressOf(session))
    const addresses = dialable([this.#own, ...others])
    const text = textOf(addresses)
    for (const link of this.#links.values()) {
      if (link.sentAddresses === text) continue
      link.sentAddresses = text
      link.outbox.push({ type: 'addresses', addresses })
      this.#events.onOutput()
    }
  }

  /** Stores the peers' addresses for the next run. A node without connections keeps its old list. */
  #store (): void {
    if (this.#links.size === 0 || this.#policy?.beforeStore() === false) return
    const places = toRemember(this.#remembered, this.#dialContext)
    const addresses = dialable([...this.#claimedAddresses.values(), ...places.map(({ address }) => address)])
    const text = textOf(addresses)
    if (text === this.#stored) return
    this.#stored = text
    this.#events.onAddresses(addresses)
  }

  /** Handles new information about a connected peer's address. */
  #onLocated (link: Link): void {
    const { session, session: { peer } } = link
    const claim = peer.address === null ? null : this.#bestAddressOf(session)
    if (claim !== null) this.#claimedAddresses.set(peer.id, claim)
    this.#store()
    if (link.address !== null) return
    link.address = bestOf([session.address, peer.address, ...this.#answeredAt(peer.id)])
    if (link.address !== null) this.#events.onConnect(link.address)
  }

  #rememberUnconfirmed (addresses: readonly Address[]): void {
    const others = without(addresses, [this.#own, ...this.#remembered.map(({ address }) => address)])
    this.#remembered = [...this.#remembered, ...others.map(address => ({ address, id: null }))]
  }

  #remember (address: Address, id: MemberId): void {
    this.#remembered = [{ address, id }, ...this.#remembered.filter(place => !sameAddress(place.address, address))]
  }

  /** Prefers the address that the peer announces, unless that is a loopback address and a better one is known. */
  #bestAddressOf ({ peer, address }: Pick<Session, 'address' | 'peer'>): Address | null {
    return bestOf([peer.address, address, ...this.#answeredAt(peer.id)])
  }

  #answeredAt (id: MemberId): Address[] {
    return this.#dialled?.filter(address => this.#resultOf(address).id === id) ?? []
  }

  #resultOf (address: Address): DialResult { return this.#results.get(keyOf(address)) ?? untried }

  #updateResult (address: Address, fields: Partial<DialResult>): void {
    this.#results.set(keyOf(address), { ...this.#resultOf(address), ...fields })
  }

  /** Tells the core who has answered at the configured addresses. */
  #reportPeersToCore (): void {
    const found = this.#requiresDns ? without(this.#dns, [this.#own]) : []
    const ids = [...this.#configured, ...found].map(address => this.#resultOf(address).id)
    const unanswered = this.#requiresDns ? this.#discovery.unanswered : 0
    const required = [...new Set(ids.filter(id => id !== null))].filter(id => id !== this.#owner.id).sort()
    this.#events.onInput({ type: 'peers', required, unresolved: ids.filter(id => id === null).length + unanswered })
  }
}

/** Keeps the valid addresses that fit into a message or record. A peer may announce port 0. */
function dialable (addresses: ReadonlyArray<Address | null>): Address[] {
  const valid = addresses.filter(address => address !== null).filter(address => address.port > 0 && isAddress(address))
  return distinct(valid).slice(0, ADDRESSES_MAX)
}

function without (addresses: readonly Address[], others: ReadonlyArray<Address | null>): Address[] {
  return addresses.filter(address => !others.some(other => sameAddress(other, address)))
}

/** Returns an order-independent string for comparisons. */
function textOf (addresses: readonly Address[]): string {
  return addresses.map(keyOf).sort().join(' ')
}

/** Shortens a dial error for a list, to its reason's first clause or its code. */
function reasonOf (error: Error): string {
  return failedAttempts.get(error)?.reason.split(/[.:] /)[0] ?? (error as { code?: string }).code ?? error.message
}
