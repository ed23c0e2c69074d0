/** The option `tls` as the settings hold it. `lib/net/tls/watcher.ts` implements it. */
import type { SecureContext, SecureContextOptions } from 'node:tls'
import type { Timer } from '../base/env.ts'
import type { Address } from '../wire/identity.ts'
import type { TlsMode, TlsOption, TlsOptions, TlsStats } from './tls-options.ts'

export interface OwnCertificate {
  readonly validFrom: number
  /** The earliest expiry of the certificate and its issuers. */
  readonly expiresAt: number
  /** The subject of the issuer that expires first; null if the certificate itself does. */
  readonly expiringAuthority: string | null
}

export interface TlsConfig {
  readonly mode: TlsMode
  readonly requestCert: boolean
  readonly rejectUnauthorized: boolean
  readonly servername: string | undefined
  readonly checkServerIdentity: TlsOptions['checkServerIdentity']
  readonly expiryWarningMs: number
  readonly contextOptions: SecureContextOptions
  readonly context: SecureContext
  readonly certificate: OwnCertificate | null
}

/** The hosts that the user has named. */
export interface NamedHosts {
  readonly peers: readonly Address[]
  readonly discovery: ReadonlyArray<{ readonly dns: string, readonly port: number } | { readonly srv: string }>
  readonly address?: Address | null
}

/** The `event` of a warning in the log of `quorum-level serve`. */
export type TlsEvent = `tls-${'expiring' | 'expired' | 'not-renewed' | 'not-set-up' | 'self-test' | 'unverified'}`
export type TlsWarn = (warning: string, event: TlsEvent) => void

export interface TlsSource {
  /** This source as the option `tls` of a replicator, which then shares it. */
  readonly asOption: TlsOption
  readonly stats: TlsStats
  /** Whether peers are asked for certificates. Also true until an asynchronous function has returned the options. */
  readonly mayVerifyPeers: boolean
  /** Sets the receiver of warnings. Only the first call counts. */
  warnTo (warn: TlsWarn): void
  /** The configuration for a new connection. Rejects only if there has never been one. */
  current (): Promise<TlsConfig>
  /** To be called before listening. Rejects if there is no certificate, and warns if peers would refuse it. */
  serve (hosts?: NamedHosts): Promise<void>
  /** Looks for renewals and gives warnings while there are no new connections, until it is cancelled. */
  watch (): Timer
  /** Counts an accepted connection in plain text. Returns the function to call when it closes. */
  countPlain (): () => void
}
