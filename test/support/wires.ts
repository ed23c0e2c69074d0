import type { Duplex } from 'node:stream'
import { duplexPair, PairEnd } from '../../lib/net/duplex-pair.ts'

/** A node without a secret takes a node of another release for a stranger, unless its stream has such an address. */
export function showLoopback (stream: Duplex): void {
  Object.assign(stream, { socket: { remoteAddress: '127.0.0.1' } })
}

/** Connects nodes of this process, which know one another by the names of their hosts. */
export class Wires {
  readonly #nodes = new Map<string, { createServer: () => Duplex }>()
  /** What is to arrive later; null: all arrives at once. */
  #held: Array<() => void> | null = null

  /** The option `transport` of each node. */
  readonly transport = (_port: number, host: string): Duplex => {
    const receive = (arrive: () => void): void => { this.#held === null ? arrive() : this.#held.push(arrive) }
    const [near, far] = duplexPair(class extends PairEnd {
      override receive (...args: Parameters<PairEnd['receive']>): void { receive(() => { super.receive(...args) }) }
    })
    // Whoever dials listens for errors only once it has the stream.
    near.on('error', () => {})
    far.on('error', () => {})
    showLoopback(far)
    const server = this.#nodes.get(host)?.createServer()
    if (server === undefined) queueMicrotask(() => { near.destroy(new Error('Connection refused')) })
    else server.pipe(far).pipe(server)
    return near
  }

  /** From now on the node can be dialled there; null: nobody. */
  set (host: string, node: { createServer: () => Duplex } | null): void {
    if (node === null) this.#nodes.delete(host)
    else this.#nodes.set(host, node)
  }

  /** Nothing that is sent arrives, until `release`. */
  hold (): void {
    this.#held ??= []
  }

  release (): void {
    const held = this.#held ?? []
    this.#held = null
    for (const arrive of held) arrive()
  }
}
