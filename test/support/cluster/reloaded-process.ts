/** A service for a process manager. It reports ready last, so the old process runs until the manager gives up waiting. */
import { createServer } from 'node:http'
import { ClassicLevel } from 'classic-level'
import type { ReplicatorOptions } from '../../../index.ts'
import { Replicator } from '../../../index.ts'

export interface ServiceConfig {
  location: string
  httpPort: number
  options: ReplicatorOptions & { host: string, port: number }
}

const { location, httpPort, options } = JSON.parse(process.env['SERVICE'] as string) as ServiceConfig
const db = new ClassicLevel(location)
const replicator = Replicator(db, options)
const server = createServer((_, response) => {
  replicator.increment('requests').then(
    count => response.end(JSON.stringify({ count, pid: process.pid, id: replicator.stats().id })),
    () => response.writeHead(503).end()
  )
})
process.once('SIGINT', () => {
  server.close()
  void db.close().then(() => process.exit())
})

// Without `exclusive`, the workers of a cluster would share the port.
await replicator.listen({ host: options.host, port: options.port, exclusive: true })
await replicator.ready()
server.listen(httpPort, options.host, () => process.send?.('ready'))
