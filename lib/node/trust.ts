import { codes, ReplicatorError } from '../base/errors.ts'
import { isShortage } from '../base/shortage.ts'
import type { Core } from '../core/core.ts'
import { copyKey, repairKey } from '../store/layout.ts'
import { witnessError } from './member-changes.ts'
import { REPAIRING } from './describe.ts'
import type { Node } from './node.ts'

/**
 * Decides whether the stored data are a valid state of the database, and may be served. One `Trust` spans a
 * replicator's successive nodes: the previous verdict holds until a new node has recovered. See `spec/trust.md`.
 */
export class Trust {
  readonly #hasRecord: (key: Uint8Array) => boolean
  readonly #markedError: () => ReplicatorError | null | undefined
  #node: Node | null = null
  /** The verdict while no node has recovered from the present store. */
  #inherited: ReplicatorError | null = needsCopyError()
  /** The core of a node that is being replaced. Its state no longer describes the store. */
  #revokedCore: Core | null = null
  /** Whether data were set aside. A store without a view is then empty, and must not be served. */
  #wasEmptied = false

  /** `hasRecord` reads the store synchronously. `markedError` returns the error in its damage marker, if any. */
  constructor (hasRecord: (key: Uint8Array) => boolean, markedError: () => ReplicatorError | null | undefined) {
    this.#markedError = markedError
    this.#hasRecord = hasRecord
  }

  /** Why the data may not be served, or null. Every local read calls this, so the null case allocates nothing. */
  get refusal (): ReplicatorError | null {
    const node = this.#node
    if (node === null) return this.#inherited
    const { info, failure } = node
    const { core } = info
    if (info.isWitness) return witnessError()
    if (node.isRestarting && isShortage(failure)) return failure
    // A node that waits for disk space (`storeFailed`) still has valid data, until `suspend()`.
    if ((node.isRestarting && failure?.code !== codes.storeFailed) || info.lacksCopy) return needsCopyError()
    if (core === null || core === this.#revokedCore) {
      // Check the damage marker before reading the store: LevelDB may abort the process on a damaged block.
      return failure ?? this.#inherited ?? this.#markedError() ?? this.#storedRefusal
    }
    if (failure?.code === codes.corruption) return failure
    if (this.#wasEmptied && core.knownView === null) return needsCopyError()
    if (core.isDamaged) return repairingError()
    return info.complete ? null : copyingError()
  }

  assert (): void {
    const { refusal } = this
    if (refusal !== null) throw refusal
  }

  /**
   * Switches to a new node. Until the first node has recovered, the store's records decide. Reads can occur that early
   * if the database was already open, or the replicator is closed.
   */
  handOver (node: Node): void {
    this.#inherited = this.#node === null ? null : this.refusal
    this.#node = node
    this.#revokedCore = null
  }

  /** Distrusts a store that is damaged or about to be emptied, until another node has recovered. */
  revoke (): void {
    this.suspend()
    this.#wasEmptied = true
  }

  /** Distrusts the data until another node has recovered, since a reopened store may lack the last applies. */
  suspend (): void {
    this.#inherited = needsCopyError()
    this.#revokedCore = this.#node?.core ?? null
  }

  /** Returns a predicate for long reads: whether a scrub has outvoted this node since this call. */
  watchRepairs (): () => boolean {
    const { scrubber } = this.#node as Node
    const before = scrubber.stats.repairedKeys
    return () => {
      const { repairing, repairedKeys } = scrubber.stats
      return repairing || repairedKeys !== before
    }
  }

  /** The error for a snapshot transfer or repair that an earlier process left unfinished, if any. */
  get #storedRefusal (): ReplicatorError | null {
    if (this.#hasRecord(repairKey)) return repairingError()
    return this.#hasRecord(copyKey) ? copyingError() : null
  }
}

function repairingError (): ReplicatorError {
  return new ReplicatorError(codes.incomplete, `This node cannot be read: ${REPAIRING}`)
}

function needsCopyError (): ReplicatorError {
  return new ReplicatorError(codes.incomplete, 'This node has to get a new copy of the data: wait for ready()')
}

function copyingError (): ReplicatorError {
  return new ReplicatorError(
    codes.incomplete,
    'This node is getting a copy of the data, and cannot be read yet: wait until stats().sync is null, ' +
      'or read on another node'
  )
}
