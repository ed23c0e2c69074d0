import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import test from 'tape'
import { FIRST_BLOCK } from '../../lib/store/segment.ts'
import { Random } from '../support/check/random.ts'
import { audit } from '../support/cluster/audit.ts'
import type { ClusterNode } from '../support/cluster/cluster-node.ts'
import { startCluster } from '../support/cluster/cluster.ts'
import { Load } from '../support/cluster/load.ts'

const KEYS = ['k0', 'k1', 'k2', 'k3', 'k4', 'k5', 'k6', 'k7']
const replicator = { autopilot: { members: 3 }, failureTimeoutMs: 1500 }

test('autopilot takes real processes through deployments, under load', { timeout: 480_000 }, async t => {
  const cluster = await startCluster(t, { replicator })
  const load = new Load(cluster.nodes, { random: new Random(1), clientsPerNode: 1, keys: KEYS, isPaced: true })
  const ids = new Set<string>()

  /** Resolves when the running nodes are the members, and all are live. */
  const settle = async (): Promise<void> => {
    const { length } = cluster.nodes
    await cluster.ready()
    const own = await Promise.all(cluster.nodes.map(async node => (await node.call('stats')).id))
    for (const node of cluster.nodes) {
      const stats = await node.whenStats(({ live, members }) =>
        members.length === length && own.every(id => live.includes(id)))
      ids.add(stats.cluster)
    }
  }
  const step = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    const from = load.history.length
    await load.operations(10)
    await work()
    await settle()
    await load.operations(30)
    // Only shown: the time depends on the machine. The simulator's test bounds it.
    const times = load.history.slice(from).flatMap(({ kind, outcome, completed }) =>
      outcome === 'ok' && ['put', 'del', 'batch'].includes(kind) ? [completed as number] : [])
    const pauseNs = Math.max(...times.slice(1).map((time, i) => time - (times[i] as number)))
    t.comment(`${name}: writes paused for at most ${Math.round(pauseNs / 1e6)} ms`)
  }
  const add = async (...names: string[]): Promise<void> => {
    const knows = cluster.nodes
    for (const name of names) {
      const node = await cluster.add({ name, knows, replicator })
      await node.start()
      load.add(node)
    }
  }
  const retire = async (node: ClusterNode): Promise<void> => {
    await cluster.forget(node)
    await load.retire(node)
  }
  const shutDown = async (nodes: readonly ClusterNode[]): Promise<void> => {
    const exits = await Promise.all(nodes.map(node => node.close()))
    t.deepEqual(exits.map(({ code }) => code), nodes.map(() => 0), 'the processes end by themselves')
  }

  load.start()
  await step('the first start', async () => {})
  await step('a lost directory', async () => {
    const a = cluster.node('a')
    await a.kill()
    await rm(a.config.location, { recursive: true })
    await a.start()
  })
  await step('a machine replaced under a new name', async () => {
    await retire(cluster.node('b'))
    await add('d')
  })
  await step('a step of a rolling update with a surge node', async () => {
    const old = cluster.node('a')
    await add('surge')
    await settle()
    await shutDown([old])
    await retire(old)
  })
  await step('blue/green', async () => {
    const blue = cluster.nodes
    await add('green1', 'green2', 'green3')
    await settle()
    await shutDown(blue)
    await Promise.all(blue.map(retire))
  })
  await step('a damaged log', async () => {
    const node = cluster.node('green1')
    await node.kill()
    const directory = join(node.config.location, 'quorum-level')
    for (const name of (await readdir(directory)).filter(name => name.endsWith('.log'))) {
      await writeFile(join(directory, name), (await readFile(join(directory, name))).fill(0x55, 0, FIRST_BLOCK))
    }
    await node.start()
    const { autopilot } = await node.whenStats(({ status }) => status === 'ready')
    t.equal(autopilot?.actions['set-aside'], 1, 'the data are set aside')
  })
  await step('a full shutdown and start', async () => {
    await shutDown(cluster.nodes)
    await Promise.all(cluster.nodes.map(node => node.start()))
  })

  await load.stop()
  t.equal(ids.size, 1, 'there was one cluster')
  await audit(t, cluster, load)
})
