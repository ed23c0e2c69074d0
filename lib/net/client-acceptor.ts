import type { ErrorCode } from '../base/errors.ts'
import type { RpcLink } from './rpc-link.ts'
import type { Secret } from './secret.ts'

/** Takes over client connections after authentication. See `spec/client.md`, "Handshake". */
export interface ClientAcceptor {
  readonly secrets: readonly Secret[]
  /**
   * Answers the `start` of a client that has proved the secret with this index. Takes over the link and returns null,
   * or returns the code of its refusal.
   */
  accept (link: RpcLink, secret: number, payload: Uint8Array, reply: (payload: Uint8Array) => void): ErrorCode | null
  onWrongSecret (stream: object): void
}
