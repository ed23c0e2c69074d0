import type { Input } from '../../core/model/effects.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { View } from '../../core/model/view.ts'
import type { ErrorCode } from '../../base/errors.ts'
import type { Address } from '../network.ts'
import type { Sighting } from '../../store/layout.ts'
import type { ScrubMessage } from '../../wire/scrub-messages.ts'

/** Who this node is, as its links need to know. */
export interface LinkOwner {
  readonly id: string
  readonly start: number
  /** The nonces of its starts, newest first. */
  readonly history: readonly string[]
  readonly name: string
  /** The id of its cluster; empty if it has none. */
  readonly cluster: string
  /** The newest view that it knows. */
  readonly knownView: View | null
  readonly isObserver: boolean
  /** A peer that does not know this level cannot take part with this node. */
  readonly floor: number
}

/** What the links of a node tell it. */
export interface LinkEvents {
  onInput (input: Input): void
  onScrub? (from: MemberId, message: ScrubMessage): void
  /** Throws a WireError if the body is invalid. */
  onImage? (from: MemberId, start: number, body: Uint8Array): void
  /** Something waits for the end of the turn. */
  onOutput (): void
  onConnect (address: Address): void
  onDisconnect (address: Address): void
  onReconnect (address: Address): void
  onFail (address: Address): void
  onError (error: Error): void
  /** A member refuses this node. */
  onRefused (code: ErrorCode): void
  /** What to keep in mind of a peer; null if nothing more. */
  onSighting (peer: MemberId, sighting: Sighting | null): void
  /** Where to look for the others after a restart. */
  onAddresses (addresses: readonly Address[]): void
}

/** What the links of a node have kept in mind since an earlier run. */
export interface LinkMemory {
  readonly sightings: ReadonlyMap<MemberId, Sighting>
  readonly addresses: readonly Address[]
}

/** As opposed to one that has no cluster yet, or is not in it any more. */
export function isMember ({ id, knownView }: LinkOwner): boolean {
  return knownView?.members.includes(id) === true
}
