import type { Environment } from '../../base/env.ts'
import type { Settings } from '../../config/options.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { Sighting } from '../../store/layout.ts'
import type { ScrubMessage } from '../../wire/scrub-messages.ts'
import type { Address, Identity } from '../network.ts'
import type { Link } from './link.ts'
import type { LinkEvents, LinkOwner } from './owner.ts'

/** The parts of a node's links that only servers have, and that page bundles leave out. */
export interface LinkExtensions {
  /** Without a policy, stored addresses are always dialled. */
  readonly addresses: AddressPolicy
  readonly observers: ObserverRecords
}

export interface ExtensionHost {
  readonly settings: Settings
  readonly env: Environment
  readonly owner: LinkOwner
  readonly links: ReadonlyMap<MemberId, Link>
  readonly events: LinkEvents
}

/** Decides whether the addresses of an earlier run are dialled, and when they are replaced. */
export interface AddressPolicy {
  /**
   * True if `stored` may be dialled now. Otherwise `dial` may be called later. `before` is the previous run's
   * `placementOf()` fingerprint.
   */
  start (
    stored: readonly Address[], configured: readonly Address[], before: string | undefined, dial: () => void
  ): boolean
  /** Called before the addresses are stored. False if the old ones have to stay. */
  beforeStore (): boolean
  stop (): void
}

/** The observers that have ever connected to this node. */
export interface ObserverRecords {
  /** Moves the observer records out of the stored `sightings`. */
  load (sightings: Map<MemberId, Sighting>): void
  onSession (peer: Identity): void
  onNotice (peer: Identity, message: ScrubMessage): void
  /** Called when a monitor starts on this node. */
  onMonitor (): void
  /** Whether an observer with a name outside `names` has ever connected. */
  hasOtherThan (names: readonly string[]): boolean
  /** Like `hasOtherThan()`, but one-off observers do not count. */
  expectsOtherThan (names: readonly string[]): boolean
}
