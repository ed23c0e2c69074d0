import type { ErrorCode } from '../base/errors.ts'
import type { ClientAcceptor } from './client-acceptor.ts'
import type { SessionContext } from './live-session.ts'
import type { Address, Identity } from './network.ts'
import type { Secret } from './secret.ts'
import type { SessionTable } from './session-table.ts'

/** What the parts of one running network share. */
export interface NetContext extends SessionContext {
  readonly sessions: SessionTable
  /** Random bytes in hex that only this running network tells. */
  readonly instance: string
  /** This node dials with the first, and accepts a peer that proves any of them. Empty: no authentication. */
  readonly secrets: readonly Secret[]
  /** Absent or null while this node serves no clients. */
  clients?(): ClientAcceptor | null
  /** The handler's onError, as long as the network is not closed. */
  report (error: Error, address: Address | null): void
  /** The handler's onRefused, as long as the network is not closed. */
  refused (peer: Identity, code: ErrorCode, address: Address | null): void
}
