import type { Mutant } from './index.ts'

export const netMutants: readonly Mutant[] = [
  {
    name: "net: a client with tls.mode 'allow' connects without TLS",
    file: 'lib/net/tls/dial.ts',
    find: "config.mode === 'allow' && !isClient",
    replace: "config.mode === 'allow'",
    test: 'test/unit/net/tls.test.ts'
  },
  {
    name: 'net: a configured peer may show the certificate of another',
    file: 'lib/net/tls/dial.ts',
    find: 'if (peers.some(peer => isSameHost(peer.host, host))) return [host]',
    replace: '',
    test: 'test/unit/net/tls.test.ts'
  },
  {
    name: 'net: a message stream drops unread data when its channel closes',
    file: 'lib/net/transports/message-stream.ts',
    find: '(this.#hasSentEnd || !this.#isEndRead)',
    replace: 'this.#hasSentEnd',
    test: 'test/unit/net/transports/message-stream.test.ts'
  }
]
