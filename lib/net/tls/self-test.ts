/** Tries a configuration by a handshake with itself, in memory, as a member with the same files would dial it. */
import { once } from 'node:events'
import { duplexPair } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import type { NamedHosts, TlsConfig } from '../../config/tls-source.ts'
import { explainFailure } from '../diagnosis.ts'
import { refusalOf } from './alerts.ts'
import { createTlsServer, nodeTls } from './config.ts'
import { namesOf, verificationOf } from './dial.ts'

/** `server` and `client` are the verification of the certificate in these roles. */
type TlsCheck = 'handshake' | 'server' | 'client' | 'name'

/** Maps each performed check to its failure reason, or null if it passed. */
export type SelfTestResults = Map<TlsCheck, string | null>

export async function selfTest (config: TlsConfig, hosts: NamedHosts): Promise<SelfTestResults> {
  const names = config.servername === undefined ? ownNames(hosts) : [config.servername]
  const verification = verificationOf(config, names)
  const [near, far] = duplexPair()
  try {
    const server = createTlsServer(config)
    const accepting = new Promise<TLSSocket>((resolve, reject) => {
      server.on('secureConnection', socket => { resolve(socket.on('error', reject)) }).on('tlsClientError', reject)
    })
    const unjudged = { rejectUnauthorized: false, checkServerIdentity: () => undefined }
    const dialled = nodeTls().connect({ ...verification, ...unjudged, socket: near }).on('error', () => {})
    server.emit('connection', far)
    const [accepted] = await Promise.all([accepting, once(dialled, 'secureConnect')])

    const results: SelfTestResults = new Map([['handshake', null], ['server', failureOf(dialled)]])
    if (!config.rejectUnauthorized) return results
    if (config.requestCert) results.set('client', failureOf(accepted))
    // A custom `checkServerIdentity` is meant for other nodes' certificates.
    if (names.length > 0 && config.checkServerIdentity === undefined) {
      results.set('name', verification.checkServerIdentity?.('', dialled.getPeerCertificate())?.message ?? null)
    }
    return results
  } catch (error) {
    return new Map([['handshake', `the TLS handshake failed, ${explainFailure(error as Error)}`]])
  } finally {
    near.destroy()
    far.destroy()
  }
}

/** Lists the names that peers accept in this node's certificate; empty if unknown. */
function ownNames (hosts: NamedHosts): string[] {
  const host = hosts.address?.host
  // A node that is given only its port calls itself localhost.
  if (host === undefined || ['localhost', '0.0.0.0', '::'].includes(host)) {
    return hosts.discovery.flatMap(name => 'dns' in name ? name.dns : [])
  }
  return hosts.discovery.length === 0 ? [host] : namesOf(host, hosts)
}

function failureOf (socket: TLSSocket): string | null {
  return socket.authorized ? null : refusalOf(String(socket.authorizationError)).message
}
