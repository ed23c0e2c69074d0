import tape from 'tape'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { describeLastScrub, describeScrub, noScrub, remarksOnScrubs } from '../../../../lib/add-ons/monitor/scrub.ts'
import { deskOf, fill, serve, TOKEN, valuesOf } from '../../../support/admin.ts'
import { plant } from '../../../support/hidden.ts'
import { runCommand } from '../../../support/run-command.ts'
import { cluster, eventually, manual } from '../../../support/toolkit.ts'

const timeout = 120_000
const options = { minConsensus: 1, scrubIntervalMs: Infinity }

tape('the command, the monitor and the metrics show a repair and a dispute', { timeout }, async t => {
  const { a, b, c, nodes } = await cluster(t, options)
  const desk = await deskOf(t)
  const node = await serve(t, monitor(b.replicator, { adminToken: TOKEN }))
  const get = async (path: string): Promise<string> => await (await fetch(`http://${node}/${path}`)).text()
  for (const { replicator } of nodes) replicator.on('error', () => {})
  await fill(a.db, 'k', 10)
  t.doesNotMatch(await get('metrics'), /^quorum_level_scrub_last_timestamp_seconds/m)
  t.match((await runCommand(['status', node])).stdout, /none yet/)

  const clean = await desk.run(`scrub ${node}`)
  t.equal(clean.code, 0)
  t.match(clean.stdout, /compared 10 keys \(70 B\)[^]*No damage was found/)
  t.match(await get(''), /last scrub<\/dt><dd>.* ago, clean/)

  t.match((await desk.run(`scrub ${node} --overwritten`)).stdout, /^No repair has overwritten/)
  await plant(b.replicator, 'k00003', 'wrong')
  const repaired = await desk.run(`scrub ${node}`)
  t.equal(repaired.code, 0)
  t.match(repaired.stdout, /^b +yes +0 +1 +1$[^]*Repaired 1 of 1 damaged key\n {2}"k00003"/m)
  t.equal(await b.db.get('k00003'), 'v')
  t.match((await desk.run(`scrub ${node} --overwritten`)).stdout, /^\d{4}-\S+Z {2}k00003 {2}wrong\n$/)
  const kept = await desk.run(`scrub ${node} --overwritten --json`)
  t.same([kept.code, valuesOf(kept).map(({ kind, key, value }) => [kind, key, value])], [0, [['value', 'k00003', 'wrong']]])
  t.match(await get('metrics'), /^quorum_level_scrub_damaged_keys 1$[^]*^quorum_level_scrub_repaired_keys_total 1$/m)
  t.match(await get('metrics'), /^quorum_level_scrub_checked_timestamp_seconds \d[^]*^quorum_level_scrub_repaired_timestamp_seconds \d/m)
  const status = await runCommand(['status', node])
  t.equal(status.code, 1)
  t.match(status.stdout, /b had 1 damaged key since its start, now repaired[^]*ago, 1 bad key/)

  await plant(b.replicator, 'k00004', 'one')
  await plant(c.replicator, 'k00004', 'another')
  const disputed = await desk.run(`scrub ${node} --json`)
  const [{ complete, disputedKeys, differingKeys }] = valuesOf(disputed)
  t.same([disputed.code, complete, disputedKeys, differingKeys], [1, true, 1, ['k00004']])
  t.equal(JSON.parse(await get('status.json')).health, 'bad')
  t.match(await get('metrics'), /^quorum_level_scrub_disputed_keys 1$/m)

  await a.db.put('k00004', 'decided')
  const lines: string[] = []
  await manual('docs/recovery.md').run('scrub', { ...b, console: { log: (line: string) => lines.push(line) } })
  t.same(lines, ['10 keys compared, 0 repaired, 0 disputed'])
  t.ok(await eventually(async () => JSON.parse(await get('status.json')).health === 'good'), 'a clean scrub ends it')
  t.match(await get('status.json'), /b had 1 damaged key/, 'but the remark stays')
  t.match((await desk.run(`scrub ${node} --acknowledge`)).stdout, /Acknowledged 1 warning/)
  t.ok(await eventually(async () => !(await get('status.json')).includes('b had')), 'until it is acknowledged')

  await c.db.close()
  const partial = await desk.run(`scrub ${node}`)
  t.equal(partial.code, 1)
  t.match(partial.stdout, /incomplete: c was not compared/)
})

tape('the monitor warns of a scrub that is overdue, and bears with nodes that know none', { timeout }, async t => {
  const scrub = { ...describeScrub(noScrub), agoMs: 3 * 86_400_000, overdue: true }
  t.same(remarksOnScrubs([{ name: 'a', self: { scrub } }, { name: 'b', self: {} }, { name: 'c', self: null }]), [
    { health: 'fair', text: 'A scrub of a is overdue: the last one ended 72 h ago' }
  ])
})

tape('the monitor tells of scrubs and repairs from before a restart', { timeout }, async t => {
  const hoursAgo = (hours: number): number => Date.now() - hours * 3_600_000
  const remarksOf = (stats: Partial<typeof noScrub>): string[] =>
    remarksOnScrubs([{ name: 'a', self: { scrub: describeScrub({ ...noScrub, ...stats }) } }])
      .map(({ health, text }) => `${health}: ${text.replace(/: check.*/, '')}`)
  const repaired = (hours: number, checkedHours: number): string[] =>
    remarksOf({ repairs: { keys: 2, at: hoursAgo(hours) }, checkedAt: hoursAgo(checkedHours) })
  t.same(repaired(2, 1), ['fair: a had 2 damaged keys, now repaired'], 'the scrub after a start does not end the warning')
  t.same(repaired(30, 31), ['fair: a had 2 damaged keys, now repaired'])
  t.same(repaired(30, 1), ['good: a had 2 damaged keys, now repaired'])
  t.same(remarksOf({ repairedKeys: 1 }), ['fair: a had 1 damaged key since its start, now repaired'], 'an older node')
  t.same(remarksOf({ overdue: true, checkedAt: hoursAgo(72) }), ['fair: A scrub of a is overdue: the last one began 72 h ago'])
  t.equal(describeLastScrub(describeScrub({ ...noScrub, checkedAt: hoursAgo(72) })), '72 h ago, before startup')
})

tape('below level 4, the monitor does not call data clean that were not compared', { timeout }, async t => {
  const { a } = await cluster(t, { ...options, level: 3 })
  const node = await serve(t, monitor(a.replicator))
  await a.replicator.scrub()
  t.match((await runCommand(['status', node])).stdout, /ago, files clean, not compared/)
})
