/** A cluster with one client for this tree, and for each commit of `--against`. */
import { buildCommit, resolveCommit } from './build.ts'
import { Child } from './child.ts'
import { Cluster } from './cluster.ts'
import type { AdapterMethods } from './processes/adapters.ts'
import type { CostMethods } from './processes/costs.ts'
import type { FootprintMethods } from './processes/footprint.ts'
import type { SizedMethods } from './processes/sized-calls.ts'
import type { Bench } from './scenario.ts'

export type Place = 'node' | 'client'
type Methods = AdapterMethods & CostMethods & FootprintMethods
type Caller = Pick<Child<Methods>, 'call' | 'pid'>

/** One build of the library: a cluster and a client. */
export interface Contender {
  /** Follows the names of its rows. */
  suffix: string
  cluster: Cluster
  callers: { node: Caller, client: Caller & Pick<Child<SizedMethods>, 'call'> }
}

/** The first contender is this tree. */
export async function withBuilds<T> (bench: Bench, use: (contenders: readonly Contender[]) => Promise<T>): Promise<T> {
  const builds: Array<{ suffix: string, library?: string }> = [{ suffix: '' }]
  for (const commit of bench.lineup.against) {
    builds.push({ suffix: ` at ${commit}`, library: await buildCommit(resolveCommit(commit)) })
  }
  const startRest = (started: Contender[]): Promise<T> => {
    const next = builds[started.length]
    return next === undefined ? use(started) : withContender(bench, next, one => startRest([...started, one]))
  }
  return await startRest([])
}

function withContender<T> (
  bench: Bench, { suffix, ...build }: { suffix: string, library?: string }, use: (contender: Contender) => Promise<T>
): Promise<T> {
  return Cluster.use(bench, { replicator: { secret: 'the secret of the members' }, ...build }, async cluster => {
    const { coordinator } = cluster
    await coordinator.call('serveClients')
    await cluster.untilAllLive()
    const client = await Child.start<Methods & SizedMethods>('cost-client', { port: coordinator.config.port, ...build })
    try {
      return await use({ suffix, cluster, callers: { node: coordinator.child, client } })
    } finally {
      await client.kill()
    }
  })
}
