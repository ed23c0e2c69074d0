/** Three members of etcd on the loopback, as they come: everything is synced before it is acknowledged. */
import { join } from 'node:path'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { Server } from './server.ts'

const members = ['m0', 'm1', 'm2']
const host = 'http://127.0.0.1'

interface Status {
  header: { member_id: string }
  leader: string
}

export interface EtcdMember {
  /** For clients. */
  url: string
  server: Server
}

/** Resolves with what `use` makes of the members. The leader is the first. */
export async function withEtcd<T> (folder: string, use: (members: EtcdMember[]) => Promise<T>): Promise<T> {
  const ports = await freePorts(2 * members.length)
  const clientUrls = members.map((_, i) => `${host}:${ports[2 * i]}`)
  const peerUrls = members.map((_, i) => `${host}:${ports[2 * i + 1]}`)
  const cluster = members.map((name, i) => `${name}=${peerUrls[i]}`).join(',')
  const servers = members.map((name, i) => new Server('etcd', [
    '--name', name,
    '--data-dir', join(folder, name),
    '--listen-client-urls', clientUrls[i]!,
    '--advertise-client-urls', clientUrls[i]!,
    '--listen-peer-urls', peerUrls[i]!,
    '--initial-advertise-peer-urls', peerUrls[i]!,
    '--initial-cluster', cluster,
    '--logger', 'zap'
  ]))
  try {
    // It says so when it knows of a leader.
    await Promise.all(servers.map((server) => server.logged(/serving.*client/)))
    const leader = await findLeader(clientUrls)
    const all = servers.map((server, i): EtcdMember => ({ url: clientUrls[i]!, server }))
    return await use([...all.filter(({ url }) => url === leader), ...all.filter(({ url }) => url !== leader)])
  } finally {
    await Promise.all(servers.map((server) => server.kill()))
  }
}

export async function findLeader (urls: readonly string[]): Promise<string> {
  for (const url of urls) {
    const response = await fetch(`${url}/v3/maintenance/status`, { method: 'POST', body: '{}' })
    const { header, leader } = await response.json() as Status
    if (header.member_id === leader) return url
  }
  throw new Error('etcd has no leader')
}
