/** Checks one value of the option `tls`, as far as that is possible without a connection. */
import type { X509Certificate } from 'node:crypto'
import { Socket } from 'node:net'
import type { SecureContext, Server } from 'node:tls'
import { assertOptions, boolean, callback, checked, number, oneOf, optional } from '../../base/options.ts'
import type { TlsOptions } from '../../config/tls-options.ts'
import { contextOptionNames, tlsModes } from '../../config/tls-options.ts'
import type { OwnCertificate, TlsConfig } from '../../config/tls-source.ts'
import { explained, readCertificates, readIdentity } from './pem.ts'

const WARNING_MS = 14 * 86_400_000

/** Loaded on first use, so that a program without TLS does not pay for it. */
export const nodeTls = (): typeof import('node:tls') => process.getBuiltinModule('node:tls')

const known = new Set<string>([
  ...contextOptionNames, 'certFile', 'keyFile', 'caFile', 'mode', 'requestCert', 'rejectUnauthorized', 'servername',
  'checkServerIdentity', 'expiryWarningMs'
])
const hostName = checked('a host name', name => typeof name === 'string' && /^[^\s/]+$/.test(name))

/** Expects the files in `options` to be loaded already. Its TypeErrors never quote a key. */
export function readTlsConfig (options: TlsOptions): TlsConfig {
  assertOptions(options, known, "In the option 'tls': ")
  optional(hostName)(options.servername, 'tls.servername')
  optional(callback)(options.checkServerIdentity, 'tls.checkServerIdentity')
  const requestCert = optional(boolean, false)(options.requestCert, 'tls.requestCert')
  const given = readCertificates(options, 'cert')
  const trusted = readCertificates(options, 'ca')
  const authorities = trusted.map(({ x509 }) => x509)
  if ((options.cert == null) !== (options.key == null)) {
    throw new TypeError("The option 'tls' needs both a certificate and its key, or neither")
  }
  if (requestCert && options.ca == null && options.pfx == null) {
    throw new TypeError("The option 'tls.requestCert' needs 'tls.ca': else any public certificate would be accepted")
  }
  const { chain, key } = readIdentity(options, given)
  const ca = options.ca && trusted.map(({ pem }) => pem).join('')
  // An array in `cert` has a chain for each key, and so is not joined.
  const cert = Array.isArray(options.cert) ? options.cert : options.cert && chain.map(({ pem }) => pem).join('')
  // A chain that ends before its root would hide that the root has revoked an intermediate. `pfx` may have a root.
  const needsPartialChain = options.crl == null && options.pfx == null && hasNoRoot(authorities)
  const allowPartialTrustChain = options.allowPartialTrustChain ?? (needsPartialChain ? true : undefined)
  const contextOptions = Object.fromEntries(Object.entries({ ...options, ca, cert, key, allowPartialTrustChain })
    .filter(([name, value]) => value != null && (contextOptionNames as readonly string[]).includes(name)))
  const context = explained('cannot be used', () => nodeTls().createSecureContext(contextOptions))
  const leaf = chain[0]?.x509 ?? (options.pfx == null ? undefined : certificateIn(context))
  return {
    mode: optional(oneOf(...tlsModes), 'require')(options.mode, 'tls.mode'),
    requestCert,
    rejectUnauthorized: optional(boolean, true)(options.rejectUnauthorized, 'tls.rejectUnauthorized'),
    servername: options.servername,
    checkServerIdentity: options.checkServerIdentity,
    expiryWarningMs: optional(number({ min: 0 }), WARNING_MS)(options.expiryWarningMs, 'tls.expiryWarningMs'),
    contextOptions,
    context,
    certificate: leaf === undefined ? null : datesOf(leaf, chain.slice(1).map(({ x509 }) => x509), authorities)
  }
}

/** A server that completes the handshake with any client. The caller must check `socket.authorized`. */
export function createTlsServer ({ contextOptions, requestCert }: TlsConfig): Server {
  const server = nodeTls().createServer({ ...contextOptions, requestCert, rejectUnauthorized: false })
  if (contextOptions.allowPartialTrustChain === true) {
    // `tls.createServer()` drops this option, and has no public way to its context.
    const { _sharedCreds: shared } = server as Server & { _sharedCreds?: SecureContext }
    const context = shared?.context as { setAllowPartialTrustChain?: () => void } | undefined
    context?.setAllowPartialTrustChain?.()
  }
  return server
}

/** Whether there are authorities, but nothing that is self-signed. By default, OpenSSL then trusts nobody. */
function hasNoRoot (authorities: readonly X509Certificate[]): boolean {
  return authorities.some(({ ca }) => ca) && authorities.every(({ issuer, subject }) => issuer !== subject)
}

function isIssuedBy (subject: X509Certificate, issuer: X509Certificate): boolean {
  return subject.issuer === issuer.subject && subject.verify(issuer.publicKey)
}

function certificateIn (secureContext: SecureContext): X509Certificate | undefined {
  const socket = new (nodeTls().TLSSocket)(new Socket(), { secureContext })
  const certificate = socket.getX509Certificate()
  socket.destroy()
  return certificate
}

/** Only finds the validity dates. OpenSSL verifies the chain in `self-test.ts`. */
function datesOf (leaf: X509Certificate, others: X509Certificate[], authorities: X509Certificate[]): OwnCertificate {
  const endOf = (certificate: X509Certificate): number => Date.parse(certificate.validTo)
  /** Finds the earliest-expiring certificate on the longest-lived path to an authority, if there is a path. */
  const firstToExpire = (subject: X509Certificate, rest: readonly X509Certificate[]): X509Certificate | undefined => {
    const signed = (issuer: X509Certificate): boolean => isIssuedBy(subject, issuer)
    const [best] = [
      ...authorities.filter(signed),
      ...rest.filter(signed).flatMap(issuer => firstToExpire(issuer, rest.filter(other => other !== issuer)) ?? [])
    ].sort((a, b) => endOf(b) - endOf(a))
    return best === undefined || endOf(best) < endOf(subject) ? best : subject
  }
  const first = firstToExpire(leaf, others) ?? leaf
  // A certificate may have no subject.
  const expiringAuthority = first === leaf ? null : (first.subject ?? '').replaceAll('\n', ', ')
  return { validFrom: Date.parse(leaf.validFrom), expiresAt: endOf(first), expiringAuthority }
}
