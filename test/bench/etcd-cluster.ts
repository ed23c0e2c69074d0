/** Three members of etcd on the loopback, as they come: everything is synced before it is acknowledged. */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { DelayProxy } from './delay-proxy.ts'
import type { Starting } from './server.ts'
import { Server } from './server.ts'

const members = ['m0', 'm1', 'm2']
const host = 'http://127.0.0.1'

interface Status {
  header: { member_id: string }
  leader: string
}

interface Listed {
  ID: string
  /** Absent until the member has started. */
  name?: string
  peerURLs: string[]
  clientURLs: string[]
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
  folder: string, use: (members: EtcdMember[]) => Promise<T>, options: { proxies: boolean, args?: string[] } = { proxies: false }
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
    '--logger', 'zap',
    ...options.args ?? []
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

/** Kills and removes a member, and adds a new one. Resolves with a function that starts it. */
export async function prepareReplacement (folder: string, leader: EtcdMember, lost: EtcdMember): Promise<() => Promise<Starting>> {
  const [clientUrl, peerUrl] = (await freePorts(2)).map((port) => `${host}:${port}`) as [string, string]
  const listed = await changeMembers(leader, 'list', {})
  await lost.server.kill()
  await changeMembers(leader, 'remove', { ID: listed.find(({ clientURLs }) => clientURLs.includes(lost.url))!.ID })
  const all = await changeMembers(leader, 'add', { peerURLs: [peerUrl] })
  const args = [
    '--name', 'new',
    '--data-dir', join(folder, 'new'),
    '--listen-client-urls', clientUrl,
    '--advertise-client-urls', clientUrl,
    '--listen-peer-urls', peerUrl,
    '--initial-advertise-peer-urls', peerUrl,
    '--initial-cluster', all.map(({ name = 'new', peerURLs }) => `${name}=${peerURLs[0]}`).join(','),
    '--initial-cluster-state', 'existing',
    '--logger', 'zap'
  ]
  return async () => ({ server: new Server('etcd', args), ready: untilReadable(clientUrl) })
}

/** A linearizable read succeeds only once the member has caught up. */
async function untilReadable (url: string): Promise<void> {
  const signal = AbortSignal.timeout(600_000)
  for (; ; await delay(20, null, { signal })) {
    // Refused until it listens.
    const response = await fetch(`${url}/v3/kv/range`, { method: 'POST', body: '{"key":"AA=="}', signal }).catch(() => null)
    await response?.text()
    if (response?.ok === true) return
  }
}

/** etcd refuses a change until its members have been connected for 5 s. */
async function changeMembers ({ url }: EtcdMember, action: 'list' | 'remove' | 'add', body: object): Promise<Listed[]> {
  for (let attempt = 1; ; attempt++) {
    const response = await fetch(`${url}/v3/cluster/member/${action}`, { method: 'POST', body: JSON.stringify(body) })
    const text = await response.text()
    if (response.ok) return (JSON.parse(text) as { members: Listed[] }).members
    if (attempt === 30) throw new Error(`etcd does not ${action} a member: ${text}`)
    await delay(500)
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
