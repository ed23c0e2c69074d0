/** `quorum-level program` moves, restarts, stops and starts the program, and reports only what it has seen. */
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import test from 'tape'
import type { Test } from 'tape'
import type { Machine, Started } from '../../support/program/machines.ts'
import { isAlive, loneMachine, site } from '../../support/program/machines.ts'
import { statusWhen, textAt, textWhen, untilStandbys } from '../../support/program/status.ts'
import { defer } from '../../support/toolkit.ts'

const timeout = 600_000
const flags = ['--level', 'db', '--local', 'slow', '--local', 'broken']
/** Counts its stops, with a write after SIGTERM. The file `slow` delays the stop, and `broken` ends the program. */
const COUNTS_STOPS = `const db = new ClassicLevel('db'), stops = Number(await db.get('stops') ?? 0)
  process.once('SIGTERM', async () => {
    console.log('stopping')
    while (fs.existsSync('slow')) await sleep(20)
    await db.put('stops', String(stops + 1))
    process.exit()
  })
  if (fs.existsSync('broken')) setTimeout(() => process.exit(5), 300)
  console.log('up after', stops); stay()`

/** db1 runs the program, and db2 is the first standby. */
async function inOrder (t: Test): Promise<{ machines: [Machine, Machine, Machine], all: [Started, Started, Started] }> {
  const { machines, machines: [db1, db2, db3] } = await site(t)
  await db1.adopt()
  for (const machine of machines) machine.install(COUNTS_STOPS)
  const [first, idle] = [db1.join({ flags }), db3.join({ flags: [...flags, '--node-only'] })]
  await first.prints(/up/)
  const second = db2.join({ flags })
  await statusWhen(db1, ({ health }) => health === 'good')
  await idle.stop()
  const third = db3.join({ flags })
  await untilStandbys(db1, 2)
  return { machines, all: [first, second, third] }
}

const startsOf = (all: Started[]): string[] => all.map(({ stdout }) => (stdout.match(/(?<=up after )\d+/g) ?? []).join())
const running = (all: Started[]): boolean[] => all.map(({ program }) => program !== 0 && isAlive(program))
const place = ({ home }: Machine, name: string): (() => void) => {
  writeFileSync(join(home, name), '')
  return () => { rmSync(join(home, name)) }
}

test('a switchover and a restart keep the last write, and start the program only on the target', { timeout }, async t => {
  const { machines: [db1, db2, db3], all } = await inOrder(t)
  const moved = await db2.steer('switchover', '--to', 'db3')
  t.equal(moved.code, 0)
  t.match(moved.text, /^The program runs on db3\. Standbys: db[12]/)
  t.same(startsOf(all), ['0', '', '1'], 'the first standby has left its turn to the target')
  t.equal((await db1.steer('restart')).code, 0)
  t.same(startsOf(all), ['0', '', '1,2'])
  // Both have queued again, in either order.
  const [next = '', last = ''] = (await untilStandbys(db3, 2)).program?.standbys ?? []
  const { code, text } = await db3.steer('switchover', '--json')
  t.same([code, JSON.parse(text).program.machine, JSON.parse(text).failure], [0, next, null], 'by default to the first standby')
  t.equal((await db1.steer('switchover', '--to', next)).code, 0, 'a repeated switchover changes nothing')
  await untilStandbys(db1, 2)
  const unknown = await db1.steer('switchover', '--to', 'db9')
  t.equal(unknown.code, 2)
  t.match(unknown.text, new RegExp(`'db9' is no standby.*Standbys: ${last}, db3.*\nNothing was changed`))
  t.same([startsOf(all), running(all)], next === 'db1'
    ? [['0,3', '', '1,2'], [true, false, false]]
    : [['0', '3', '1,2'], [false, true, false]])
  t.same(all.flatMap(one => one.events('program-ended')), [], 'none of this is a failure')
})

test('an interrupted switchover finishes, and a second one is refused meanwhile', { timeout }, async t => {
  const { machines: [db1, db2, db3], all } = await inOrder(t)
  const release = place(db1, 'slow')
  const moving = db1.start(['program', 'switchover', db1.monitor, '--to', 'db3'])
  await all[0].prints(/stopping/)
  await moving.kill()
  const { program } = await statusWhen(db2, ({ program }) => program?.state === 'stopping')
  t.equal(program?.movingTo, 'db3')
  await textWhen(() => textAt(db2, '/'), /The program is stopping on db1\. A switchover to db3 is in progress/)
  for (const words of [['switchover', '--to', 'db2'], ['restart']] as const) {
    t.match((await db2.steer(words[0], ...words.slice(1))).text, /switchover to db3 is in progress.*\nNothing was changed/)
  }
  release()
  await all[2].prints(/up/)
  t.equal((await untilStandbys(db2, 2)).program?.movingTo, null)
  t.same(startsOf(all), ['0', '', '1'])

  // The program stops only when one command has ended, so the two overlap.
  const again = place(db3, 'slow')
  const both = ['db1', 'db2'].map(name => db2.steer('switchover', '--to', name))
  t.equal((await Promise.race(both)).code, 2)
  again()
  const successes = (await Promise.all(both)).map(({ code }) => code === 0)
  t.same([...successes, false], running(all), 'of two at once, only the one that has its result succeeds')
})

test('a switchover fails if its target dies, if the program fails there, or if a stop overtakes it', { timeout }, async t => {
  const { machines: [db1, db2, db3], all } = await inOrder(t)
  const release = place(db1, 'slow')
  const moving = db1.steer('switchover', '--to', 'db3')
  await all[0].prints(/stopping/)
  await all[2].kill()
  release()
  const lost = await moving
  t.equal(lost.code, 1)
  t.match(lost.text, /^The switchover to db3 has failed: db3 was not live \(not connected\)\. The program runs on db2/)

  db3.join({ flags })
  await untilStandbys(db1, 2)
  place(db1, 'broken')
  const broken = await db2.steer('switchover', '--to', 'db1')
  t.equal(broken.code, 1)
  t.match(broken.text, /^The switchover to db1 has failed\. The program runs on db3.*last on db1: it has exited with code 5/)

  await statusWhen(db1, ({ program }) => program?.standbys.includes('db2'))
  const finish = place(db3, 'slow')
  const overtaken = db1.steer('switchover', '--to', 'db2')
  await statusWhen(db1, ({ program }) => program?.state === 'stopping')
  const stopping = db2.steer('stop')
  const { code, text } = await overtaken
  t.equal(code, 1, 'it ends before the program has stopped')
  t.match(text, /^Another command has stopped the program\. The program is stopping on db3/)
  finish()
  t.equal((await stopping).code, 0)
  t.equal(startsOf(all)[1], '1', 'the target has not started it')
})

test('a stop lasts through kills of all machines, until a start', { timeout }, async t => {
  const { machines, machines: [db1, db2, db3], all } = await inOrder(t)
  const unconfirmed = await db1.command(['program', 'stop', db1.monitor])
  t.same([unconfirmed.code, running(all)], [2, [true, false, false]], 'it needs a confirmation')
  t.same((await Promise.all([db2.steer('stop'), db3.steer('stop')])).map(({ code }) => code), [0, 0])
  t.same(running(all), [false, false, false])
  await Promise.all(all.map(one => one.kill()))
  const later = machines.map(machine => machine.join({ flags }))
  for (const one of later) await one.until(() => one.events('no-standby')[0])
  const { health, program } = await statusWhen(db3, ({ program }) => program)
  t.same([health, program?.state, program?.standbys, program?.canFailOver], ['bad', 'stopped', [], false])
  await textWhen(async () => (await db1.command(['status', db1.monitor])).stdout, /The program is stopped since/)
  await textWhen(() => textAt(db2, '/'), /data-program="db1".*\n.*stopped/)
  t.match((await db1.steer('restart')).text, /The program is stopped.*program start.*\nNothing was changed/)
  t.same(startsOf(later), ['', '', ''])
  t.equal((await db3.steer('start')).code, 0)
  t.same([startsOf(later).join(''), running(later).filter(Boolean).length], ['1', 1])
  t.equal((await db1.steer('start')).code, 0, 'a repeated start changes nothing')
  t.equal(startsOf(later).join(''), '1')
})

test('a stop waits until a frozen machine can no longer write', { timeout }, async t => {
  const { machines: [, db2], all } = await inOrder(t)
  t.equal((await db2.steer('switchover', '--to', 'db3')).code, 0)
  all[2].child.kill('SIGSTOP')
  await statusWhen(db2, ({ program }) => program?.state === 'running' && program.machine !== 'db3')
  t.equal((await db2.steer('stop')).code, 0)
  const before = await db2.command(['get', db2.monitor, 'stops', '--sublevel', 'db'])
  all[2].child.kill('SIGCONT')
  await all[2].until(() => all[2].events('no-standby')[0])
  t.same(await db2.command(['get', db2.monitor, 'stops', '--sublevel', 'db']), before)
  t.same(running(all), [false, false, false])
})

test('on one machine: a start that does not last, wrong words, and a wrong token', { timeout }, async t => {
  const machine = await loneMachine(t)
  const supervisor = machine.install(COUNTS_STOPS).alone({ flags })
  await supervisor.prints(/up/)
  await untilStandbys(machine, 0)
  for (const [words, pattern] of [
    [['switchover'], /No machine could take over/],
    [['swichover'], /no action 'swichover'.*'switchover'/],
    [['restart', '--to', 'db1'], /--to is only for switchover/],
    [['stop', '--force'], /--force is only for start/]
  ] as const) {
    const { code, text } = await machine.steer(words[0], ...words.slice(1))
    t.equal(code, 2)
    t.match(text, pattern)
  }
  const env = { QUORUM_LEVEL_ADMIN_TOKEN: 'another-token-than-that-of-the-admin' }
  for (const action of ['stop', 'restart']) t.equal((await machine.command(['program', action, machine.monitor, '-y'], { env })).code, 2)
  t.same(startsOf([supervisor]), ['0'])

  t.equal((await machine.steer('stop')).code, 0)
  const repair = place(machine, 'broken')
  const { code, text } = await machine.steer('start')
  t.equal(code, 1)
  t.match(text, /^The program does not stay running\..*it has exited with code 5/)
  t.equal((await machine.steer('stop')).code, 0, 'a crash loop can be stopped')
  repair()
  t.equal((await machine.steer('start')).code, 0)
})

test('a command waits for a node that cannot tell for a moment where the program runs', { timeout }, async t => {
  const machine = await loneMachine(t)
  const supervisor = machine.install(COUNTS_STOPS).alone({ flags })
  await supervisor.prints(/up/)
  await untilStandbys(machine, 0)
  // A node gives this status during a takeover, and if its read of the records takes over half a second.
  let blindLooks = 0
  const proxy = createServer((incoming, outgoing) => {
    const { url, method, headers } = incoming
    incoming.pipe(request(`http://${machine.monitor}${url}`, { method, headers }, reply => {
      if (url !== '/status.json' || blindLooks-- <= 0) reply.pipe(outgoing.writeHead(reply.statusCode as number, reply.headers))
      else void json(reply).then(status => outgoing.end(JSON.stringify({ ...status as object, program: null })))
    }))
  }).listen(0, '127.0.0.1')
  defer(t, () => proxy.close())
  await once(proxy, 'listening')
  for (const action of ['restart', 'stop', 'start']) {
    blindLooks = 2
    const { code, stderr } = await machine.command(['program', action, `127.0.0.1:${(proxy.address() as AddressInfo).port}`, '--yes'])
    t.equal(code, 0, `${action} ${stderr}`)
  }
  t.same(startsOf([supervisor]), ['0,1,2'])
})
