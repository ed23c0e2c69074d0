/** Checks one value of the option `tls`, as far as that is possible without a connection. */
import type { X509Certificate } from 'node:crypto'
import { Socket } from 'node:net'
import type { SecureContext, SecureContextOptions } from 'node:tls'
import { assertOptions, boolean, callback, checked, number, oneOf, optional } from '../../base/options.ts'
import type { TlsMode, TlsOptions } from './options.ts'
import { contextOptionNames, tlsModes } from './options.ts'

const WARNING_MS = 14 * 86_400_000

/** Loaded on first use, so that a program without TLS does not pay for it. */
export const nodeTls = (): typeof import('node:tls') => process.getBuiltinModule('node:tls')

export interface OwnCertificate {
  readonly validFrom: number
  /** Of the certificate, or of an issuer that expires sooner. */
  readonly expiresAt: number
  /** Its chain leads to the option `ca`. */
  readonly isTrusted: boolean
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

const known = new Set<string>([
  ...contextOptionNames, 'certFile', 'keyFile', 'caFile', 'mode', 'requestCert', 'rejectUnauthorized', 'servername',
  'checkServerIdentity', 'expiryWarningMs'
])
const hostName = checked('a host name', name => typeof name === 'string' && /^[^\s/]+$/.test(name))

/** `options` have the contents of their files. Throws a TypeError, which quotes no key. */
export function readTlsConfig (options: TlsOptions): TlsConfig {
  assertOptions(options, known, message => { throw new TypeError(`In the option 'tls': ${message}`) })
  optional(hostName)(options.servername, 'tls.servername')
  optional(callback)(options.checkServerIdentity, 'tls.checkServerIdentity')
  const requestCert = optional(boolean, false)(options.requestCert, 'tls.requestCert')
  const [certBlocks, caBlocks] = [pemBlocksOf(options, 'cert'), pemBlocksOf(options, 'ca')]
  const [chain, authorities] = [certificatesOf(certBlocks, 'cert'), certificatesOf(caBlocks, 'ca')]
  if ((options.cert == null) !== (options.key == null)) {
    throw new TypeError("The option 'tls' needs both a certificate and its key, or neither")
  }
  if (requestCert && options.ca == null && options.pfx == null) {
    throw new TypeError("The option 'tls.requestCert' needs 'tls.ca': else any public certificate would be accepted")
  }
  assertKeyFits(options, chain[0])
  // OpenSSL gets what was checked: it would skip certificates that `cat` has joined without a line break.
  // An array in `cert` has a chain for each key, and so is not joined.
  const ca = options.ca && caBlocks.join('')
  const cert = Array.isArray(options.cert) ? options.cert : options.cert && certBlocks.join('')
  const contextOptions = Object.fromEntries(Object.entries({ ...options, ca, cert })
    .filter(([name, value]) => value != null && (contextOptionNames as readonly string[]).includes(name)))
  const context = explained('cannot be used', () => nodeTls().createSecureContext(contextOptions))
  const leaf = chain[0] ?? (options.pfx == null ? undefined : certificateIn(context))
  return {
    mode: optional(oneOf(...tlsModes), 'require')(options.mode, 'tls.mode'),
    requestCert,
    rejectUnauthorized: optional(boolean, true)(options.rejectUnauthorized, 'tls.rejectUnauthorized'),
    servername: options.servername,
    checkServerIdentity: options.checkServerIdentity,
    expiryWarningMs: optional(number({ min: 0 }), WARNING_MS)(options.expiryWarningMs, 'tls.expiryWarningMs'),
    contextOptions,
    context,
    certificate: leaf === undefined ? null : describe(leaf, chain.slice(1), authorities)
  }
}

/** Node.js ignores a `ca` that is damaged, and takes an empty one for the public authorities. */
function pemBlocksOf (options: TlsOptions, name: 'cert' | 'ca'): string[] {
  if (options[name] == null) return []
  const text = [options[name]].flat()
    .map(part => ArrayBuffer.isView(part) ? new TextDecoder().decode(part as Uint8Array) : String(part)).join('\n')
  const blocks = text.match(/-----BEGIN [A-Z0-9 ]*CERTIFICATE-----[^-]+-----END [A-Z0-9 ]*CERTIFICATE-----/g) ?? []
  const begun = text.match(/-----BEGIN [A-Z0-9 ]*CERTIFICATE-----/g) ?? []
  if (begun.length > blocks.length) throw new TypeError(`The option 'tls.${name}' has an incomplete certificate`)
  if (blocks.length === 0) {
    const hint = options[`${name}File`] === undefined ? `. A path belongs into 'tls.${name}File'` : ''
    throw new TypeError(`The option 'tls.${name}' has no certificate in PEM format${hint}`)
  }
  return blocks.map(block => `${block}\n`)
}

function certificatesOf (blocks: readonly string[], name: 'cert' | 'ca'): X509Certificate[] {
  const { X509Certificate } = process.getBuiltinModule('node:crypto')
  return blocks.map(block => explained(`has a damaged certificate in '${name}'`, () => new X509Certificate(block)))
}

/** OpenSSL does not notice a key of another type than the certificate's. */
function assertKeyFits ({ key, passphrase }: TlsOptions, leaf: X509Certificate | undefined): void {
  if (key == null || Array.isArray(key) || leaf === undefined) return
  const { createPrivateKey } = process.getBuiltinModule('node:crypto')
  const problem = "has no private key in PEM format, or the wrong 'passphrase'"
  if (!leaf.checkPrivateKey(explained(problem, () => createPrivateKey({ key, passphrase })))) {
    throw new TypeError("The key in the option 'tls' does not belong to its certificate")
  }
}

function certificateIn (secureContext: SecureContext): X509Certificate | undefined {
  const socket = new (nodeTls().TLSSocket)(new Socket(), { secureContext })
  const certificate = socket.getX509Certificate()
  socket.destroy()
  return certificate
}

function describe (leaf: X509Certificate, others: X509Certificate[], authorities: X509Certificate[]): OwnCertificate {
  const endOf = (certificate: X509Certificate): number => Date.parse(certificate.validTo)
  /** Until when the best path from a certificate to an authority is valid; -Infinity if there is none. */
  const trustedUntil = (subject: X509Certificate, rest: readonly X509Certificate[]): number => {
    const signed = (issuer: X509Certificate): boolean =>
      subject.issuer === issuer.subject && subject.verify(issuer.publicKey)
    return Math.min(endOf(subject), Math.max(
      ...authorities.filter(signed).map(endOf),
      ...rest.filter(signed).map(issuer => trustedUntil(issuer, rest.filter(other => other !== issuer)))
    ))
  }
  const until = trustedUntil(leaf, others)
  const isTrusted = until !== -Infinity
  return { validFrom: Date.parse(leaf.validFrom), expiresAt: isTrusted ? until : endOf(leaf), isTrusted }
}

function explained<Result> (problem: string, attempt: () => Result): Result {
  try {
    return attempt()
  } catch (error) {
    // Node.js quotes the value of an argument of the wrong type, which may be a passphrase.
    const { reason, message } = error as Error & { reason?: string }
    throw new TypeError(`The option 'tls' ${problem} (${reason ?? message.replace(/\.? Received .*/s, '')})`)
  }
}
