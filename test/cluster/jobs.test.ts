/**
 * Jobs that run on one node of the cluster, whatever happens to it. `TEST_ROUNDS` faults; `TEST_FAULTS` are drawn from,
 * separated by commas.
 */
import { readFileSync, watch, writeFileSync } from 'node:fs'
import { once } from 'node:events'
import test from 'tape'
import { Random } from '../support/check/random.ts'
import { startCluster } from '../support/cluster/cluster.ts'
import type { Fault } from '../support/cluster/faults.ts'
import { inflict } from '../support/cluster/faults.ts'
import { ticksFile } from '../support/cluster/jobs.ts'
import { oneSeed } from '../support/seeds.ts'

const seed = oneSeed()
const rounds = Number(process.env.TEST_ROUNDS ?? 4)
/** A node that restarts takes its turn again soon; one that is gone is replaced when its session has run out. */
const faults = (process.env.TEST_FAULTS ?? 'restart,kill,stop,cut').split(',') as Array<Fault | 'restart'>

test('jobs: no second is served twice, and no write is counted twice or forgotten', { timeout: 60_000 + rounds * 40_000 }, async (t) => {
  t.comment(`SEEDS=${seed}`)
  const random = new Random(seed)
  const cluster = await startCluster(t, { proxies: true, replicator: { minConsensus: 1, failureTimeoutMs: 1000, writeTimeoutMs: 5000, readTimeoutMs: 5000 } })
  await cluster.ready()
  const file = ticksFile(cluster.directory)
  writeFileSync(file, '')
  const ticks = (): string[][] => readFileSync(file, 'utf8').trimEnd().split('\n').map(line => line.split(' '))
  const watcher = watch(file)
  t.teardown(async () => { watcher.close() })
  /** Resolves with who served the last second, as soon as that is not `other`. */
  const whoTicks = async (other = ''): Promise<string> => {
    for (;;) {
      const changed = once(watcher, 'change')
      const name = ticks().at(-1)?.[1] ?? other
      if (name !== other) return name
      await changed
    }
  }
  for (const node of cluster.nodes) await node.call('work')

  const over = new AbortController()
  let written = 0
  // One after the other, on any node: whoever counts does that, too.
  const writing = (async () => {
    for (let i = 0; !over.signal.aborted; i++) {
      const node = random.pick(cluster.nodes.filter(({ up }) => up))
      await node.call('putText', `text${i}`, 'text').then(() => { written++ }, () => {})
    }
  })()

  for (let round = 0; round < rounds; round++) {
    const fault = faults[round % faults.length]!
    const worker = cluster.node(await whoTicks())
    const victim = fault === 'restart' ? random.pick(cluster.nodes) : worker
    const heal = await inflict(cluster, fault === 'restart' ? 'kill' : fault, [victim])
    if (fault !== 'restart') await whoTicks(worker.name)
    await heal()
    if (fault === 'restart' || fault === 'kill') await victim.call('work')
    await cluster.ready()
  }

  over.abort()
  await writing
  const [first] = cluster.nodes
  const count = await first!.call('countTexts')
  t.ok(count >= written, `${count} texts are there, ${written} were acknowledged`)
  for (;;) {
    const changed = once(watcher, 'change')
    const { count: counted } = JSON.parse(await first!.call('get', 'count') ?? '{}') as { count: number }
    if (counted >= count) {
      t.equal(counted, count, 'each write was counted once')
      break
    }
    // The next second will do to look again.
    await changed
  }
  const seconds = ticks().map(([second]) => Number(second))
  t.deepEqual(ticks().filter(([second], i, all) => all.some(([other], j) => other === second && j !== i)), [], 'no second twice')
  const tokens = ticks().map(([,, token]) => Number(token))
  t.ok(tokens.every((token, i) => i === 0 || token >= (tokens[i - 1] as number)), 'tokens rise')
  t.comment(`${seconds.at(-1)! - seconds[0]! + 1 - seconds.length} of ${seconds.at(-1)! - seconds[0]! + 1} seconds were missed`)
})
