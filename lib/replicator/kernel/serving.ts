import { codes, ReplicatorError } from '../../base/errors.ts'
import { lineAt } from '../../core/model/lineage.ts'
import type { Deadline } from '../../core/model/read-set.ts'
import { NO_LINE, readHash } from '../../core/model/read-set.ts'
import type { ClientAcceptor } from '../../net/client-acceptor.ts'
import type { KernelParts } from './kernel-parts.ts'
import { kernelParts } from './kernel-parts.ts'

/** A position of the log, with the name that the log has there. */
export interface Mark {
  readonly line: string
  readonly position: number
}

/** The part of the kernel that only `serve()` needs. It stands apart, so that other add-ons do not load it. */
export class Serving {
  readonly #runner: KernelParts['runner']

  /** `db` must be wrapped by a replicator. */
  constructor (db: object) {
    const parts = kernelParts.get(db)
    if (parts === undefined) throw new ReplicatorError(codes.closed, 'The database was released')
    this.#runner = parts.runner
  }

  /** Gets the clients that connect to the members' port. */
  get acceptor (): ClientAcceptor | null { return this.#runner.clients }
  set acceptor (acceptor: ClientAcceptor | null) { this.#runner.clients = acceptor }

  /** The age of the log, by which keys expire. Never less than that of the applied data. */
  get age (): number {
    const { core } = this.#runner.node
    return core === null ? 0 : Math.floor(Math.max(core.clock.age, core.lineageApplied.stamp.age))
  }

  get applied (): number { return this.#runner.node.core?.applied ?? 0 }

  /** The end of what is visible on this node. */
  mark (): Mark {
    const { core } = this.#runner.node
    return { line: (core && lineAt(core.lineage, core.visible)) ?? NO_LINE, position: core?.visible ?? 0 }
  }

  /** Submits a write that rejects with LEVEL_CONFLICT if `key` was written after `mark`. It needs no snapshot. */
  async writeUnlessChanged (
    body: Uint8Array, deadlines: readonly Deadline[], key: Uint8Array, mark: Mark, deadline: number
  ): Promise<void> {
    const reads = { ...mark, keys: [readHash(key)], ranges: [], favourMs: 0, ...deadlines.length > 0 && { deadlines } }
    await this.#runner.node.requests.transact(body, '', false, reads, deadline)
  }

  /** Submits a plain write under an idempotency key. */
  async writeKeyed (body: Uint8Array, key: string, deadline: number): Promise<void> {
    await this.#runner.node.requests.submit({ body, kind: 'write', key }, deadline)
  }
}
