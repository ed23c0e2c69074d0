import type { AnyLevel } from '../../base/any-level.ts'
import type { Environment } from '../../base/env.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { decoderOf } from '../../database/decoder.ts'
import type { Changed, Piece } from '../../replicator/feeds/changes.ts'
import { Transaction } from '../../replicator/transactions/transaction.ts'
import { compareBytes } from '../../wire/bytes.ts'
import type { Operation } from '../../wire/operations.ts'
import { encodeOperations } from '../../wire/operations.ts'
import type { Handle } from '../handle/handle.ts'
import { clientClosedError } from './errors.ts'
import { follow } from './feed.ts'
import type { Pipeline } from './pipeline.ts'
import type { Session } from './session.ts'
import type { ClientSettings } from './settings.ts'
import type { RunState } from './state.ts'

export interface ClientKernelParts {
  readonly db: AnyLevel
  readonly env: Environment
  readonly settings: ClientSettings
  /** Those of the current opening of the database; null while it is not open. */
  current (): { readonly session: Session } | null
  /** The same, once the database has opened. Rejects if it is closed. */
  opened (): Promise<{ readonly session: Session, readonly pipeline: Pipeline }>
}

/** What an add-on may do with a client beyond its public API, as `Kernel` is for a replicator. */
export class ClientKernel {
  readonly db: AnyLevel
  readonly env: Environment
  readonly settings: ClientSettings
  /** Only the keys of `hiddenKey('locks', …)`, which must be ephemeral and empty. The node keeps each root apart. */
  readonly hidden: Handle['hidden']
  readonly #parts: ClientKernelParts

  constructor (parts: ClientKernelParts) {
    this.db = parts.db
    this.env = parts.env
    this.settings = parts.settings
    this.#parts = parts
    this.hidden = {
      // The node makes the cluster rise before the first transaction or write of a client.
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

  /** The applied position of the node as of its last answer, so not before any state that this client has read. */
  get applied (): number { return this.#parts.current()?.session.connector.connection?.progress.applied ?? 0 }

  /** For how long no node has admitted this client, and why; null if one has, or if none was asked. */
  get outage (): { readonly ms: number, readonly waitingFor: string } | null {
    const connector = this.#parts.current()?.session.connector
    return connector?.awayMs == null ? null : { ms: connector.awayMs, waitingFor: connector.waitingFor }
  }

  /** Like `Kernel.follow()`, for the places of locks. On another node, it begins again with the state. */
  follow (
    range: KeyRange, signal?: AbortSignal
  ): AsyncIterable<Changed<Uint8Array, Uint8Array> | Piece<Uint8Array, Uint8Array>> {
    const decoder = decoderOf<Uint8Array, Uint8Array>(this.db, this.db, { keyEncoding: 'view', valueEncoding: 'view' })
    return follow({ begin: async () => ({ ...await this.#parts.opened(), decoder, range }), live: true, signal })
  }

  /** A place that cannot be deleted is left to expire. On a closed client, `close()` has deleted it. */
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
    const stored = await (view.snapshot as RunState).read((connection, state, deadline) =>
      connection.call('lastLock', { state, range: { gte, lt } }, deadline))
    if (stored === undefined || (written !== undefined && compareBytes(written, stored) >= 0)) return written
    if (view.writes.get(stored) === undefined) return stored
    lt = stored
  }
}

export const clientKernels = new WeakMap<object, ClientKernel>()

/** The kernel of what `connect()` has returned; null for anything else. */
export function clientKernelOf (db: object): ClientKernel | null {
  return clientKernels.get(db) ?? null
}
