/** Three members in memory, for the commands and metrics that need a cluster. */
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import { serve as listen } from '../../../support/serve-http.ts'
import { defer, eventually } from '../../../support/toolkit.ts'
import type { Build } from './build.ts'
import { logger, patient, secrets } from './shop.ts'

export interface Trio {
  /** Of the monitors of `a`, `b` and `c`. */
  readonly urls: readonly string[]
  /** Stops all but the first so many members, and waits until `a` has noticed. */
  keepRunning (count: number): Promise<void>
}

export async function openTrio (t: Test, { exports: { Replicator, monitor } }: Build): Promise<Trio> {
  const addresses = ['a', 'b', 'c'].map((host, i) => ({ host, port: i + 1 }))
  const transport = async (port: number): Promise<unknown> => {
    // The first node dials before the others exist.
    await Promise.resolve()
    if (nodes[port - 1].status === 'closed') throw new Error('connection refused')
    return nodes[port - 1].createServer()
  }
  const nodes: any[] = addresses.map(address => {
    const db = new MemoryLevel()
    defer(t, () => db.close())
    const peers = addresses.filter(other => other !== address)
    return Replicator(db, { name: address.host, ...address, peers, transport, minConsensus: 1, logger, ...patient })
  })
  const servers = await Promise.all(nodes.map(node => listen(monitor(node, { adminToken: secrets.admin }))))
  for (const { close } of servers) defer(t, close)
  await eventually(() => nodes.every(node => node.status === 'ready' && node.stats().live.length === 3))
  await nodes[0].db.put('key', 'value')
  // Some metrics exist only once a scrub has ended.
  await nodes[0].scrub()
  await Promise.all(nodes.map(node => node.sync()))
  return {
    urls: servers.map(({ url }) => url),
    async keepRunning (count) {
      for (const node of nodes.slice(count)) await node.close()
      await eventually(() => {
        const { peers, live } = nodes[0].stats()
        // The last member alone cannot agree on a new view.
        return peers.filter(({ connected }: any) => connected).length === count - 1 && (count === 1 || live.length === count)
      })
    }
  }
}
