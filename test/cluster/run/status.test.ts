/** The status says where the program runs, and whether it would survive that machine. */
import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'tape'
import type { Machine, Started } from '../../support/program/machines.ts'
import { fill, loneMachine, site, trio } from '../../support/program/machines.ts'
import { statusWhen, textAt, textWhen, untilStandbys } from '../../support/program/status.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 600_000
const OPEN = "await new ClassicLevel('db').open()\n"

const gaugesOf = async (machine: Machine): Promise<string[]> =>
  (await textAt(machine, '/metrics')).match(/(?<=^quorum_level_program_)(running|standbys|pinned) .*/gm) ?? []
const probe = async ({ monitor }: Machine): Promise<number> => (await fetch(`http://${monitor}/activez`, { method: 'HEAD' })).status

test('every member follows the program through a takeover, until the last one has lost the others', { timeout }, async t => {
  const { machines, machines: [db1, db2, db3] } = await site(t)
  await db1.adopt()
  for (const machine of machines) machine.install(`${OPEN}console.log('up'); stay()`)
  const start = (machine: Machine, ...more: string[]): Started =>
    machine.join({ flags: ['--level', 'db', '--monitors', machines.map(({ monitor }) => monitor).join(), ...more] })

  const idle = machines.map(machine => start(machine, '--node-only'))
  const nowhere = await statusWhen(db2, ({ nodes, program }) => nodes.filter(({ live }) => live).length === 3 && program)
  t.same([nowhere.health, nowhere.program?.state], ['bad', 'nowhere'], '--node-only everywhere is not green')
  await textWhen(() => textAt(db2, '/'), /<title>■ db2: The program runs nowhere/)

  const restart = async (i: number): Promise<Started> => await idle[i]!.stop().then(() => start(machines[i]!))
  const first = await restart(0)
  const alone = await untilStandbys(db2, 0)
  t.same([alone.health, alone.program?.machine, alone.program?.canFailOver], ['fair', 'db1', false], 'without a standby')
  const second = await restart(1)
  await untilStandbys(db1, 1)
  const third = await restart(2)
  for (const machine of machines) {
    const { program } = await statusWhen(machine, ({ health, program }) => health === 'good' && program?.standbys.length === 2)
    t.same({ ...program, term: 0 }, {
      state: 'running', problem: '', isOnProbation: false, isRateLimited: false, awaitsRecovery: false, stopTimeoutMs: 30_000, killedTerm: null, machine: 'db1', term: 0, standbys: ['db2', 'db3'], canFailOver: true, pinnedTo: null, isUnused: false, isLoopbackOnly: false, failures: 0, exit: '', movingTo: null, stop: null, oldStandbys: [], blockedStandbys: [], local: []
    })
  }
  const { code, stdout } = await db3.command(['status', db3.monitor])
  t.same([code, /^The program.*/m.exec(stdout)?.[0]], [0, 'The program runs on db1. Standbys: db2, db3'])
  t.same(await Promise.all(machines.map(probe)), [200, 503, 503])
  t.same(await gaugesOf(db1), ['running 1', 'standbys 2', 'pinned 0'])
  t.same(await gaugesOf(db2), ['running 0', 'standbys 2', 'pinned 0'])
  await textWhen(() => textAt(db3, '/'), /data-program="db1".*\n.*active, running.*data-program="db2".*\n.*standby/)

  await first.kill()
  await second.prints(/up/)
  const moved = await statusWhen(db3, ({ program }) => program?.machine === 'db2' && program.state === 'running')
  t.same([moved.health, moved.program?.standbys, moved.program?.canFailOver], ['fair', ['db3'], false], 'two members need each other')
  t.match(await textAt(db3, '/'), /Recent events.*db2 took the program over from db1.*The program started on db1/s)

  await third.kill()
  await second.until(() => second.events('program-stopped')[0])
  const [last, page] = [await statusWhen(db2, () => true), await textAt(db2, '/')]
  t.same([last.health, last.program, await probe(db2), await gaugesOf(db2)], ['bad', null, 503, ['running 0']])
  t.match(page, /The program does not run on this machine/)
  t.doesNotMatch(page, />active\b|standby/i)
})

test('a crash loop is bad even while the program holds the lock, and the status has no path', { timeout }, async t => {
  const machine = await loneMachine(t)
  const supervisor = machine.install(`${OPEN}
    const db = new ClassicLevel('db'), count = Number(fs.existsSync('count') && fs.readFileSync('count'))
    fs.writeFileSync('count', String(count + 1))
    if (count === 0) await new ClassicLevel('private-name').open()
    if (count < 3) process.exit(7)
    stay()`).alone({ flags: ['--level', 'db', '--local', 'count'] })
  const { health, summary, events } = await statusWhen(machine, ({ program }) => program?.failures === 3 && program.state === 'running')
  t.equal(health, 'bad')
  t.match(summary.text, /^The program runs on db1\. It has failed 3 times in a row, last on db1: it has exited with code 7/)
  t.equal(events.filter(({ text }) => text.startsWith('The program failed on db1')).length, 3)
  t.equal((await machine.command(['status', machine.monitor])).code, 1)
  await eventually(() => supervisor.stderr.includes('private-name'))
  t.doesNotMatch(await textAt(machine, '/status.json'), /private-name/)
})

test('a machine whose flags no longer fit the cluster is no standby, until they do', { timeout }, async t => {
  const { machines: [db1], machines, all } = await trio(t, `${OPEN}console.log('up'); stay()`)
  const change = async (...words: string[]): Promise<void> => {
    t.equal((await db1!.command([...words, '--sublevel', 'quorum-level.run'])).code, 0)
  }
  await untilStandbys(db1!, 2)
  await change('put', db1!.monitor, 'declared/added', 'directory')
  const { health, program } = await untilStandbys(db1!, 0)
  t.same([health, program?.canFailOver], ['fair', false])
  const standby = all[machines.findIndex(({ name }) => name !== program?.machine)]!
  t.match((await standby.until(() => standby.events('no-standby')[0])).message, /--level added=PATH/)
  await change('del', db1!.monitor, 'declared/added', '--yes')
  t.equal((await untilStandbys(db1!, 2)).program?.term, program?.term, 'the program has kept running')
})

test('an idle machine with a real LevelDB in the place of its placeholder is no standby', { timeout }, async t => {
  const { machines, all } = await trio(t, `${OPEN}console.log('up'); stay()`)
  const { program } = await untilStandbys(machines[0]!, 2)
  const i = machines.findIndex(({ name }) => name !== program?.machine)
  const [standby, path] = [all[i]!, join(machines[i]!.home, 'db')]
  // The last search that a write has caused is over after 5 s.
  await sleep(6000)
  await fill(`${path}-backup`, { k: 'old' })
  renameSync(path, `${path}-placeholder`)
  renameSync(`${path}-backup`, path)
  t.match((await standby.until(() => standby.events('no-standby')[0])).message, /holds a real LevelDB/)
  await untilStandbys(machines[0]!, 1)
  renameSync(path, `${path}-backup`)
  t.equal((await untilStandbys(machines[0]!, 2)).program?.term, program?.term)
})

test('a machine that cannot write a --file is no standby, and one that cannot have a directory is named', { timeout }, async t => {
  const { machines: [db1, db2, db3] } = await site(t)
  const flags = ['--level-folder', 'dbs', '--file', 'settings/config.json']
  const at = ({ home }: Machine, path: string): string => join(home, path)
  for (const path of [at(db1, 'settings'), at(db2, 'dbs')]) mkdirSync(path)
  for (const path of [at(db1, 'settings/config.json'), at(db2, 'settings'), at(db2, 'dbs/shop')]) writeFileSync(path, 'text')
  await fill(at(db1, 'dbs/shop'), { k: 'v' })
  await db1.adopt(flags)
  for (const machine of [db1, db2]) machine.install("await new ClassicLevel('dbs/shop').open(); console.log('up'); stay()")
  db3.join({ flags: ['--node-only'] })
  await db1.join({ flags }).prints(/up/)
  const standby = db2.join({ flags })
  t.match((await standby.until(() => standby.events('no-standby')[0], 60_000)).message, /cannot write the cluster's file to \S+config\.json/)
  t.same((await statusWhen(db1, ({ program }) => program)).program?.standbys, [])

  rmSync(at(db2, 'settings'))
  const { health, summary, program } = await statusWhen(db1, ({ program }) => program?.canFailOver)
  t.same([health, program?.blockedStandbys], ['fair', ['db2']])
  t.match(summary.text, /Standbys: db2\. On db2, the program could not open a directory/)
  rmSync(at(db2, 'dbs/shop'))
  t.same((await statusWhen(db1, ({ health }) => health === 'good')).program?.blockedStandbys, [])
})
