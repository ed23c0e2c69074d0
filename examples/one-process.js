// Three nodes in one process, of which one stops. It needs memory-level.
import { MemoryLevel } from 'memory-level'
import { Replicator } from 'quorum-level'

const ports = [3001, 3002, 3003]
const nodes = await Promise.all(ports.map(async (port) => {
  const db = new MemoryLevel()
  const peers = ports.map((port) => ({ host: 'localhost', port }))
  const replicator = Replicator(db, { host: 'localhost', port, peers, minConsensus: 1 })
  await replicator.listen(port)
  return { db, replicator }
}))
const [a, b, c] = nodes

await a.db.put('x', 'written on a')
console.log('c reads:', await c.db.get('x'))

await a.replicator.close()
await b.db.put('x', 'written on b')
console.log('a is gone, c reads:', await c.db.get('x'))

await b.replicator.close()
await c.replicator.close()
