import { codes, ReplicatorError } from '../base/errors.ts'
import { isShortage } from '../base/shortage.ts'
import type { Core } from '../core/core.ts'
import { copyKey, repairKey } from '../store/layout.ts'
import { witnessError } from './member-changes.ts'
import { REPAIRING } from './describe.ts'
import type { Node } from './node.ts'

/**
 * Whether the data in the store are a state of the database, and so may be served. A replicator has one `Trust` for all
 * its nodes. Only a node that has recovered from the store can open it; until then, the verdict of the node before
 * holds. See `spec/trust.md`.
 */
export class Trust {
  readonly #hasRecord: (key: Uint8Array) => boolean
  readonly #markedError: () => ReplicatorError | null | undefined
  #node: Node | null = null
  /** The verdict while no node has recovered from the present store. */
  #inherited: ReplicatorError | null = needsCopyError()
  /** The core of a node that is being replaced: what it knows says nothing about the store from now on. */
  #revokedCore: Core | null = null
  /** Data were set aside, so a store that knows no cluster is empty, and no state of the database. */
  #wasEmptied = false

  /** `hasRecord` reads the store synchronously, and `markedError` its mark of damage. */
  constructor (hasRecord: (key: Uint8Array) => boolean, markedError: () => ReplicatorError | null | undefined) {
    this.#markedError = markedError
    this.#hasRecord = hasRecord
  }

  /** Why the data may not be served; null if they may. Local reads call this, so an open state allocates nothing. */
  get refusal (): ReplicatorError | null {
    const node = this.#node
    if (node === null) return this.#inherited
    const { info, failure } = node
    const { core } = info
    if (info.isWitness) return witnessError()
    if (node.isRestarting && isShortage(failure)) return failure
    // A node that waits for room keeps that code, and its data as they are, until `suspend()`.
    if ((node.isRestarting && failure?.code !== codes.storeFailed) || info.lacksCopy) return needsCopyError()
    if (core === null || core === this.#revokedCore) {
      // The mark comes first, since LevelDB may abort the process on a damaged block.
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
   * A new node takes over. Before the first has started, only the store's records can tell: the program can read in
   * that time if the database has opened past the replicator, or the replicator is closed.
   */
  handOver (node: Node): void {
    this.#inherited = this.#node === null ? null : this.refusal
    this.#node = node
    this.#revokedCore = null
  }

  /** The store is damaged, or about to be emptied. Closes the state until another node has recovered from the store. */
  revoke (): void {
    this.suspend()
    this.#wasEmptied = true
  }

  /** The node is about to be replaced. A reopened store may lack the last applies until another has recovered. */
  suspend (): void {
    this.#inherited = needsCopyError()
    this.#revokedCore = this.#node?.core ?? null
  }

  /** For a read in several steps. Returns a function that tells whether a scrub has outvoted this node since. */
  watchRepairs (): () => boolean {
    const { scrubber } = this.#node as Node
    const before = scrubber.stats.repairedKeys
    return () => {
      const { repairing, repairedKeys } = scrubber.stats
      return repairing || repairedKeys !== before
    }
  }

  /** An earlier process has left a copy or a repair unfinished. */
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
