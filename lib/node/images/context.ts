import type { Conditions } from '../../base/wait.ts'
import type { Settings } from '../../config/options.ts'
import type { Core } from '../../core/core.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { ByteRange } from '../../store/keys.ts'
import type { LevelDbClass } from '../../store/leveldb/staged-image.ts'
import type { Store } from '../../store/store.ts'
import type { ImageHost } from '../image-host.ts'
import type { Answer, Request } from './messages.ts'

/** The operations on a classic-level database that image transfers need. */
export interface ImageStore {
  readonly location: string
  readonly Store: LevelDbClass
  readonly store: Store
  /**
   * Whether the store supports images: its table files hold exactly its entries, untransformed. Always false on
   * Windows.
   */
  readonly isPlain: boolean
  readonly isOpen: boolean
  /** Whether the store can be reopened now without the application noticing. */
  readonly canReopen: boolean
  /** Blocks reads and writes until `released` resolves. Returns false, without blocking, if any are in flight. */
  hold (released: Promise<void>): boolean
  /** Reads a range during `hold()`. */
  read (range: ByteRange): AsyncIterable<Array<[key: Uint8Array, value: Uint8Array]>>
  /** During `hold()`, closes the store, runs `change`, and reopens it. A resource shortage may leave it closed. */
  reopen (change: () => Promise<void>): Promise<void>
}

export interface ImageContext {
  readonly host: ImageHost
  readonly database: ImageStore
  readonly settings: Settings
  readonly core: () => Core
  /** Resolves once earlier transfers' files are deleted. Await it before creating new files. */
  readonly cleanedUp: () => Promise<void>
  /** Conditions that are rechecked after each core step and message. Waits reject when the node stops. */
  readonly changed: Conditions
  readonly signal: AbortSignal
  send (to: MemberId, message: Request | Answer): void
  /** Makes the node's shutdown wait for this work. */
  track (work: Promise<void>): void
  /** Logs a harmless failure, unless the node is stopping. */
  warn (what: string, cause: unknown): void
}
