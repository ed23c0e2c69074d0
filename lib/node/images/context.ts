import type { Conditions } from '../../base/wait.ts'
import type { Settings } from '../../config/options.ts'
import type { Core } from '../../core/core.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { ByteRange } from '../../store/keys.ts'
import type { LevelDbClass } from '../../store/leveldb/staged-image.ts'
import type { Store } from '../../store/store.ts'
import type { ImageHost } from '../image-host.ts'
import type { Answer, Request } from './messages.ts'

/** A database of classic-level, as far as images concern it. */
export interface ImageStore {
  readonly location: string
  readonly Store: LevelDbClass
  readonly store: Store
  /** Whether its tables hold exactly what its entries are. */
  readonly isPlain: boolean
  readonly isOpen: boolean
  /** Whether it could be closed and opened now, without its program noticing. */
  readonly canReopen: boolean
  /** Makes all reads and writes wait until `released` resolves. False, without effect, while some are under way. */
  hold (released: Promise<void>): boolean
  /** Reads while it is held. */
  read (range: ByteRange): AsyncIterable<Array<[key: Uint8Array, value: Uint8Array]>>
  /** While it is held: closes it, runs `change`, and opens it, unless that has failed for a shortage. */
  reopen (change: () => Promise<void>): Promise<void>
}

/** What both sides of a transfer work with. */
export interface ImageContext {
  readonly host: ImageHost
  readonly database: ImageStore
  readonly settings: Settings
  readonly core: () => Core
  /** Resolves when the files of earlier transfers are gone. No new ones may be made before. */
  readonly cleanedUp: () => Promise<void>
  /** Checked after each step of the core, and each message. Its waits reject when the node ends. */
  readonly changed: Conditions
  readonly signal: AbortSignal
  send (to: MemberId, message: Request | Answer): void
  /** The node ends only after this work has. */
  track (work: Promise<void>): void
  /** Logs a failure that does no harm, unless the node is ending. */
  warn (what: string, cause: unknown): void
}
