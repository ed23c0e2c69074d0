import type { AnyLevel } from '../base/any-level.ts'
import { catalogKeys } from './catalog.ts'
import { Cursors } from './iterator.ts'
import type { VisibleLog } from './snapshots.ts'
import { Snapshots } from './snapshots.ts'

/** A read that takes longer has waited for the disk. */
const CACHED_MS = 0.25
/** After such a read, gets use the thread pool for this many times as long, so a cold disk hardly blocks the node. */
const SLOW_FACTOR = 20

interface NodeState {
  readonly hasLease: boolean
  readonly visibleLog: VisibleLog
}

/**
 * Reads that bypass the node's wait for a lease, and so check the lease themselves. With one, they are current: the
 * program is the only writer, and its earlier writes of these keys have settled.
 */
export class LocalReads {
  readonly snapshots: Snapshots
  readonly cursors: Cursors
  readonly #db: AnyLevel
  readonly #node: NodeState
  #slowUntil = 0

  constructor (db: AnyLevel, node: NodeState) {
    this.snapshots = new Snapshots(db, node)
    this.cursors = new Cursors(db)
    this.#db = db
    this.#node = node
  }

  /**
   * The program has already waited for the socket, so a cached value is not also handed to another thread. This takes
   * no snapshot, on which `getSync()` can fail where `get()` waits: see "Split keys" in spec/leveldb.md.
   */
  async get (key: Buffer): Promise<Buffer | undefined> {
    const began = performance.now()
    if (began < this.#slowUntil || !this.#node.hasLease) return await this.#db.get(key)
    const value = this.#db.getSync(key)
    const elapsed = performance.now() - began
    if (elapsed > CACHED_MS) this.#slowUntil = began + SLOW_FACTOR * elapsed
    return value
  }

  /** Waits as a consistent read does, so that a machine which was cut off serves nothing from a snapshot. */
  async untilCurrent (): Promise<void> {
    if (!this.#node.hasLease) await this.#db.has(catalogKeys.id)
  }
}
