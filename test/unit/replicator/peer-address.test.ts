import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import type { MemoryReplicator } from './trio.ts'
import { duplexPair } from '../../../lib/net/duplex-pair.ts'

const timeout = 60_000

/**
 * Machines db1, db2 and so on, with the node of each at port 3000. Any host but these names, and the addresses 10.0.0.1, 10.0.0.2 and so on,
 * leads a machine to itself. `isTold`: who is dialled can see from which address.
 */
class Machines {
  readonly #nodes: MemoryReplicator[] = []
  readonly #isTold: boolean

  constructor (isTold: boolean) {
    this.#isTold = isTold
  }

  start (t: Test, host: string | undefined, peers: readonly string[]): MemoryReplicator {
    const number = this.#nodes.length + 1
    const db = new MemoryLevel<string, string>()
    const node = Replicator(db, {
      name: `db${number}`,
      ...host === undefined ? {} : { host },
      port: 3000,
      peers: peers.map(host => ({ host, port: 3000 })),
      minConsensus: 1,
      trustNetwork: true,
      transport: (_, host) => this.#connect(number, Number(/^(?:db|10\.0\.0\.)(\d)$/.exec(host)?.[1] ?? number))
    })
    node.on('error', () => {})
    this.#nodes.push(node)
    t.teardown(() => db.close())
    return node
  }

  #connect (from: number, to: number) {
    const [near, far] = duplexPair()
    for (const end of [near, far]) end.on('error', () => {})
    const server = this.#nodes[to - 1]?.createServer()
    if (server === undefined) queueMicrotask(() => { near.destroy(new Error('Connection refused')) })
    else server.pipe(Object.assign(far, this.#isTold ? { remoteAddress: `10.0.0.${from}` } : {})).pipe(server)
    return near
  }
}

test('a cluster grows, although its nodes say that they are where everybody is', { timeout }, async (t) => {
  for (const host of ['0.0.0.0', '::', 'localhost', undefined]) {
    const machines = new Machines(true)
    const founders = [1, 2, 3].map(() => machines.start(t, host, ['db1', 'db2', 'db3']))
    await Promise.all(founders.map(node => node.ready()))
    // The fifth is told of the fourth, which nobody has listed.
    for (let i = 0; i < 2; i++) await machines.start(t, host, ['db1']).ready()
    t.equal(founders[2]?.stats().members.length, 5, host ?? 'only a port')
  }
})

test('where nobody can know, the node says what is wrong', { timeout }, async (t) => {
  const machines = new Machines(false)
  await Promise.all([1, 2, 3].map(() => machines.start(t, '0.0.0.0', ['db1', 'db2', 'db3']).ready()))
  await machines.start(t, '0.0.0.0', ['db1']).ready()
  const last = machines.start(t, '0.0.0.0', ['db1'])
  // The others may take a moment.
  while (!/without a way to db4, which/.test(last.stats().waitingFor)) await new Promise(resolve => { setTimeout(resolve, 20) })
  t.match(last.stats().waitingFor, /^joining the cluster, without a way to db4, which others reach: the option 'host'/)
})
