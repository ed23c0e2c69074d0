import test from 'tape'
import type { ScrubStats } from '../../../../index.ts'
import { History } from '../../../../lib/add-ons/monitor/history.ts'
import type { Status } from '../../../../lib/add-ons/monitor/index.ts'
import { page } from '../../../../lib/add-ons/monitor/page.ts'
import { report } from '../../../../lib/add-ons/monitor/report.ts'
import type { Answer } from '../../../../lib/add-ons/monitor/report.ts'
import { describeSelf } from '../../../../lib/add-ons/monitor/self.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'

const timeout = 30_000

/** What the monitor of a machine says, when the monitors of these others answer. `writer`: all keep an archive, and this one writes it. */
async function lookAt (cluster: SimCluster, name: string, others: readonly string[] = [], failure = '', writer: string | null = null, trouble = {}): Promise<Status> {
  const selfOf = async (name: string) => {
    const { replicator } = cluster.machine(name)
    const archive = { folder: '/backup', position: 1, behindMs: 0, behindEntries: 0, running: name === writer, error: null, ...name === writer ? {} : trouble }
    return await describeSelf(replicator, new History(() => replicator.stats()), writer === null ? null : { stats: () => archive })
  }
  const { replicator } = cluster.machine(name)
  const answers = await Promise.all(others.map(async (name): Promise<Answer> => ({ url: `http://${name}/`, self: await selfOf(name) })))
  // It could not even read its id.
  if (failure !== '') answers.push({ url: 'http://x/', self: { ...await selfOf(name), id: '', status: 'failed', why: failure } })
  const status = report(replicator, await selfOf(name), new History(() => replicator.stats()), answers)
  // Whatever it is, it can be shown.
  if (!page(status).endsWith('</script>\n')) throw new Error('the page is cut short')
  return status
}

test('a witness votes, an observer follows, and what waits is said', { timeout }, async (t) => {
  const options = { minConsensus: 0, consistency: 'strong' } as const
  const replicators = { a: options, b: options, w: { ...options, role: 'witness' as const } }
  const cluster = new SimCluster({ seed: 1, names: ['a', 'b', 'w'], replicators })
  cluster.start()
  t.ok(await cluster.run(() => cluster.ready, 60_000))
  const observer = cluster.addMachine('o', ['a'], { role: 'observer' })
  observer.start()
  t.ok(await cluster.run(() => cluster.ready, 60_000))

  const well = await lookAt(cluster, 'a', ['b'])
  t.deepEqual([well.health, well.summary.text, well.remarks], ['good', 'All 2 members are live', []])
  t.deepEqual((await lookAt(cluster, 'a', ['b'], 'no disk')).remarks.map(({ text }) => text), ['The node at http://x/ has stopped: no disk'])
  t.deepEqual(well.nodes.map(({ name, role, state }) => `${name} ${role} ${state}`), ['a member live', 'b member live', 'w witness votes'])
  t.deepEqual(well.observers, ['o'])
  t.equal((await lookAt(cluster, 'o')).health, 'good', 'an observer shows it, too')

  const { replicator } = cluster.machine('a')
  cluster.machine('w').kill()
  t.ok(await cluster.run(() => replicator.stats().peers.some(({ connected }) => !connected), 60_000))
  const { health, summary, remarks } = await lookAt(cluster, 'a', ['b'])
  const said = [health, summary.text, remarks.map(({ text }) => text)]
  t.deepEqual(said, ['fair', 'All 2 members are live', ['No vote from the witness w: not connected']])
  cluster.machine('w').start()
  t.ok(await cluster.run(() => cluster.ready, 60_000))

  cluster.machine('b').kill()
  await cluster.until(cluster.machine('a').db.put('key', 'value'))
  t.ok(await cluster.run(() => replicator.stats().pause === null, 200))
  const alone = await lookAt(cluster, 'a')
  t.deepEqual([alone.health, alone.summary.text], ['fair', '1 of 2 members is live; accepting writes'])
  t.deepEqual(alone.nodes.map(({ health, state, behind }) => [health, state, behind > 0]), [['good', 'live', false], ['bad', 'not connected', true], ['good', 'votes', false]])

  cluster.machine('w').kill()
  t.ok(await cluster.run(() => replicator.status === 'notready', 60_000))
  const waiting = await lookAt(cluster, 'a')
  t.equal(waiting.health, 'bad')
  t.match(waiting.summary.text, /^Writes on a are blocked: /)

  await cluster.until(replicator.close())
  const closed = await lookAt(cluster, 'a')
  t.equal(closed.summary.text, 'a is closed')
  t.equal(closed.nodes.find(({ name }) => name === 'a')?.state, 'closed')
})

test('that a witness or an observer is ready does not mean that writes go on', { timeout }, async (t) => {
  const options = { minConsensus: 1, consistency: 'strong' } as const
  const replicators = { a: options, b: options, w: { ...options, role: 'witness' as const } }
  const cluster = new SimCluster({ seed: 1, names: ['a', 'b', 'w'], replicators })
  cluster.start()
  t.ok(await cluster.run(() => cluster.ready, 60_000))
  cluster.addMachine('o', ['a'], { role: 'observer' }).start()
  t.ok(await cluster.run(() => cluster.ready, 60_000))
  cluster.machine('b').kill()
  const statuses = (): string => ['a', 'w', 'o'].map(name => cluster.machine(name).replicator.status).join()
  const isKnown = (): boolean => ['a', 'w', 'o'].every(name => cluster.machine(name).replicator.stats().live.length === 1)
  const isSettled = (): boolean => cluster.machine('o').replicator.stats().pause === null
  t.ok(await cluster.run(() => isKnown() && isSettled() && statuses() === 'notready,ready,ready', 60_000))
  const told: string[][] = []
  for (const [name, others] of [['a', ['w', 'o']], ['w', ['a']], ['o', ['a']], ['w', []], ['o', []]] as const) {
    const { health, summary } = await lookAt(cluster, name, others)
    told.push([name, health, summary.text.replace(/:.*/, '')])
  }
  t.deepEqual(told, [
    ['a', 'bad', 'Writes on a are blocked'], ['w', 'bad', 'Writes on a are blocked'], ['o', 'bad', 'Writes on a are blocked'],
    // Nobody has told these.
    ['w', 'fair', '1 of 2 members is live'], ['o', 'fair', '1 of 2 members is live']
  ])
})

test('a live member on which writes wait is not well', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 } })
  cluster.start()
  t.ok(await cluster.run(() => cluster.ready, 60_000))
  const c = cluster.machine('c')
  c.kill()
  c.options = { ...c.options, minConsensus: 3 }
  c.start()
  const { replicator } = cluster.machine('a')
  const isBack = (): boolean => c.replicator.status === 'notready' && replicator.stats().live.length === 3
  const goesOn = (name: string): boolean => cluster.machine(name).replicator.status === 'ready' && cluster.machine(name).replicator.stats().pause === null
  t.ok(await cluster.run(() => isBack() && goesOn('a') && goesOn('b'), 60_000))
  const { health, summary, nodes } = await lookAt(cluster, 'a', ['b', 'c'])
  t.equal(health, 'fair')
  t.match(summary.text, /^Writes on c are blocked: minConsensus asks for 3 peers/)
  t.deepEqual(nodes.map(({ health }) => health), ['good', 'good', 'fair'])
})

test('an archive is in trouble if any node finds that, also one that does not write it', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, names: ['a', 'b'] })
  cluster.start()
  t.ok(await cluster.run(() => cluster.ready, 60_000))
  for (const [trouble, expected] of [[{ behindMs: 600_000, behindEntries: 3 }, /3 writes behind/], [{ error: 'denied' }, /has an error: denied/]] as const) {
    for (const others of [[], ['b']]) {
      const { health, remarks } = await lookAt(cluster, 'a', others, '', 'b', trouble)
      t.equal(health, 'fair')
      t.match(remarks.map(({ text }) => text).join(), expected)
    }
  }
})

test('an archive that another node writes is no reason to worry', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, names: ['a', 'b'] })
  cluster.start()
  t.ok(await cluster.run(() => cluster.ready, 60_000))
  const told = async (others: string[], writer: string): Promise<string[]> => {
    const { health, remarks } = await lookAt(cluster, 'a', others, '', writer)
    return [health, ...remarks.map(({ text }) => text)]
  }
  t.deepEqual(await told([], 'b'), ['good', 'A node that did not report may be writing the archive /backup'])
  t.deepEqual(await told(['b'], 'b'), ['good', 'The archive /backup is up to date'])
  t.deepEqual(await told(['b'], 'nobody'), ['fair', 'No node is writing the archive /backup; it is up to date'])
  cluster.addMachine('o', ['a'], { role: 'observer' }).start()
  t.ok(await cluster.run(() => cluster.machine('a').replicator.stats().peers.some(({ observer }) => observer), 60_000))
  t.equal((await told(['b'], 'o'))[0], 'good', 'an observer may write it')
  t.deepEqual(await told(['b', 'o'], 'o'), ['good', 'The archive /backup is up to date'])
})

test('an advisory is shown as a warning, but leaves the health good for scripts that wait for it', { timeout }, async (t) => {
  const cluster = new SimCluster({ seed: 1, names: ['a', 'b', 'c'], replicator: { minConsensus: 1 } })
  t.ok(await cluster.start().run(() => cluster.ready, 60_000))
  const { replicator } = cluster.machine('a')
  const stats = replicator.stats()
  const history = new History(() => stats)
  const foreign = { url: 'http://x/', self: { ...await describeSelf(replicator, history, null), id: 'x', cluster: 'theirs' } }
  const damage = { id: 'b', name: 'b', at: Date.now(), code: 'LEVEL_CORRUPTION', cause: 'A block is bad' }
  const repairs = { at: Date.now(), keys: 1 }
  const cases: Array<[what: string, health: string, scrub: Partial<ScrubStats>, answers?: Answer[]]> = [
    ['a set-aside', 'good', { damage: [{ ...damage, state: 'set-aside' }] }],
    ['a node that damage has stopped', 'fair', { damage: [{ ...damage, state: 'stopped' }] }],
    ['a repair before the start', 'good', { repairs }],
    ['a repair since the start', 'fair', { repairs, repairedKeys: 1, last: null }],
    ['a scrub that was overdue before the start', 'good', { overdue: true, overdueFromEarlierRun: true }],
    ['one that is overdue since', 'fair', { overdue: true }],
    ['a listed node of another cluster', 'good', {}, [foreign]]
  ]
  for (const [what, health, scrub, answers = []] of cases) {
    replicator.stats = () => ({ ...stats, scrub: { ...stats.scrub, ...scrub } })
    const status = report(replicator, await describeSelf(replicator, history, null), history, answers)
    t.deepEqual([status.health, status.remarks.map(({ health }) => health)], [health, ['fair']], what)
    t.match(page(status), /<title>▲/)
  }
})
