import type { MemberId } from '../model/entry.ts'

/** The source and cause of a snapshot transfer. */
export interface Transfer {
  readonly source: MemberId
  readonly cause: 'joins' | 'behind' | 'differs'
}

/** The comparison of a received snapshot with one member's data. */
export interface Verification {
  /** The member to compare with. Its data at `position` stay valid even if its role changes. */
  readonly peer: MemberId
  readonly position: number
  /** Whether our digest has been started. */
  begun: boolean
  readonly at: number
  /** Our digest; empty if the store cannot compute one. */
  ours: string | null
  theirs: string | null
}

/**
 * The part of one snapshot transfer that is lost in a restart; `SnapshotInstaller` stores the rest. A transfer receives
 * chunks or an image, and is then verified by one member after another, until `CopyCheck` accepts it.
 */
export class SnapshotTransfer {
  /** Null if the transfer did not begin in this run. */
  readonly reason: Transfer | null
  /** The snapshot bytes received so far. */
  copied = 0
  /** 0 if the snapshot's size is unknown. */
  bytesLeft: number
  isImage = false
  /** The last source that failed to provide an image. */
  imageless: MemberId | null = null
  /** Null unless a member is comparing its data with ours. */
  verifying: Verification | null = null

  /** `bytesLeft` is an estimate, until the first chunk arrives. */
  constructor (reason: Transfer | null, bytesLeft: number) {
    this.reason = reason
    this.bytesLeft = bytesLeft
  }
}
