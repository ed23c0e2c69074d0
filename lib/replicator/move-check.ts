import type { Timer } from '../base/env.ts'
import type { MemberId } from '../core/model/entry.ts'
import { isQuorum } from '../core/model/view.ts'
import type { AddressPolicy, ExtensionHost } from '../net/links/extensions.ts'
import { isMember } from '../net/links/owner.ts'
import { isElsewhere, placementOf } from '../net/links/placement.ts'
import type { Address, Network } from '../net/network.ts'
import { sameAddress } from '../wire/identity.ts'
import { Probe } from './autopilot/probe.ts'

/**
 * The delay before probing the stored addresses. The nodes of a cloned cluster that start together find each other
 * within it, and so never contact the original cluster.
 */
const DELAY_MS = 3000
/**
 * How long the probed cluster must have been missing this member before the node counts as moved. If the node is a
 * clone, and its original is merely restarting, the original is back sooner.
 */
const ABSENCE_MS = 5000
const POLL_MS = 250

/**
 * A node with a new address and new `peers` has either moved, or is part of a cloned cluster, whose stored addresses
 * lead to the originals. So it probes those addresses under another id, and dials them as itself only if that cluster
 * lacks it. See `spec/wire.md`, "Moved or copied".
 */
export class MoveCheck implements AddressPolicy {
  readonly #host: ExtensionHost
  readonly #makeNetwork: () => Network
  /**
   * A fingerprint of this node's configured address and peers, by which the next start detects a move. Null if it need
   * not be stored.
   */
  #placement: string | null = null
  /** The timer of the move check's next poll; null unless the check is running. */
  #timer: Timer | null = null
  #probing: { readonly probe: Probe, readonly network: Network } | null = null

  /** `makeNetwork` creates a separate, outbound-only network for probing the stored addresses. */
  constructor (host: ExtensionHost, makeNetwork: () => Network) {
    this.#host = host
    this.#makeNetwork = makeNetwork
  }

  start (
    stored: readonly Address[], configured: readonly Address[], before: string | undefined, dial: () => void
  ): boolean {
    const { address, discovery, role } = this.#host.settings
    const isObserver = role === 'observer'
    const placement = placementOf(isObserver ? null : address, configured, discovery)
    if (placement !== before && !isObserver) this.#placement = placement
    const mayBeClone = before !== undefined && isElsewhere(placement, before) &&
      !stored.some(old => configured.some(peer => sameAddress(peer, old)))
    if (mayBeClone && stored.length > 0) this.#check(stored, dial)
    return !mayBeClone
  }

  beforeStore (): boolean {
    // Keep the stored addresses and fingerprint, so that a restart repeats the check.
    if (this.#timer !== null && this.#needsOthers) return false
    this.stop()
    this.#storePlacement()
    return true
  }

  stop (): void {
    this.#timer?.cancel()
    this.#probing?.probe.stop()
    this.#probing?.network.close().catch((error: Error) => { this.#host.events.onError(error) })
    this.#timer = this.#probing = null
  }

  #check (stored: readonly Address[], dial: () => void): void {
    const { env, owner, links, events } = this.#host
    let absentMs = 0
    const poll = (): void => {
      if (!this.#needsOthers) return this.stop()
      const { probe } = this.#probing ??= this.#startProbe(stored)
      // A stored address may lead to this very process.
      if (probe.statuses.has(owner.id) && !links.has(probe.id)) {
        // The original is running. Forget the addresses, so that this clone never replaces it.
        this.stop()
        events.onAddresses([])
        return this.#storePlacement()
      }
      // Counted in polls, so that a pause of this process is no evidence.
      absentMs = this.#isMissed(probe) ? absentMs + POLL_MS : 0
      if (absentMs <= ABSENCE_MS) {
        this.#timer = env.setTimer(poll, POLL_MS)
      } else {
        this.stop()
        dial()
      }
    }
    this.#timer = env.setTimer(poll, DELAY_MS)
  }

  #startProbe (peers: readonly Address[]): { probe: Probe, network: Network } {
    const { env, owner: { cluster } } = this.#host
    const network = this.#makeNetwork()
    // The probe announces no address, which the others would spread and store.
    const settings = { ...this.#host.settings, address: null, discovery: [] }
    return { network, probe: new Probe({ network, settings, env, resolver: undefined, cluster, peers }) }
  }

  /** This node and its connected peers. */
  get #here (): MemberId[] { return [this.#host.owner.id, ...this.#host.links.keys()] }

  /** Whether this node is a member without a connected majority. */
  get #needsOthers (): boolean {
    const { owner } = this.#host
    return owner.knownView !== null && isMember(owner) && !isQuorum(this.#here, owner.knownView, true)
  }

  /**
   * Whether the probed cluster is missing this node, which has therefore moved and is not a clone: its members list
   * this node, are connected neither to it nor to its peers, and form a majority together with them.
   */
  #isMissed ({ id: probeId, statuses }: Probe): boolean {
    const { id: self, cluster } = this.#host.owner
    const here = this.#here.filter(id => id !== probeId)
    const there = [...statuses].flatMap(([id, { view, connected }]) =>
      !here.includes(id) && view?.cluster === cluster && view.members.includes(id) ? { id, view, connected } : [])
    const voters = [...here, ...there.map(({ id }) => id)]
    return there.length > 0 && there.every(({ view, connected }) =>
      view.members.includes(self) && isQuorum(voters, view, true) && !connected.some(id => here.includes(id)))
  }

  #storePlacement (): void {
    if (this.#placement === null) return
    const { owner: { id, start }, events } = this.#host
    // Stored as a peer record for this node's own id, which older releases ignore.
    events.onSighting(id, { start, nonce: this.#placement, order: 0 })
    this.#placement = null
  }
}
