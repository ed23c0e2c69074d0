import type { Logger, PeerName } from '../../config/options.ts'
import type { TlsSource } from '../../config/tls-source.ts'
import type { Resolver } from '../../net/resolver.ts'
import type { Transport } from '../../net/transport.ts'
import type { Address } from '../../wire/identity.ts'
import type { ClientEnvironment } from './environment.ts'

/** The checked options of `connect()`. */
export interface ClientSettings {
  readonly peers: readonly Address[]
  readonly discovery: readonly PeerName[]
  readonly secret: Uint8Array
  /** Null: TCP. */
  readonly transport: Transport | null
  readonly tls: TlsSource | null
  readonly timeoutMs: number
  readonly failureTimeoutMs: number
  readonly readOnly: boolean
  readonly logger: Logger | null
  readonly leaseMs: number
}

/** The dependencies that a simulator replaces, besides `transport`. */
export interface ClientInternals {
  readonly env: ClientEnvironment
  readonly resolver: Resolver
  /** Makes even small calls go in pieces, of at most this size. */
  readonly pieceBytes?: number | undefined
}
