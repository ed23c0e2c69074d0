import type { AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { digestOf } from '../../core/model/idempotency.ts'
import { lineAt } from '../../core/model/lineage.ts'
import type { Deadline, ReadSet } from '../../core/model/read-set.ts'
import { NO_LINE, PLAIN_LINK, PROBE_POSITION, readHash } from '../../core/model/read-set.ts'
import { STORE_ONLY } from '../../database/unapplied.ts'
import type { ClientAcceptor } from '../../net/client-acceptor.ts'
import type { ByteRange } from '../../store/keys.ts'
import type { Changes } from '../feeds/changes.ts'
import type { KernelParts } from './kernel-parts.ts'
import { kernelParts } from './kernel-parts.ts'

const LOG_BYTES = 1 << 20

/** A log position, with the id of the log's history up to there (see `replicator.lineage()`). */
export interface Mark {
  readonly line: string
  readonly position: number
}

/** Sets the one listener that is called for each value that the node of `db` stores. A released one stores none. */
export function watchPuts (db: object, listener: (key: Uint8Array, bytes: number) => void): void {
  const parts = kernelParts.get(db)
  if (parts !== undefined) parts.runner.interception.store.onPut = listener
}

/** The part of the kernel that only `serve()` needs. It stands apart, so that other add-ons do not load it. */
export class Serving {
  readonly #runner: KernelParts['runner']
  readonly feeds: () => Changes

  /** `db` must be wrapped by a replicator. */
  constructor (db: object) {
    const parts = kernelParts.get(db)
    if (parts === undefined) throw new ReplicatorError(codes.closed, 'The database was released')
    this.#runner = parts.runner
    this.feeds = () => parts.feeds()
  }

  /** Accepts the clients that connect to the members' port. */
  get acceptor (): ClientAcceptor | null { return this.#runner.clients }
  set acceptor (acceptor: ClientAcceptor | null) {
    this.#runner.clients = acceptor
    this.#runner.lifecycle.run.changed.check()
  }

  /** The log's monotonic clock, by which keys expire. Never behind the timestamp of the applied data. */
  get age (): number {
    const { core } = this.#runner.node
    return core === null ? 0 : Math.floor(Math.max(core.clock.age, core.lineageApplied.stamp.age))
  }

  /** The applied position, including deferred applies, as in `stats()`. */
  get applied (): number { return this.#runner.node.core?.visible ?? 0 }

  /** The coordinator's id; empty if unknown. */
  get coordinator (): string { return this.#runner.node.core?.knownView?.coordinator ?? '' }

  /** The state that an iterator over `range` would read now. Outside of that range, it may lack writes. */
  async snapshotOf (db: AnyLevel, range: ByteRange): Promise<AbstractSnapshot> {
    const { gate } = this.#runner
    const wait = gate.passes ? null : gate.waitForRange(range)
    if (wait !== null) await wait
    return db.snapshot({ [STORE_ONLY]: true })
  }

  /** Like `mark()`, but waits if the log has no history id (`line`) yet, as just after a new cluster becomes ready. */
  async namedMark (): Promise<Mark> {
    if (this.mark().line === NO_LINE) await this.#runner.node.requests.waitForAll()
    return this.mark()
  }

  /** Makes a round trip through the log: resolves when this node has a group that was ordered after the call. */
  async probe (deadline: number): Promise<void> {
    const reads = { line: this.mark().line, position: PROBE_POSITION, keys: [], ranges: [], favourMs: 0 }
    await this.#runner.node.requests.probe(reads, deadline).catch((error: ReplicatorError) => {
      // A conflict also produces a log entry, which suffices.
      if (error.code !== codes.conflict) throw error
    })
  }

  /** Submits a write that rejects with LEVEL_CONFLICT if anything in `reads` has changed since it was read. */
  async transact (body: Uint8Array, reads: ReadSet, deadline: number): Promise<void> {
    await this.#runner.node.requests.transact(body, '', false, reads, deadline)
  }

  /** Returns the body of the write with this idempotency key, or null if the log no longer has it. */
  async loggedUnder (idempotencyKey: string): Promise<Uint8Array | null> {
    const { node } = this.#runner
    await node.requests.sync()
    const position = node.core?.positionOf(idempotencyKey) ?? 0
    const isUpTo = ({ first }: { first: number }): boolean => first <= position
    // Reads must begin at a group's start, so search backwards in doubling steps.
    for (let back = 0; position > (node.core?.base.position ?? Infinity); back = 2 * back + 1) {
      const from = Math.max(position - back, (node.core?.base.position ?? 0) + 1)
      let group = (await node.readLog(from, LOG_BYTES)).filter(isUpTo).at(-1)
      if (group === undefined && from > position - back) break
      while (group !== undefined && group.first + group.entries.length <= position) {
        const groups = await node.readLog(group.first + group.entries.length, LOG_BYTES)
        group = groups.filter(isUpTo).at(-1)
      }
      const entry = group?.entries[position - group.first]
      if (entry !== undefined) return entry.kind === 'write' ? entry.body : null
    }
    return null
  }

  /** Returns the last position visible on this node. */
  mark (): Mark {
    const { core } = this.#runner.node
    return { line: (core && lineAt(core.lineage, core.visible)) ?? NO_LINE, position: core?.visible ?? 0 }
  }

  /**
   * Submits a write that rejects with LEVEL_CONFLICT if `key` was written after `mark`. It needs no snapshot. Like a
   * plain write, and unlike a transaction, it waits for no claim, and rejects if its `idempotencyKey` was used for
   * other operations.
   */
  async writeUnlessChanged (
    body: Uint8Array, idempotencyKey: string, deadlines: readonly Deadline[], key: Uint8Array, mark: Mark,
    deadline: number
  ): Promise<void> {
    const { node } = this.#runner
    const extras = { link: { number: PLAIN_LINK, follows: false }, ...deadlines.length > 0 && { deadlines } }
    const reads = { ...mark, keys: [readHash(key)], ranges: [], favourMs: 0, ...extras }
    const isRepeat = await node.requests.transact(body, idempotencyKey, false, reads, deadline)
    if (!isRepeat) return
    // The coordinator does not compare the operations of a write that has a read set.
    await node.requests.sync()
    const first = node.core?.digestOf(idempotencyKey)
    if (first === undefined || first === digestOf(body)) return
    const message = 'The write was not applied: its idempotencyKey was used for another write. Use a new key'
    throw new ReplicatorError(codes.keyReused, message, { outcome: 'aborted' })
  }
}
