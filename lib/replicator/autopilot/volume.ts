import type { Expulsion } from '../../core/model/autopilot.ts'
import type { DamageCause, DamageRecord } from '../../store/damage.ts'

/** Why data are set aside. A volume keeps at most the newest copy of each kind. */
export type AsideKind = 'damaged' | 'removed'

/** What a node remembers outside its database, so that it outlives the data. See `spec/autopilot.md`, "Files". */
export interface AutopilotState {
  /** The node's last known cluster; empty if the record is unreadable. */
  readonly cluster: string
  /** The node's id in that cluster. */
  readonly id: string
  /** When damaged data were last set aside, in milliseconds since 1970; null if never. */
  readonly repairedAt: number | null
  readonly expulsions: readonly Expulsion[]
  /** The set-asides of damaged data that nobody has acknowledged, oldest first. */
  readonly setAsides?: readonly DamageRecord[] | undefined
  /** The damage that the next set-aside is for, stored beforehand so that a crash does not lose it. */
  readonly pending?: DamageCause | undefined
  /**
   * Set until the `autopilot` event for the newest of `setAsides` is emitted, so that a crash does not lose that event.
   */
  readonly isUnreported?: true | undefined
}

/** The storage around a database, where autopilot keeps its state and set-aside data. */
export interface Volume {
  /** Whether autopilot has any files here. True if the method is absent. */
  isInUse? (): Promise<boolean>
  /** Keeps other processes out, also while the store is closed. Rejects with LEVEL_LOCKED. Idempotent. */
  lock (): Promise<void>
  unlock (): Promise<void>
  /** Reads autopilot's stored state; null if this node has never known a cluster. */
  readState (): Promise<AutopilotState | null>
  /** Replaces the stored state, atomically and durably. Null deletes it. */
  writeState (state: AutopilotState | null): Promise<void>
  /** The kind of a `setAside()` that has begun and not ended; null if there is none. */
  interrupted (): Promise<AsideKind | null>
  /** Calls `close`, which closes the store, unless that may harm other threads. Rejects if they may have it open. */
  closeStore? (close: () => Promise<void>): Promise<void>
  /** Restores the methods of the database. */
  uninstall? (): void
  /**
   * Empties the closed store, and returns the path of its old data, or null if they were deleted. Awaits `onBegun`
   * before moving data, but after leaving the marker that `interrupted()` finds.
   */
  setAside (kind: AsideKind, onBegun: () => Promise<void>): Promise<string | null>
  /** Where data of this kind are kept; null if none are. */
  kept? (kind: AsideKind): string | null
  /** Whether the free space is at least the size of the data set aside as 'removed'. */
  hasRoomForCopy? (): Promise<boolean>
  /** Deletes the data set aside as 'removed'. Damaged data are never deleted for space. */
  deleteRemoved? (): Promise<void>
}
