import type { ConnectionOptions, SecureContextOptions } from 'node:tls'

/** The options of `tls.createSecureContext()` that are passed on. */
export const contextOptionNames = [
  'ca', 'cert', 'key', 'pfx', 'passphrase', 'crl', 'ciphers', 'ecdhCurve', 'sigalgs', 'dhparam', 'minVersion',
  'maxVersion', 'honorCipherOrder', 'secureOptions', 'secureProtocol', 'allowPartialTrustChain'
] as const

/** The steps from plain text to TLS, in their order. */
export const tlsModes = ['allow', 'prefer', 'require'] as const
export type TlsMode = 'allow' | 'prefer' | 'require'

/**
 * The options of `node:tls`, for both sides of a connection. See `docs/tls.md`.
 *
 * @example { certFile: '/etc/db/tls.crt', keyFile: '/etc/db/tls.key', caFile: '/etc/db/ca.crt' }
 */
export interface TlsOptions
  extends Pick<SecureContextOptions, Extract<typeof contextOptionNames[number], keyof SecureContextOptions>> {
  /** Paths of PEM files, in place of `cert`, `key` and `ca`. When a file changes, new connections use it. */
  certFile?: string | undefined
  keyFile?: string | undefined
  caFile?: string | undefined
  /**
   * Requires each connecting member or client to present a certificate issued by `ca`. The nodes' certificates must
   * then allow both `serverAuth` and `clientAuth`.
   * @defaultValue false
   */
  requestCert?: boolean | undefined
  /** The host name to expect in every node's certificate. Default: the host that is dialled. */
  servername?: string | undefined
  /** A function that replaces the host name check, as in `tls.connect()`. */
  checkServerIdentity?: ConnectionOptions['checkServerIdentity']
  /**
   * `false` disables certificate verification on both sides, so an attacker on the network path can read the data. This
   * setting causes a warning.
   * @defaultValue true
   */
  rejectUnauthorized?: boolean | undefined
  /**
   * Lets you move a running cluster to TLS in steps. With `'allow'` or `'prefer'`, the node accepts both plain text and
   * TLS. Its outgoing connections use plain text with `'allow'`, and TLS with `'prefer'`. With `'require'`, it uses
   * only TLS. A client always uses TLS.
   * @defaultValue 'require'
   */
  mode?: TlsMode | undefined
  /**
   * Warnings begin this many milliseconds before the certificate expires. Lower the value for short-lived certificates.
   * @defaultValue 14 days
   */
  expiryWarningMs?: number | undefined
}

/**
 * `true` trusts the authorities that Node.js trusts. A function is called repeatedly, to pick up renewed certificates.
 */
export type TlsOption = boolean | TlsOptions | (() => TlsOptions | Promise<TlsOptions>) | null

/** The state of the option `tls`. */
export interface TlsStats {
  mode: TlsMode
  /** When the certificate, or one of its issuers, expires, in milliseconds since 1970; null without a certificate. */
  expiresAt: number | null
  /** Whether `expiresAt` is within `expiryWarningMs`, or has passed. */
  expiresSoon: boolean
  /** Why the files, or the result of the function, are not in use; null if they are. */
  renewalError: string | null
  /** How many accepted connections of nodes and clients are in plain text. */
  plainConnections: number
  /** When a plain-text connection was last open; null if never. */
  plainLastUsed: number | null
}
