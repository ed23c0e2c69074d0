import type { Input } from '../../core/model/effects.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { View } from '../../core/model/view.ts'
import type { ErrorCode } from '../../base/errors.ts'
import type { Address } from '../network.ts'
import type { Sighting } from '../../store/layout.ts'
import type { ScrubMessage } from '../../wire/scrub-messages.ts'

/** The local node's identity and membership. */
export interface LinkOwner {
  readonly id: string
  readonly start: number
  /** The nonces of this node's incarnations, newest first. */
  readonly history: readonly string[]
  readonly name: string
  /** The cluster id; empty if there is none. */
  readonly cluster: string
  readonly knownView: View | null
  readonly isObserver: boolean
  /** The lowest protocol level that a peer must support. */
  readonly floor: number
}

export interface LinkEvents {
  onInput (input: Input): void
  onScrub? (from: MemberId, message: ScrubMessage): void
  /** Throws a WireError if the body is invalid. */
  onImage? (from: MemberId, start: number, body: Uint8Array): void
  /** A message is queued, and needs a `flush()`. */
  onOutput (): void
  onConnect (address: Address): void
  onDisconnect (address: Address): void
  onReconnect (address: Address): void
  onFail (address: Address): void
  onError (error: Error): void
  /** A trusted peer has refused this node. */
  onRefused (code: ErrorCode): void
  /** Stores a peer's latest incarnation; null deletes the record. */
  onSighting (peer: MemberId, sighting: Sighting | null): void
  /** Stores the addresses to dial after a restart. */
  onAddresses (addresses: readonly Address[]): void
}

/** The peer records stored by an earlier run. */
export interface LinkMemory {
  readonly sightings: ReadonlyMap<MemberId, Sighting>
  readonly addresses: readonly Address[]
}

export function isMember ({ id, knownView }: LinkOwner): boolean {
  return knownView?.members.includes(id) === true
}
