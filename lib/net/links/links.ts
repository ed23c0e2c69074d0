/**
 * Connects the core to the network. `Links` holds one `Link` per peer, whose `Inbox` decodes frames and whose
 * `LinkOutbox` batches and paces messages. `Addresses` decides whom to dial, and `Admission` whom to accept.
 */
import createDebug from 'debug'
import { hostAndPort } from '../../base/host-and-port.ts'
import type { MemberId } from '../../core/model/entry.ts'
import { SCRUB_LEVEL } from '../../core/model/level.ts'
import type { Message } from '../../core/model/messages.ts'
import { levelOf } from '../../core/model/messages.ts'
import { majority, nameOf } from '../../core/model/view.ts'
import type { Environment } from '../../base/env.ts'
import type { ErrorCode } from '../../base/errors.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { Address, Identity, Network, NetworkHandler, Session } from '../network.ts'
import type { Resolver } from '../resolver.ts'
import type { Settings } from '../../config/options.ts'
import { WireError } from '../../wire/bytes.ts'
import type { VersionRange } from '../../wire/handshake.ts'
import { IMAGE_VERSION, imageNotice } from '../../wire/image-messages.ts'
import type { ScrubMessage } from '../../wire/scrub-messages.ts'
import { isScrubMessage } from '../../wire/scrub-messages.ts'
import { Addresses } from './addresses.ts'
import { Admission } from './admission.ts'
import type { ExtensionHost, LinkExtensions } from './extensions.ts'
import type { Received } from './inbox.ts'
import type { Traffic } from './link.ts'
import { Link } from './link.ts'
import { chunkBytes, CHUNK_BYTES_MAX } from './outbox.ts'
import type { LinkEvents, LinkMemory, LinkOwner } from './owner.ts'
import { isMember } from './owner.ts'

/** The part of the node's trace that records sessions. */
interface LinkTrace {
  record: {
    (name: 'up', event: { peer: string, name: string, start: number, address: Address | null, outbound: boolean }): void
    (name: 'down', event: { peer: string, code: ErrorCode, message: string }): void
    (name: 'fail', event: { address: Address }): void
  }
}

const debug = createDebug('quorum-level:node')

/** A peer counts as silent after this long, which spans several heartbeat intervals. */
const SILENCE_MS = 600

export class Links implements NetworkHandler {
  /** Whether to announce in new sessions that this node serves images. */
  givesImages = false
  extensions: LinkExtensions | undefined
  readonly #network: Network
  readonly #env: Environment
  readonly #trace: LinkTrace | null
  readonly #owner: LinkOwner
  readonly #events: LinkEvents
  readonly #links = new Map<MemberId, Link>()
  readonly #addresses: Addresses
  readonly #admission: Admission
  readonly #isObserver: boolean
  readonly #level: number

  constructor (
    network: Network,
    settings: Pick<Settings, 'address' | 'cluster' | 'discovery' | 'role' | 'secrets' | 'observersMax' | 'level'> &
      Partial<Pick<Settings, 'autopilot'>>,
    env: Environment,
    resolver: Resolver | undefined,
    owner: LinkOwner,
    events: LinkEvents,
    trace: LinkTrace | null = null
  ) {
    this.#network = network
    this.#env = env
    this.#trace = trace
    this.#owner = owner
    this.#events = events
    this.#addresses = new Addresses(network, settings, env, resolver, owner, this.#links, events)
    this.#admission = new Admission(settings, env, owner, this.#links, events)
    this.#isObserver = settings.role === 'observer'
    this.#level = settings.level
  }

  /** Must be called before `start()`. */
  extend (make: (host: Omit<ExtensionHost, 'settings'>) => LinkExtensions | undefined): void {
    this.extensions = make({ env: this.#env, owner: this.#owner, links: this.#links, events: this.#events })
  }

  start ({ sightings, addresses }: LinkMemory): void {
    const { id } = this.#owner
    const ofPeers = new Map([...sightings].filter(([peer]) => peer !== id))
    this.extensions?.observers.load(ofPeers)
    this.#admission.remember(ofPeers)
    this.#network.start(this)
    this.#addresses.start(addresses, sightings.get(id)?.nonce, this.extensions?.addresses)
  }

  /** Stops looking for peers. The network has to be closed, too. */
  stop (): void { this.#addresses.stop() }

  get size (): number { return this.#links.size }

  get traffic (): Traffic[] {
    const now = this.#env.now()
    return [...this.#links.values()].map(link => link.trafficAt(now))
  }

  /** Lists the peers that have sent more of an incomplete message since the last call. */
  receiving (): MemberId[] {
    return [...this.#links].filter(([, link]) => link.pollReceiving()).map(([id]) => id)
  }

  /** The connected non-observers that have missed several heartbeats. */
  get silent (): MemberId[] {
    return this.traffic
      .filter(({ session, heardMs }) => !session.peer.observer && heardMs > SILENCE_MS)
      .map(({ session }) => session.peer.id)
  }

  /** Returns a peer's human-readable name and address. */
  labelOf (id: MemberId): string {
    const name = this.#owner.knownView === null ? '' : nameOf(this.#owner.knownView, id)
    const address = this.#addresses.addressOf(id)
    const at = address === null ? '' : hostAndPort(address)
    return name !== '' && at !== '' ? `${name} (${at})` : name || at || id
  }

  /** The absent members that were last seen at the address of the peer `id`; null while that address is unknown. */
  displacedBy (id: MemberId): MemberId[] | null {
    const address = this.#addresses.addressOf(id)
    return address && (this.#owner.knownView?.members ?? []).filter(other =>
      other !== id && other !== this.#owner.id && this.#addresses.wasLastAt(other, address) &&
      (!this.#links.has(other) || this.silent.includes(other)))
  }

  get hasReachedPeer (): boolean | null { return this.#addresses.hasReachedPeer }

  get missing (): string[] { return this.#addresses.missing }

  get reachable (): { reachable: number, failed: number } { return this.#addresses.reachable }

  /**
   * Whether peers needed for a commit (for an observer: all known peers) have failed `failAfter` dials. `founders` is
   * how many nodes suffice to bootstrap; 0 means all.
   */
  isQuorumUnreachable (minConsensus: number, founders = 0): boolean {
    const { reachable, failed } = this.reachable
    const { knownView } = this.#owner
    if (failed === 0) return false
    const { isObserver } = this.#owner
    if (isObserver && knownView === null) return reachable === 0 && this.#links.size === 0
    if (knownView === null) return founders === 0 || reachable + 1 < Math.max(founders, minConsensus + 1, failed + 1)
    const { members } = knownView
    const mayAnswer = members.filter(
      id => id !== this.#owner.id && (this.#links.has(id) || this.#addresses.mayAnswer(id))
    )
    if (isObserver) return reachable === 0 && mayAnswer.length === 0
    // Members whose addresses are not configured here may be anywhere.
    const others = Math.max(reachable, members.length - 1 - failed, mayAnswer.length)
    return others < minConsensus || others + 1 < majority(members)
  }

  send (to: MemberId, message: Message): void {
    const { session } = this.#links.get(to) ?? {}
    // A peer that lacks the cluster's protocol level learns that when it reconnects.
    if (session !== undefined && levelOf(message) > session.version) return session.close(codes.version)
    const isTaken = this.#links.get(to)?.outbox.push(message)
    // The relay queue is full. The observer resumes after reconnecting.
    if (isTaken === false && message.type === 'relay') this.disconnect(message.node, false)
    // The peer will request the chunk again.
    if (isTaken === false && message.type === 'chunk') this.#events.onError(uncopiedError(chunkBytes(message)))
  }

  /** Drops the message unless the peer's session supports scrubs. */
  sendScrub (to: MemberId, message: ScrubMessage): void {
    const link = this.#links.get(to)
    if (link !== undefined && link.session.version >= SCRUB_LEVEL) link.outbox.push(message)
    this.#events.onOutput()
  }

  /** Returns an opaque token for the current session, or null unless the peer serves images. */
  imageSession (peer: MemberId): object | null {
    const link = this.#links.get(peer)
    return link?.givesImages === true ? link : null
  }

  /** Drops the message unless the peer has shown image support in this session. */
  sendImage (to: MemberId, body: Uint8Array): void {
    const link = this.#links.get(to)
    if (link?.knowsImages === true) link.outbox.push({ type: 'image', body })
    this.#events.onOutput()
  }

  /** Sends the messages queued during this turn. */
  flush (): void {
    for (const { outbox } of this.#links.values()) outbox.flush()
  }

  disconnect (peer: MemberId, isFault = true): void {
    const link = this.#links.get(peer)
    if (link === undefined) return
    link.isDropped = true
    link.session.close(isFault ? codes.protocol : codes.connectionLost)
  }

  /** Pass `dial` if `start()` has already been called. */
  addConfigured (address: Address, dial: boolean): void { this.#addresses.addConfigured(address, dial) }

  // The implementation of `NetworkHandler`.

  get versions (): VersionRange { return { min: this.#owner.floor, max: this.#level } }

  identify (): Identity {
    const { id, start, history, name, cluster } = this.#owner
    // A non-member presents no cluster id: it follows its cluster, and alone can judge whether the peer belongs to it.
    return {
      id,
      start,
      history,
      cluster: isMember(this.#owner) ? cluster : '',
      address: this.#addresses.own,
      name,
      observer: this.#isObserver
    }
  }

  defers (peer: Identity, resume: () => void): boolean { return this.#admission.defers(peer, resume) }

  judge (peer: Identity): ErrorCode | null { return this.#admission.judge(peer) }

  frameBytesMaxOf (peer: Identity): number { return this.#admission.frameBytesMaxOf(peer) }

  onRefused (peer: Identity, code: ErrorCode, address: Address | null): void {
    debug('refused by %s: %s', peer.id.slice(0, 8), code)
    const isConfigured = address !== null && this.#addresses.isConfigured(address)
    if (this.#admission.trustsRefusal(peer, isConfigured)) this.#events.onRefused(code)
  }

  onSession (session: Session): void {
    const { peer, address, outbound, version } = session
    const link = new Link(session, this.#env, () => this.frameBytesMaxOf(peer))
    this.#links.set(peer.id, link)
    if (this.givesImages && version >= IMAGE_VERSION) link.outbox.push(imageNotice)
    this.#admission.onSession(link)
    this.extensions?.observers.onSession(peer)
    this.#trace?.record('up', {
      peer: peer.id,
      name: peer.name,
      start: peer.start,
      address: peer.address ?? address,
      outbound
    })
    this.#addresses.onConnected(link)
    this.#events.onInput({ type: 'up', peer: peer.id, start: peer.start, level: version, observer: peer.observer })
    this.#addresses.update()
  }

  onFrame (session: Session, body: Uint8Array): void {
    const link = this.#links.get(session.peer.id)
    if (link?.session !== session) return
    link.onFrame(body)
    let messages: Received[]
    try {
      messages = link.inbox.take(body)
      for (const message of messages) {
        if (message.type !== 'image') continue
        link.knowsImages = true
        this.#events.onImage?.(session.peer.id, session.peer.start, message.body)
      }
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      debug('an invalid frame from %s: %s', session.peer.id.slice(0, 8), error.message)
      session.close(codes.protocol)
      return
    }

    for (const message of messages) {
      if (message.type === 'addresses') {
        link.advertised = message.addresses
        this.#addresses.update()
      } else if (isScrubMessage(message)) {
        this.extensions?.observers.onNotice(session.peer, message)
        this.#events.onScrub?.(session.peer.id, message)
      } else if (message.type === 'digest' && message.position === imageNotice.position) {
        link.givesImages = link.knowsImages = true
      } else if (message.type !== 'image') this.#events.onInput({ type: 'message', from: session.peer.id, message })
    }
  }

  onDrain (session: Session): void {
    const link = this.#links.get(session.peer.id)
    if (link?.session === session) link.outbox.onDrain()
  }

  onClose (session: Session, error: ReplicatorError): void {
    const link = this.#links.get(session.peer.id)
    if (link?.session !== session) return
    this.#links.delete(session.peer.id)
    this.#admission.onClose(link)
    debug('lost %s: %s', session.peer.id.slice(0, 8), error.message)
    this.#trace?.record('down', { peer: session.peer.id, code: error.code, message: error.message })
    const byPeer = error.code === codes.connectionLost && !link.isDropped
    this.#events.onInput({ type: 'down', peer: session.peer.id, byPeer })
    if (link.address !== null) this.#events.onDisconnect(link.address)
    this.#addresses.onDisconnected(link)
  }

  onDialledAs (address: Address): void { this.#addresses.onDialledAs(address) }

  onReconnect (address: Address): void {
    // The peer may have dialled us meanwhile.
    if (!this.#addresses.isConnected(address)) this.#events.onReconnect(address)
  }

  onFail (address: Address): void {
    if (this.#addresses.fail(address)) this.#trace?.record('fail', { address })
    this.#events.onFail(address)
  }

  onError (error: Error, address: Address | null): void {
    if (address !== null) this.#addresses.onError(address, error)
    debug('%s %s', address === null ? '' : hostAndPort(address), error.message)
    this.#events.onError(this.#admission.explain(error))
  }

  onResolve (address: Address, id: string): void { this.#addresses.onResolve(address, id) }
}

function uncopiedError (bytes: number): ReplicatorError {
  return new ReplicatorError(
    codes.tooLarge,
    `This database has an entry of ${bytes} bytes, and one of at most ${CHUNK_BYTES_MAX} can be copied: ` +
      'until it is deleted, a node that needs a copy cannot catch up'
  )
}
