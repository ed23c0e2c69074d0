import type { AnyLevel } from '../../base/any-level.ts'
import type { Environment } from '../../base/env.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import type { Handle, Outage } from '../handle/handle.ts'
import { isOfNode } from './errors.ts'
import type { ClientKernel } from './kernel.ts'
import type { ClientSchema } from './schema.ts'

/** What lets locks, stores and `live()` take a client in place of a replicator. */
export class ClientHandle implements Handle {
  readonly isClient = true
  readonly isEventual = false
  readonly isObserver = false
  readonly readsLocally = false
  readonly db: AnyLevel
  readonly env: Environment
  readonly writeTimeoutMs: number
  readonly hidden: Handle['hidden']
  readonly schema: ClientSchema
  readonly #kernel: ClientKernel
  readonly #connect: () => Promise<void>
  #isProbing = false

  constructor (kernel: ClientKernel, connect: () => Promise<void>, schema: ClientSchema) {
    this.schema = schema
    this.db = kernel.db
    this.env = kernel.env
    this.writeTimeoutMs = kernel.settings.timeoutMs
    this.hidden = kernel.hidden
    this.#kernel = kernel
    this.#connect = connect
  }

  get isClosed (): boolean { return this.db.status === 'closing' || this.db.status === 'closed' }
  get position (): number { return this.#kernel.applied }

  follow (range: KeyRange, signal: AbortSignal): ReturnType<Handle['follow']> {
    return this.#kernel.follow(range, signal)
  }

  /** A client dials only while a call waits. The caller is about to refuse one, so a probe waits in its place. */
  outage (minMs: number): Outage | null {
    const { outage } = this.#kernel
    if (outage === null || outage.ms < minMs) return null
    if (!this.#isProbing) {
      this.#isProbing = true
      // The next outage tells why the probe has failed.
      void Promise.allSettled([this.#connect()]).then(() => { this.#isProbing = false })
    }
    return { ...outage, canRead: false, canTransact: false }
  }

  /** A node that closes is away, too. */
  isAway (error: unknown): boolean { return !this.isClosed && isOfNode(error) }

  /** The node checks the client's rights. */
  assertLockable (): void {}

  /** The place of a dead client expires, whatever the options of the members are. */
  assertLocksPass (): void {}
}
