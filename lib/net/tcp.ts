// Shared code reaches TCP, TLS and DNS only here. Browsers use `lib/browser/tcp.ts` instead.
export { readTls } from './tls/watcher.ts'
export { isSameHost, readHost } from './host.ts'
export { systemResolver } from './resolver.ts'
export { assertProtected, ownInstances, strangerRefusal } from './strangers.ts'
export { TcpSockets } from './tcp-sockets.ts'
export { tcpTransport } from './tcp-transport.ts'
export { tlsTransport } from './tls/dial.ts'

/** Only the browser version throws, because browsers need a `transport`. */
export function assertTcp (): void {}
