/** Clusters in this process that serve clients. */
import type { Duplex } from 'node:stream'
import type { Test } from 'tape'
import type { Transport } from '../../index.ts'
import type { Client, ConnectOptions } from '../../lib/add-ons/client/index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import type { ClientInternals } from '../../lib/add-ons/client/settings.ts'
import type { ClientServer } from '../../lib/add-ons/serve/index.ts'
import { serve } from '../../lib/add-ons/serve/index.ts'
import { duplexPair } from '../../lib/net/duplex-pair.ts'
import type { ClusterOptions, TestCluster } from './toolkit.ts'
import { cluster, defer } from './toolkit.ts'

export const secrets = {
  members: 'the secret of the members',
  all: 'a client with all rights',
  reading: 'a client that only reads',
  sublevel: 'a client of the sublevel app'
}

export const clients = [
  { secret: secrets.all }, { secret: secrets.reading, readOnly: true }, { secret: secrets.sublevel, sublevel: 'app' }
]

/** One connection of a client. Each direction can be held up, as by a frozen process. */
export class Wire {
  readonly port: number
  readonly client: Duplex
  readonly #held: Record<'calls' | 'answers', Array<() => void> | null> = { calls: null, answers: null }
  readonly #node: Duplex

  constructor (port: number, node: Duplex) {
    const [client, inner] = duplexPair()
    this.port = port
    this.client = client
    this.#node = node
    for (const [from, to, way] of [[inner, node, 'calls'], [node, inner, 'answers']] as const) {
      const pass = (step: () => void): void => { if (this.#held[way]?.push(step) === undefined) step() }
      from.on('data', (chunk: Uint8Array) => { pass(() => to.destroyed || to.write(chunk)) })
      from.on('close', () => { pass(() => setImmediate(() => to.destroy())) })
      from.on('error', () => {})
    }
  }

  hold (way: 'calls' | 'answers'): void { this.#held[way] ??= [] }
  held (way: 'calls' | 'answers'): number { return this.#held[way]?.length ?? 0 }

  /** Delivers the oldest `count` of the held chunks, and then goes on as usual if that is all of them. */
  release (way: 'calls' | 'answers', count = Infinity): void {
    const steps = this.#held[way]?.splice(0, count) ?? []
    if (count === Infinity) this.#held[way] = null
    for (const step of steps) step()
  }

  /** Only the client sees the end. What is held can still reach the node. */
  dropClient (): void { this.client.destroy() }
  dropNode (): void { this.#node.destroy() }
}

export interface ServedCluster extends TestCluster {
  readonly servers: readonly ClientServer[]
  /** The connections of all clients, oldest first. */
  readonly wires: readonly Wire[]
  readonly transport: Transport
  /** A client with all rights, unless the options name another secret. It closes after the test. */
  client<V = string>(options?: Partial<ConnectOptions<string, V>>, internals?: Partial<ClientInternals>): Client<string, V>
}

/** Three ready members that serve `clients`. */
export async function servedCluster (t: Test, options: ClusterOptions = {}): Promise<ServedCluster> {
  const members = await cluster(t, { secret: secrets.members, minConsensus: 1, ...options })
  const servers = members.nodes.map(({ replicator }) => serve(replicator, { clients }))
  const wires: Wire[] = []
  const transport: Transport = (port, host) => {
    const wire = new Wire(port, members.board.transport(0)(port, host) as Duplex)
    wires.push(wire)
    return wire.client
  }
  const peers = members.nodes.map(({ port }) => `127.0.0.1:${port}`)
  return {
    ...members,
    servers,
    wires,
    transport,
    client<V>(options: Partial<ConnectOptions<string, V>> = {}, internals: Partial<ClientInternals> = {}) {
      // No test may depend on the speed of its machine.
      const patient = { timeoutMs: 60_000, failureTimeoutMs: 30_000 }
      const db = connect<string, V>({ peers, secret: secrets.all, transport, ...patient, ...options }, internals)
      defer(t, () => db.close())
      return db
    }
  }
}
