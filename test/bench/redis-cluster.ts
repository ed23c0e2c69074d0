/** A Redis primary and two replicas on the loopback, each of which syncs every write. */
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { Server } from './server.ts'

const host = '127.0.0.1'

const settings = [
  '--bind', host,
  '--appendonly', 'yes',
  '--appendfsync', 'always',
  // No snapshots and no rewrites of the log: they would fork in the rounds of others.
  '--save', '',
  '--auto-aof-rewrite-percentage', '0',
  '--repl-diskless-sync-delay', '0'
]

export interface RedisNode {
  port: number
  server: Server
}

/** A replica of the node at the port `primary`, or a primary. Does not wait for it. */
export async function startRedis (directory: string, primary?: number): Promise<RedisNode> {
  const [port] = await freePorts(1) as [number]
  await mkdir(directory)
  const role = primary === undefined ? [] : ['--replicaof', host, String(primary)]
  return { port, server: new Server('redis-server', ['--port', String(port), '--dir', directory, ...settings, ...role]) }
}

/** Resolves with what `use` makes of the nodes. The primary is the first. */
export async function withRedis<T> (folder: string, use: (nodes: RedisNode[]) => Promise<T>): Promise<T> {
  const nodes: RedisNode[] = []
  try {
    while (nodes.length < 3) {
      const [primary] = nodes
      const node = await startRedis(join(folder, `redis-${nodes.length}`), primary?.port)
      nodes.push(node)
      await node.server.logged(primary === undefined ? /Ready to accept connections/ : /sync: Finished with success/)
    }
    return await use(nodes)
  } finally {
    await Promise.all(nodes.map(({ server }) => server.kill()))
  }
}
