/** Starts, fills, verifies and ends the systems of the scenarios `checkout`, `embedded`, `lists` and `misses`. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { buildCommit, resolveCommit } from '../build.ts'
import { Child } from '../child.ts'
import { Cluster } from '../cluster.ts'
import { whyMissing } from '../installed.ts'
import { cacheOptionsOf, UsageError } from '../options.ts'
import { installPackage, pgPackage } from '../peer-packages.ts'
import { withPostgres } from '../postgres-cluster.ts'
import type { MemberConfig } from '../processes/level-shop.ts'
import { addOnOf } from '../processes/remote.ts'
import type { ShopConfig, ShopMethods } from '../processes/shop-client.ts'
import type { Bench } from '../scenario.ts'
import type { CacheSizes, ShopData } from './data.ts'
import { readersOf } from './data.ts'
import { webServers } from './rows.ts'

export interface Servers {
  readonly config: ShopConfig
  /** Absent for PostgreSQL. */
  readonly cluster?: Cluster
  /** Absent for this tree and for PostgreSQL. */
  readonly commit?: string
}

export interface System extends Omit<Servers, 'config'> {
  /** That of the first process. */
  readonly config: ShopConfig | MemberConfig
  /** The application processes. */
  readonly clients: Array<Child<ShopMethods>>
  /** How many checkouts were acknowledged. */
  checkouts: number
}

/** Empty for this tree. */
interface Build { commit?: string, library?: string }

type WithServers = <T>(use: (servers: Servers) => Promise<T>) => Promise<T>

const secret = 'the secret of the members'

/** All systems run at once, each with `processes` clients. This tree is the first. */
export async function withSystems<T> (bench: Bench, processes: number, use: (systems: System[]) => Promise<T>): Promise<T> {
  const all = await chooseServers(bench)
  const startRest = (started: System[]): Promise<T> =>
    all[started.length]?.(servers => withShop(servers, Array(processes).fill(servers.config), system => startRest([...started, system]))) ?? use(started)
  return await startRest([])
}

/** HTTP servers that each hold a member: those of this tree, and those of each commit. The last system is on PostgreSQL, if it is installed. */
export async function withWebServers<T> (bench: Bench, data: ShopData, use: (systems: System[]) => Promise<T>): Promise<T> {
  const [withPeer] = await postgresServers(bench, data.caches?.sharedBuffers)
  const builds = [{}, ...await buildsOf(bench)]
  const startRest = async (started: System[]): Promise<T> => {
    const build: Build | undefined = builds[started.length]
    if (build !== undefined) return await withData(data, build, await membersOf(bench, build, data.caches), system => startRest([...started, system]))
    return await (withPeer?.(({ config }) => withData(data, {}, Array(webServers).fill(config), peer => use([...started, peer]))) ?? use(started))
  }
  return await startRest([])
}

async function membersOf (bench: Bench, { library }: Build, caches: CacheSizes | undefined): Promise<MemberConfig[]> {
  const cacheOptions = caches === undefined ? cacheOptionsOf(bench.lineup, library) : { cacheBytes: caches.readCache }
  const peers = (await freePorts(webServers)).map(port => ({ host: '127.0.0.1', port }))
  return peers.map(({ host, port }) => ({
    system: 'member',
    location: join(bench.folder, `member-${port}`),
    port,
    library,
    blockCacheBytes: caches?.blockCache,
    replicator: { host, port, peers: peers.filter(peer => peer.port !== port), secret, minConsensus: 1, coordinator: 'fixed', ...cacheOptions }
  }))
}

export function isOurs ({ config }: System): boolean {
  return config.system !== 'pg'
}

/** Leaves out the servers of PostgreSQL. */
export function pidsOf ({ clients, cluster }: System): number[] {
  return [...clients, ...cluster?.nodes.map(({ child }) => child) ?? []].map(({ pid }) => pid)
}

/** True for PostgreSQL, which never commits without both standbys. */
export async function areAllLive ({ config, clients, cluster }: System): Promise<boolean> {
  if (config.system !== 'member') return await cluster?.areAllLive() ?? true
  return (await Promise.all(clients.map(client => client.call('liveMembers')))).every(live => live === clients.length)
}

export async function chooseServers (bench: Bench): Promise<WithServers[]> {
  return [...[{}, ...await buildsOf(bench)].map(build => levelServers(bench, build)), ...await postgresServers(bench)]
}

async function buildsOf (bench: Bench): Promise<Build[]> {
  const builds: Build[] = []
  for (const commit of bench.lineup.against) {
    const library = await buildCommit(resolveCommit(commit))
    if (!existsSync(new URL(addOnOf('queue', library)))) throw new UsageError(`--against ${commit}: this scenario needs 0.6.0 or later`)
    builds.push({ commit, library })
  }
  return builds
}

/** Empty if PostgreSQL is not installed. */
async function postgresServers (bench: Bench, bufferBytes?: number): Promise<WithServers[]> {
  const why = await whyMissing('postgres')
  if (why !== null) {
    bench.note(`left out: ${why}`)
    return []
  }
  const installed = installPackage(pgPackage, bench.note)
  return [use => withPostgres(bench.folder, port => use({ config: { system: 'pg', port, installed } }), bufferBytes)]
}

function levelServers (bench: Bench, { commit, ...build }: Build): WithServers {
  return use => Cluster.use(bench, { replicator: { secret }, ...build }, async cluster => {
    // Only the coordinator serves, so the clients stay with it.
    await cluster.coordinator.call('serveClients')
    await cluster.untilAllLive()
    const config: ShopConfig = { system: 'quorum-level', port: cluster.coordinator.config.port, ...build }
    return await use({ config, cluster, ...commit !== undefined && { commit } })
  })
}

/** Starts an application process for each of `configs`. */
async function withShop<T> (servers: Omit<Servers, 'config'>, configs: Array<System['config']>, use: (system: System) => Promise<T>): Promise<T> {
  const clients = await Promise.all(configs.map(config => Child.start<ShopMethods>('shop-client', config)))
  const system = { ...servers, config: configs[0]!, clients, checkouts: 0 }
  try {
    while (!await areAllLive(system)) await delay(100)
    await clients[0]!.call('fill')
    const result = await use(system)
    for (const reader of readersOf(system)) await reader.call('verify', system.checkouts)
    return result
  } finally {
    await Promise.all(clients.map(client => client.kill()))
  }
}

function withData<T> (data: ShopData, build: Build, configs: Array<System['config']>, use: (system: System) => Promise<T>): Promise<T> {
  return withShop(build, configs, async system => {
    await data.fill(system)
    const result = await use(system)
    await data.verify(system)
    return result
  })
}
