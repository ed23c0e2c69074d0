import { codes, ReplicatorError } from '../base/errors.ts'
import type * as tcp from '../net/tcp.ts'

export function assertTcp (): never {
  throw new ReplicatorError(
    codes.notSupported,
    "There is no TCP in a browser: the option 'transport' must say how to reach a peer, " +
      'such as webSocketTransport() of quorum-level/transport/websocket'
  )
}

// Throws only on dialling, since merely learning of a peer is no error.
export const tcpTransport: typeof tcp.tcpTransport = () => assertTcp

export const readTls: typeof tcp.readTls = ({ tls }) => tls ? assertTcp() : null
export { assertTcp as tlsTransport }

export class TcpSockets {
  start (): void {}
  close (): void {}
  transport (): unknown { return assertTcp }

  async listen (): Promise<never> {
    throw new ReplicatorError(codes.notSupported, 'There is no TCP in a browser: use createServer(), not listen()')
  }
}

// A page's streams have no addresses.
export const assertProtected: typeof tcp.assertProtected = () => {}
export const ownInstances: typeof tcp.ownInstances = new Set()
export const strangerRefusal: typeof tcp.strangerRefusal = () => null

// Only the transport can validate a host.
export const readHost: typeof tcp.readHost = host => host
export const isSameHost: typeof tcp.isSameHost = (a, b) => a === b

const noDns = (): Promise<never> => Promise.reject(
  new ReplicatorError(codes.notSupported, "There is no DNS in a browser: 'peers' can have no entries with dns or srv")
)
export const systemResolver: typeof tcp.systemResolver = { addresses: noDns, services: noDns }
