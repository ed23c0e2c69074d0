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

/** Throttles a reader, which awaits it with the size of each read. */
export type Pace = (bytes: number) => Promise<void> | void

export interface ScrubHost {
  readonly env: Environment
  readonly store: Store
  readonly room?: DiskRoom | undefined
  readonly settings: Pick<Settings, 'scrubIntervalMs' | 'scrubBytesPerSecond' | 'failureTimeoutMs' | 'readTimeoutMs'>
  /** Null until the node has read its disk. */
  core (): Core | null
  self (): { readonly id: MemberId, readonly name: string }
  peers (): ReadonlyArray<{ readonly id: MemberId, readonly name: string }>
  /** Lists when this node moved damaged data aside, oldest first, except for expired or acknowledged records. */
  setAsides (): readonly DamageRecord[]
  send (to: MemberId, message: ScrubMessage): void
  /** Checks the table files; null for a store without any. Fails the node, and rejects, if a table is damaged. */
  checkTables (options: { signal: AbortSignal, pace: Pace }): Promise<TableCount | null>
  /** Writes durably, bypassing the log. New applies wait from the moment `operations` is called. */
  repair (operations: () => readonly Operation[]): Promise<void>
  /** False if no key has a TTL or an owner. */
  hasExpiringKeys (): boolean
  /** Called after entries of the expiry index were restored. */
  onIndexed (): void
  /** True from when the node is outvoted until all its data are repaired. It must not serve its data meanwhile. */
  isDamaged (): boolean
  setDamaged (isDamaged: boolean): void
  /** Clears the data's `unconfirmed` mark, unless a newer snapshot transfer has replaced it. */
  confirm (mark: Unconfirmed): void
  /** Reports an error without stopping the node. */
  report (error: ReplicatorError): void
  fail (error: ReplicatorError): void
}
