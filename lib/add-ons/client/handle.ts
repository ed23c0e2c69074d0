import type { AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'
import { compareBytes } from '../../base/bytes.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { decoderOf } from '../../database/decoder.ts'
import { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Operation } from '../../wire/operations.ts'
import { encodeOperations } from '../../wire/operations.ts'
import type { Handle, KeyCount, KeyCountResult, Lookup, LookupResult, Outage } from '../handle/handle.ts'
import { countOnNode } from './count.ts'
import type { ClientEnvironment } from './environment.ts'
import { clientClosedError, isNodeFailure } from './errors.ts'
import { follow } from './feed.ts'
import type { Pipeline } from './pipeline.ts'
import type { RemoteReads } from './reads.ts'
import type { AttemptSnapshot } from './attempt-snapshot.ts'
import type { ClientSchema } from './schema.ts'
import type { Session } from './session.ts'
import { readState } from './state.ts'
import type { Trace } from './tracing.ts'

interface ClientHandleParts {
  readonly db: AnyLevel
  readonly env: ClientEnvironment
  readonly writeTimeoutMs: number
  readonly schema: ClientSchema
  readonly trace: Trace
  readonly warn: Handle['warn']
  connect (): Promise<void>
  current (): { readonly session: Session, readonly reads: RemoteReads, readonly pipeline: Pipeline } | null
  /** Waits for the database to open. Rejects if it is closed. */
  opened (): Promise<{ readonly session: Session, readonly pipeline: Pipeline }>
}

/** Lets locks, tables, queues, adapters and `live()` run on a client. */
export class ClientHandle implements Handle {
  readonly isClient = true
  readonly isEventual = false
  readonly isObserver = false
  readonly readsLocally = false
  readonly db: AnyLevel
  readonly env: ClientEnvironment
  readonly writeTimeoutMs: number
  readonly schema: ClientSchema
  readonly trace: Trace
  readonly warn: Handle['warn']
  /**
   * Reaches only the keys of `hiddenKey('locks', …)`, which must be ephemeral and empty. The node separates them by the
   * secret's sublevel.
   */
  readonly hidden: Handle['hidden']
  readonly #parts: ClientHandleParts
  #isProbing = false

  constructor (parts: ClientHandleParts) {
    this.db = parts.db
    this.env = parts.env
    this.writeTimeoutMs = parts.writeTimeoutMs
    this.schema = parts.schema
    this.trace = parts.trace
    this.warn = parts.warn
    this.#parts = parts
    this.hidden = {
      // The node enables hidden keys before a client's first transaction or write.
      exists: true,
      write: operations => this.#write(operations),
      writeIn (tx, operation) { Transaction.viewOf(tx).write([operation], 0, false) },
      lastIn: lastLock,
      leaseOf (key) {
        const owner = parts.current()?.session.leases.leaseOf(key)
        if (owner === undefined) throw clientClosedError()
        return owner
      }
    }
  }

  get readTimeoutMs (): number { return this.writeTimeoutMs }

  get processName (): string | undefined { return this.env.processName?.() }

  get isClosed (): boolean { return this.db.status === 'closing' || this.db.status === 'closed' }

  get isUploading (): boolean { return this.#parts.current()?.session.connector.open?.isUploading === true }

  get pipeline (): Pipeline | undefined { return this.#parts.current()?.pipeline }

  /** The node's visible position as of its last answer, so it covers the reads on that connection. */
  get position (): number { return this.#parts.current()?.session.connector.connection?.progress.applied ?? 0 }

  /** If it reports an outage, it also dials: a client dials only while a call waits, and callers may now fail fast. */
  outage (minMs: number): Outage | null {
    const connector = this.#parts.current()?.session.connector
    if (connector?.outageMs == null) return null
    const { outageMs: ms, waitingFor } = connector
    if (ms < minMs) return null
    if (!this.#isProbing) {
      this.#isProbing = true
      // The next `outage()` reports why connecting failed.
      void Promise.allSettled([this.#parts.connect()]).then(() => { this.#isProbing = false })
    }
    return { ms, waitingFor, canRead: false, canTransact: false }
  }

  info (message: string): void {
    this.#parts.current()?.session.connector.settings.logger?.info(`quorum-level: ${message}`)
  }

  /** A closing node counts as an outage, but a closed client does not. */
  isAway (error: unknown): boolean { return !this.isClosed && isNodeFailure(error) }

  /** The node checks the client's rights. */
  assertLockable (): void {}

  /** A dead client's lock ticket always expires, whatever the members' options. */
  assertLocksPass (): void {}

  async consistentSnapshot (): Promise<AbstractSnapshot | undefined> {
    const admission = this.#parts.current()?.session.connector.connection?.admission
    return admission?.hasSnapshots === false ? undefined : this.db.snapshot()
  }

  /** Like `Kernel.follow()`, for lock tickets. After a move to another node, it restarts with a snapshot. */
  follow (range: KeyRange, signal: AbortSignal): ReturnType<Handle['follow']> {
    const decoder = decoderOf<Uint8Array, Uint8Array>(this.db, this.db, { keyEncoding: 'view', valueEncoding: 'view' })
    return follow({ begin: async () => ({ ...await this.#parts.opened(), decoder, range }), live: true, signal })
  }

  followKeys (range: { gte: string, lt: string }, signal: AbortSignal): ReturnType<Required<Handle>['followKeys']> {
    const decoder =
      decoderOf<string, unknown>(this.db, this.db, { ...range, keyEncoding: 'utf8', valueEncoding: 'view' })
    const begin = async () => ({ ...await this.#parts.opened(), decoder, range: decoder.range })
    return follow({ begin, live: true, isKeysOnly: true, signal })
  }

  async lookup (query: Lookup): Promise<LookupResult | undefined> {
    return await this.#parts.current()?.reads.lookup(query)
  }

  async count (query: KeyCount): Promise<KeyCountResult | undefined> {
    const session = this.#parts.current()?.session
    return session && await countOnNode(session, query)
  }

  async syncNode (): Promise<void> {
    const { session } = await this.#parts.opened()
    await session.track(this.trace('sync', () =>
      readState(session, null, (connection, _, deadline) => connection.call('sync', null, deadline))))
  }

  async assertReachesAllKeys (caller: string): Promise<void> {
    const { session, session: { connector } } = await this.#parts.opened()
    const deadline = connector.deadline()
    if (await session.track(connector.retry(connection => connection.call('isConfined', null, deadline), deadline))) {
      const message =
        `${caller} needs a client whose secret is not limited to a sublevel: use one that reaches all keys`
      throw new ReplicatorError(codes.unauthorized, message, { outcome: 'aborted' })
    }
  }

  /** A lock ticket that cannot be deleted is left to expire. On a closed client, `close()` has tried to delete it. */
  async #write (operations: readonly Operation[]): Promise<void> {
    const { session, pipeline } = await this.#parts.opened()
    try {
      await pipeline.write(encodeOperations(operations), '')
    } catch (error) {
      for (const { type, key } of operations) if (type === 'del') session.leases.abandon(key)
      throw error
    }
  }
}

async function lastLock (tx: Transaction, [gte, end]: KeyRange): Promise<Uint8Array | undefined> {
  const view = Transaction.viewOf(tx)
  view.assertOpen()
  const written = view.writes.between(gte, end).filter(({ type }) => type === 'put').at(-1)?.key
  for (let lt = end; ;) {
    const stored = await (view.snapshot as AttemptSnapshot).read((connection, state, deadline) =>
      connection.call('lastLock', { state, range: { gte, lt } }, deadline))
    if (stored === undefined || (written !== undefined && compareBytes(written, stored) >= 0)) return written
    if (view.writes.get(stored) === undefined) return stored
    lt = stored
  }
}
