/** Outbound TLS connections. */
import { once } from 'node:events'
import { isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import type { ConnectionOptions, PeerCertificate, TLSSocket } from 'node:tls'
import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError, secondsOf } from '../../base/errors.ts'
import { quoted } from '../../base/quoted.ts'
import { abortable, withSignal } from '../../base/wait.ts'
import type { NamedHosts, TlsConfig, TlsSource } from '../../config/tls-source.ts'
import { explainFailure } from '../diagnosis.ts'
import { isSameHost } from '../host.ts'
import type { Transport } from '../transport.ts'
import { setNoDelay } from '../transport.ts'
import { isLocalHost } from '../peer-address.ts'
import type { Refusal } from './alerts.ts'
import { alerts, encodeAlert, refusalOf } from './alerts.ts'
import { nodeTls } from './config.ts'

/** How long the other side may take to read why it is refused. */
const LINGER_MS = 1000

export interface TlsDialling {
  readonly env: Environment
  readonly source: TlsSource
  readonly hosts: NamedHosts
  /** Clients ignore `tls.mode`. */
  readonly isClient: boolean
  readonly timeoutMs: number
  /** Aborts the dials in flight. */
  readonly signal: AbortSignal
}

/** TLS over the sockets of `tcp`. Resolves once the other side is verified, so that no data are sent before. */
export function tlsTransport (tcp: Transport, dialling: TlsDialling): Transport {
  const { env, source, hosts, isClient, timeoutMs: ms } = dialling
  const error = (): Error => new ReplicatorError(codes.timeout, `no answer for ${secondsOf(ms)}`)
  return async (port, host) => await withSignal([dialling.signal], async signal => {
    const config = await abortable(source.current(), signal)
    const plain = await tcp(port, host)
    if (config.mode === 'allow' && !isClient) return plain
    let socket: Duplex = plain.on('error', () => {})
    try {
      await once(plain, 'connect', { signal })
      setNoDelay(plain)
      const options = verificationOf(config, namesOf(host, hosts))
      // The certificate is verified below, so the peer can be sent the result.
      const unjudged = { rejectUnauthorized: false, checkServerIdentity: () => undefined }
      const secure = socket = nodeTls().connect({ ...options, ...unjudged, socket: plain }).on('error', () => {})
      await once(secure, 'secureConnect', { signal }).catch((cause: Error) => { throw handshakeError(cause) })
      const refusal = config.rejectUnauthorized ? judge(secure, host, options) : null
      if (refusal === null) return secure
      const closed = new Promise(resolve => { secure.resume().end(encodeAlert(refusal.alert)).once('close', resolve) })
      await Promise.allSettled([withSignal([signal], done => abortable(closed, done), { env, ms: LINGER_MS })])
      throw new ReplicatorError(codes.tls, refusal.message)
    } catch (error) {
      socket.destroy()
      plain.destroy()
      throw signal.aborted ? signal.reason : error
    }
  }, { env, ms, error })
}

/**
 * Lists the acceptable certificate names for a host. A configured host needs its own name. A host discovered through
 * DNS or peers may also use any configured name.
 */
export function namesOf (host: string, { peers, discovery, address }: NamedHosts): string[] {
  if (peers.some(peer => isSameHost(peer.host, host))) return [host]
  // A node that is given only its port calls itself localhost.
  const own = address == null || isLocalHost(address.host) ? [] : [address.host]
  const named = [...discovery.flatMap(name => 'dns' in name ? name.dns : []), ...peers.map(peer => peer.host), ...own]
  return [...new Set([host, ...named])]
}

/** Options for `tls.connect()` or `https.request()`, with which the certificate must have one of the `names`. */
export function verificationOf (config: TlsConfig, given: readonly string[]): ConnectionOptions {
  const names = config.servername === undefined ? given : [config.servername]
  const check = config.checkServerIdentity ?? checkName
  return {
    secureContext: config.context,
    // An IP address must not be sent as the server's name.
    servername: names.find(name => isIP(name) === 0)?.replace(/\.$/, '') ?? '',
    rejectUnauthorized: config.rejectUnauthorized,
    checkServerIdentity (_host, certificate) {
      const errors = names.map(name => check(name, certificate))
      if (errors.some(error => !error)) return undefined
      if (check !== checkName) return errors[0]
      const has = quoted(certificate.subjectaltname ?? `CN=${certificate.subject?.CN ?? ''}`)
      const message = `its TLS certificate is not valid for the name ${names.join(' or ')}: it is for ${has}`
      return Object.assign(new Error(message), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
    }
  }
}

/** Some versions of `tls.checkServerIdentity()` do not recognise IPv6 addresses. */
function checkName (name: string, certificate: PeerCertificate): Error | undefined {
  if (isIP(name) !== 6) return nodeTls().checkServerIdentity(name, certificate)
  const { X509Certificate } = process.getBuiltinModule('node:crypto')
  const match = new X509Certificate(certificate.raw).checkIP(name.replace(/%.*/, ''))
  return match === undefined ? new Error(`The certificate is not for ${name}`) : undefined
}

function judge (socket: TLSSocket, host: string, { checkServerIdentity }: ConnectionOptions): Refusal | null {
  if (!socket.authorized) return refusalOf(String(socket.authorizationError))
  const error = checkServerIdentity?.(host, socket.getPeerCertificate(true))
  return error === undefined ? null : { alert: alerts.wrongName, message: error.message }
}

function handshakeError (cause: NodeJS.ErrnoException): Error {
  if (cause.code !== 'ECONNRESET' && cause.code !== 'EPIPE') {
    return new ReplicatorError(codes.tls, `the TLS handshake failed, ${explainFailure(cause)}`, { cause })
  }
  // A 0.5.0 node hangs up like this, but so does a load balancer that briefly has no backend.
  const message = "the other side hung up in the TLS handshake. Does it have the option 'tls'?"
  return new ReplicatorError(codes.connectionLost, message, { cause })
}
