/** The failure tolerance that a node reports is the one that its cluster has. */
import test from 'tape'
import type { ReplicatorOptions } from '../../../../index.ts'
import { exposition } from '../../../../lib/add-ons/monitor/exposition.ts'
import { History } from '../../../../lib/add-ons/monitor/history.ts'
import type { Status } from '../../../../lib/add-ons/monitor/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { page } from '../../../../lib/add-ons/monitor/page.ts'
import { report } from '../../../../lib/add-ons/monitor/report.ts'
import { describeSelf } from '../../../../lib/add-ons/monitor/self.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { serve } from '../../../support/admin.ts'
import { runCommand } from '../../../support/run-command.ts'
import { sampler } from '../../../support/tier.ts'
import { cluster as realCluster, eventually } from '../../../support/toolkit.ts'

const timeout = 120_000

async function start (names: string, options: ReplicatorOptions): Promise<SimCluster> {
  const replicators = Object.fromEntries([...names].map(name => {
    return [name, { ...options, failureTimeoutMs: 1000, ...name === 'w' ? { role: 'witness' as const } : {} }]
  }))
  const cluster = new SimCluster({ seed: 1, names: [...names], replicators })
  cluster.start()
  if (!await cluster.run(() => cluster.ready, 60_000)) throw new Error('The cluster has not formed')
  await cluster.run(() => false, 1000)
  return cluster
}

async function statusOf (cluster: SimCluster, name: string): Promise<Status> {
  const { replicator } = cluster.machine(name)
  const history = new History(() => replicator.stats())
  return report(replicator, await describeSelf(replicator, history, null), history, [])
}

const shapes: Array<[names: string, minConsensus: number | undefined, tolerance: number, text: string]> = [
  ['abc', 1, 1, 'Can tolerate 1 member failure'],
  ['ab', 1, 0, 'One more failure would stop writes'],
  ['ab', 0, 0, 'One more failure would stop writes'],
  ['abc', 0, 1, 'Can tolerate 1 member failure'],
  ['abc', 2, 0, 'One more failure would stop writes: minConsensus is 2'],
  ['abc', undefined, 0, 'One more failure would stop writes: without minConsensus, writes need all members'],
  ['abw', 0, 1, 'Can tolerate 1 member failure'],
  ['abw', 1, 0, 'One more failure would stop writes: minConsensus is 1'],
  ['abcd', 1, 1, 'Can tolerate 1 member failure'],
  ['abcde', 2, 2, 'Can tolerate 2 member failures'],
  ['abcde', 3, 1, 'Can tolerate 1 member failure: minConsensus is 3']
]
const isChosen = sampler()

for (const [names, minConsensus, tolerance, text] of shapes.filter((_, i) => isChosen() || i === 0)) {
  test(`${names} with minConsensus ${minConsensus}: writes survive ${tolerance} failures, and no more`, { timeout }, async (t) => {
    const cluster = await start(names, { minConsensus, consistency: 'strong' })
    const { replicator, db } = cluster.machine('a')
    const status = await statusOf(cluster, 'a')
    t.deepEqual(status.failureTolerance, { members: tolerance, text })
    t.ok(page(status).includes(`<p>${text}</p>`), 'the page shows it')
    t.equal(status.health, tolerance === 0 && (minConsensus ?? 0) > 0 && names.length > 2 ? 'fair' : 'good')

    for (let failed = 1; failed <= tolerance + 1; failed++) {
      cluster.machine(names.charAt(failed)).kill()
      await cluster.run(() => false, 5000)
      t.equal(replicator.stats().failureTolerance, Math.max(0, tolerance - failed), `after ${failed} failures`)
      const isWritten = await cluster.until(db.put('key', 'value').then(() => true, () => false))
      t.equal(isWritten, failed <= tolerance, isWritten ? 'writes go on' : 'writes stop')
    }
  })
}

test('two members are healthy, and are advised to add a third', { timeout }, async (t) => {
  const { health, remarks } = await statusOf(await start('ab', { minConsensus: 1 }), 'a')
  t.equal(health, 'good')
  t.match(remarks[0]?.text ?? '', /: add a member$/)
})

test('witnesses and observers report none, and a missing witness counts', { timeout }, async (t) => {
  const cluster = await start('abw', { minConsensus: 0, consistency: 'strong' })
  cluster.addMachine('o', ['a'], { role: 'observer' }).start()
  t.ok(await cluster.run(() => cluster.ready, 60_000))
  const toleranceOf = (name: string): number | null => cluster.machine(name).replicator.stats().failureTolerance
  t.deepEqual([...'abwo'].map(toleranceOf), [1, 1, null, null])
  t.equal((await statusOf(cluster, 'w')).failureTolerance, null)
  cluster.machine('w').kill()
  await cluster.run(() => false, 5000)
  t.deepEqual([...'ab'].map(toleranceOf), [0, 0])
})

test('after a cluster has shrunk from five to three, minConsensus is named', { timeout }, async (t) => {
  const cluster = await start('abcde', { minConsensus: 2 })
  const { replicator } = cluster.machine('a')
  const metrics = async (): Promise<string[] | null> => {
    const text = await exposition({ replicator, archive: null, database: '' })
    return text.match(/(?<=^quorum_level_)(failure_tolerance|min_consensus) .*/gm)
  }
  t.deepEqual(await metrics(), ['failure_tolerance 2', 'min_consensus 2'])
  for (const name of 'de') {
    await cluster.until(cluster.machine(name).replicator.leave())
    cluster.machine(name).kill()
  }
  await cluster.run(() => false, 3000)
  const { health, summary, remarks } = await statusOf(cluster, 'a')
  t.deepEqual([health, summary.text], ['fair', 'All 3 members are live'])
  t.match(remarks[0]?.text ?? '', /^The next restart or failure stops writes, since minConsensus is 2, .* lower it/)
  t.deepEqual(await metrics(), ['failure_tolerance 0', 'min_consensus 2'])

  cluster.machine('c').kill()
  await cluster.run(() => false, 5000)
  const { waitingFor } = replicator.stats()
  t.match(waitingFor, /\(minConsensus is 2, so all 3 members are needed; away: .*c:\d+.*\)/)
  t.doesNotMatch(waitingFor, /\b[de]:\d/, `the nodes that left are not listed: ${waitingFor}`)
})

test('quorum-level status prints it, and fails if minConsensus leaves none', { timeout }, async (t) => {
  for (const [minConsensus, code, line] of [[1, 0, 'Can tolerate 1 member failure'], [2, 1, 'One more failure would stop writes']] as const) {
    const { a: { replicator } } = await realCluster(t, { minConsensus })
    const address = await serve(t, monitor(replicator))
    // On a busy machine, a member may be silent or excluded for a moment.
    const ended = await eventually(async () => {
      const ended = await runCommand(['status', address])
      return ended.code === code && ended.stdout.startsWith(`All 3 members are live\n${line}`) && ended
    })
    t.equal(ended.stdout.includes('minConsensus is 2'), minConsensus === 2)
  }
})
