/** Clients without a copy, over TCP, while each node in turn is killed, frozen and closed. */
import { setTimeout as wait } from 'node:timers/promises'
import test from 'tape'
import type { Client } from '../../lib/add-ons/client/index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { acquire } from '../../lib/add-ons/lock/index.ts'
import type { ClusterNode } from '../support/cluster/cluster-node.ts'
import { startCluster } from '../support/cluster/cluster.ts'
import { inflict } from '../support/cluster/faults.ts'
import { defer, eventually } from '../support/toolkit.ts'

const secret = 'the secret of the clients'
/** So many puts are called at once. */
const BURST = 5
const PAUSE_MS = 20

test('clients: each write takes effect once and in order, a feed misses nothing, and a lock has one holder', { timeout: 600_000 }, async (t) => {
  const cluster = await startCluster(t, { replicator: { secret: 'the secret of the members', minConsensus: 1, failureTimeoutMs: 1000 } })
  await cluster.ready()
  for (const node of cluster.nodes) await node.call('serve', secret)
  // No call may fail, however slow the machine is.
  const clientOf = ({ config: { host, port } }: ClusterNode): Client => {
    const db = connect({ peers: [{ host, port }], secret, timeoutMs: 240_000 })
    defer(t, () => db.close())
    return db
  }

  const sums: number[] = []
  const tokens: number[] = []
  const holders = new Set<{ readonly held: boolean }>()
  let overlaps = 0
  /** The numbers of the puts of each writer: how many were acknowledged, and those that its feed has shown. */
  const writers: Array<{ count: number, readonly heard: number[] }> = []
  const failures: unknown[] = []
  const over = new AbortController()
  defer(t, () => { over.abort() })

  /** Starts the callers of a new client, whose first node is this one. */
  const load = async (node: ClusterNode) => {
    const db = clientOf(node)
    const writer = { count: 0, heard: [] as number[] }
    const puts = db.sublevel(`puts${writers.push(writer)}`)
    const feed = db.changes({ db: puts, signal: over.signal })
    await feed.next()
    const follow = async (): Promise<void> => {
      for await (const { changes } of feed) writer.heard.push(...changes?.map(({ value }) => Number(value)) ?? [NaN])
    }
    follow().catch((error: unknown) => { if (!over.signal.aborted) failures.push(error) })

    const steps = [
      async () => { sums.push(await db.increment('count')) },
      async () => {
        sums.push(await db.transaction(async tx => {
          const sum = Number(await tx.get('count') ?? 0) + 1
          tx.put('count', String(sum))
          return sum
        }))
      },
      async () => {
        await Promise.all(Array.from({ length: BURST }, (_, i) => puts.put(`key${i}`, String(writer.count + i))))
        writer.count += BURST
      },
      async () => {
        const lock = await acquire(db, 'job')
        holders.add(lock)
        tokens.push(lock.token)
        if ([...holders].filter(({ held }) => held).length > 1) overlaps++
        await wait(PAUSE_MS)
        holders.delete(lock)
        await lock.release()
      }
    ]
    const rounds = steps.map(() => 0)
    const stopped = new AbortController()
    const running = Promise.all(steps.map(async (step, i) => {
      for (; !stopped.signal.aborted && !over.signal.aborted; await wait(PAUSE_MS)) {
        await step()
        rounds[i]!++
      }
    })).catch((error: unknown) => { failures.push(error) })
    return {
      /** Resolves when each caller has begun and finished a further call, or one has failed. */
      async progress () {
        const before = [...rounds]
        await eventually(() => failures.length > 0 || rounds.every((count, i) => count >= before[i]! + 2), 240_000)
      },
      async stop () {
        stopped.abort()
        await running
        await eventually(() => failures.length > 0 || writer.heard.length >= writer.count)
      }
    }
  }

  const steady = await load(cluster.node('a'))
  for (const fault of ['kill', 'stop', 'close'] as const) {
    for (const node of cluster.nodes) {
      const loads = [steady, await load(node)] as const
      await Promise.all(loads.map(each => each.progress()))
      const heal = fault === 'close' ? await node.close().then(() => () => node.start()) : await inflict(cluster, fault, [node])
      await Promise.all(loads.map(each => each.progress()))
      await heal()
      if (fault !== 'stop') await node.call('serve', secret)
      await loads[1].stop()
      await cluster.whenLive(['a', 'b', 'c'], cluster.nodes.find(other => other !== node)!)
      t.deepEqual(failures, [], `${fault} ${node.name}: no call fails`)
      if (failures.length > 0) return
    }
  }
  await steady.stop()

  const upTo = (length: number, first: number): number[] => Array.from({ length }, (_, i) => first + i)
  t.deepEqual(sums.sort((a, b) => a - b), upTo(sums.length, 1), `${sums.length} increments have yielded each sum once`)
  for (const node of cluster.nodes) t.equal(await node.call('get', 'count'), String(sums.length), `the counter on ${node.name}`)
  for (const { count, heard } of writers) t.deepEqual(heard, upTo(count, 0), `a feed has shown ${count} puts once, in order`)
  t.equal(overlaps, 0, `the lock was taken ${tokens.length} times, by one holder at a time`)
  t.ok(tokens.every((token, i) => i === 0 || token > tokens[i - 1]!), 'its tokens rise')
  t.deepEqual(failures, [])
})
