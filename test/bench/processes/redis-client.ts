/** A client of Redis: the load generator, with a connection for each write in flight, because WAIT blocks its connection. */
import { connect } from 'node:net'
import { Load } from './load.ts'
import type { PeerMethods } from './load.ts'
import { RedisConnection } from './redis-connection.ts'
import { serve } from './serve.ts'

export interface RedisClientConfig {
  /** Of the primary. */
  port: number
}

const { port } = JSON.parse(process.argv[2] as string) as RedisClientConfig
const free: RedisConnection[] = []

async function withConnection<T> (use: (connection: RedisConnection) => Promise<T>): Promise<T> {
  const connection = free.pop() ?? new RedisConnection(connect({ host: '127.0.0.1', port, noDelay: true }))
  const result = await use(connection)
  free.push(connection)
  return result
}

const load = new Load({
  put: (key, value) => withConnection((connection) => connection.write(['SET', key, value])),
  batch: (entries) => withConnection((connection) => connection.write(['MSET', ...entries.flatMap(({ key, value }) => [key, value])]))
})

const methods: PeerMethods = { ...load.methods, count: () => withConnection((connection) => connection.count()) }

serve({ ...methods })
