/** Nodes in this process that are joined by `httpTransport()`. */
import { once } from 'node:events'
import type { AddressInfo, Server } from 'node:net'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import { Replicator } from '../../index.ts'
import type { Address, DatabaseReplicator, ReplicatorOptions, Transport } from '../../index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { serve } from '../../lib/add-ons/serve/index.ts'
import type { HttpServer } from '../../lib/net/transports/http.ts'
import { attach, httpTransport } from '../../lib/net/transports/http.ts'
import { defer } from './toolkit.ts'

export const host = '127.0.0.1'
export const secret = 'the secret of the members'
export const clientSecret = 'the secret of the clients'

type Node = DatabaseReplicator<MemoryLevel>

/** Listens on a free port until the test ends. */
export async function listen (t: Test, server: Server): Promise<Address> {
  await once(server.listen(0, host), 'listening')
  defer(t, () => { server.close() })
  return addressOf(server)
}

export function addressOf (server: Server): Address {
  return { host, port: (server.address() as AddressInfo).port }
}

export function startNode (t: Test, options: ReplicatorOptions = {}): Node {
  const db = new MemoryLevel()
  defer(t, () => db.close())
  return Replicator(db, { secret, transport: httpTransport(), ...options }).on('error', () => {})
}

/** Attaches a member to each server, and checks that they, an observer and a client see each other's writes. */
export async function assertAllRoles (
  t: Test, servers: readonly HttpServer[], peers: Address[], transport: Transport = httpTransport()
): Promise<void> {
  const members = servers.map((server, i) => {
    const member = startNode(t, { ...peers[i], peers, transport })
    attach(member, server)
    serve(member, { clients: [{ secret: clientSecret }] })
    return member
  })
  const observer = startNode(t, { role: 'observer', peers, transport })
  const client = connect({ peers, secret: clientSecret, transport })
  defer(t, () => client.close())
  await Promise.all([...members, observer].map(node => node.ready()))

  const databases = [...members.map(({ db }) => db), observer.db, client]
  const keys = databases.map((_, i) => `key ${i}`)
  const values = keys.map(key => key.repeat(50_000))
  await Promise.all(databases.map((db, i) => db.put(keys[i] as string, values[i] as string)))
  await observer.sync()
  for (const [i, db] of databases.entries()) {
    const read = await db.getMany(keys)
    t.ok(read.every((value, k) => value === values[k]), `database ${i} has the writes of all`)
  }
}
