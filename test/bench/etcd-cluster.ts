/** Three members of etcd on the loopback, as they come: everything is synced before it is acknowledged. */
import { join } from 'node:path'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { DelayProxy } from './delay-proxy.ts'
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
  /** Before its port for peers, if that was asked for. */
  proxy: DelayProxy | undefined
}

/** Resolves with what `use` makes of the members. The leader is the first. */
export async function withEtcd<T> (
  folder: string, use: (members: EtcdMember[]) => Promise<T>, options = { proxies: false }
): Promise<T> {
  const ports = await freePorts(2 * members.length)
  const clientUrls = members.map((_, i) => `${host}:${ports[2 * i]}`)
  const peerUrls = members.map((_, i) => `${host}:${ports[2 * i + 1]}`)
  const proxies = options.proxies ? await Promise.all(members.map((_, i) => DelayProxy.before(ports[2 * i + 1]!))) : []
  const advertised = options.proxies ? proxies.map(({ port }) => `${host}:${port}`) : peerUrls
  const cluster = members.map((name, i) => `${name}=${advertised[i]}`).join(',')
  const servers = members.map((name, i) => new Server('etcd', [
    '--name', name,
    '--data-dir', join(folder, name),
    '--listen-client-urls', clientUrls[i]!,
    '--advertise-client-urls', clientUrls[i]!,
    '--listen-peer-urls', peerUrls[i]!,
    '--initial-advertise-peer-urls', advertised[i]!,
    '--initial-cluster', cluster,
    '--logger', 'zap'
  ]))
  try {
    // It says so when it knows of a leader.
    await Promise.all(servers.map((server) => server.logged(/serving.*client/)))
    const leader = await findLeader(clientUrls)
    const all = servers.map((server, i): EtcdMember => ({ url: clientUrls[i]!, server, proxy: proxies[i] }))
    return await use([...all.filter(({ url }) => url === leader), ...all.filter(({ url }) => url !== leader)])
  } finally {
    await Promise.all(servers.map((server) => server.kill()))
    for (const proxy of proxies) proxy.close()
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
