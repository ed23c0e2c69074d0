import type { Environment } from '../../base/env.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import type { Core } from '../../core/core.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { Unconfirmed } from '../../core/model/unconfirmed.ts'
import type { Settings } from '../../config/options.ts'
import type { DamageRecord } from '../../store/damage.ts'
import type { DiskRoom } from '../../store/files.ts'
import type { Store } from '../../store/store.ts'
import type { Operation } from '../../wire/operations.ts'
import type { ScrubMessage } from '../../wire/scrub-messages.ts'

export interface TableCount {
  readonly tables: number
  readonly bytes: number
}

/** Awaited after each read, with its size. */
export type Pace = (bytes: number) => Promise<void> | void

/** What a scrubber needs of its node. */
export interface ScrubHost {
  readonly env: Environment
  readonly store: Store
  readonly room?: DiskRoom | undefined
  readonly settings: Pick<Settings, 'scrubIntervalMs' | 'scrubBytesPerSecond' | 'failureTimeoutMs' | 'readTimeoutMs'>
  /** Null until the node has read its disk. */
  core (): Core | null
  self (): { readonly id: MemberId, readonly name: string }
  /** The connected nodes, with the names that they give. */
  peers (): ReadonlyArray<{ readonly id: MemberId, readonly name: string }>
  /** The set-asides of damaged data that this node still reports, oldest first. */
  setAsides (): readonly DamageRecord[]
  send (to: MemberId, message: ScrubMessage): void
  /** Null for a store without tables. Fails the node, and rejects, if a table is damaged. */
  checkTables (options: { signal: AbortSignal, pace: Pace }): Promise<TableCount | null>
  /** Writes past the log, durably. `operations` is called in the turn from which on applies wait for the write. */
  repair (operations: () => readonly Operation[]): Promise<void>
  /** False if no key has a TTL or an owner. */
  hasExpiringKeys (): boolean
  /** Entries of the expiry index were restored. */
  onIndexed (): void
  /** True from when the node is outvoted until all its data are repaired. It must not serve its data meanwhile. */
  isDamaged (): boolean
  setDamaged (isDamaged: boolean): void
  /** Ends the mark of this node's copy, if it is still this one. */
  confirm (mark: Unconfirmed): void
  /** Tells the program of damage. */
  report (error: ReplicatorError): void
  fail (error: ReplicatorError): void
}
