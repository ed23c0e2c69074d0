/** `quorum-level program` and `exec` beside supervisors of 1.2.0, which take no requests, but obey a stop. */
import test from 'tape'
import { commandPath, isAlive, site } from '../support/program/machines.ts'
import { statusWhen, untilStandbys } from '../support/program/status.ts'
import { releasedSource } from '../support/released.ts'
import { releaseNamed } from '../support/releases.ts'

const timeout = 600_000

test('a holder of 1.2.0 is refused, and a standby of 1.2.0 disturbs no command', { timeout }, async t => {
  const executable = commandPath(releasedSource(releaseNamed('1.2.0')))
  const { machines, machines: [db1, db2, db3] } = await site(t)
  await db1.adopt()
  for (const machine of machines) machine.install("console.log('up with', await new ClassicLevel('db').get('schema')); stay()")
  const old = db1.join({ executable })
  const idle = db3.join({ flags: ['--level', 'db', '--node-only'] })
  await old.prints(/up/)
  const second = db2.join()
  await statusWhen(db3, ({ health }) => health === 'good')
  for (const action of ['stop', 'restart', 'switchover']) {
    t.match((await db3.steer(action)).text, /db1 runs the program with quorum-level 1\.2\.0.*\nNothing was changed/)
  }
  t.match((await db1.steer('stop')).text, /If it has 1\.2\.0.*another node/)
  t.same([(await statusWhen(db3, ({ program }) => program)).program?.stop, isAlive(old.program)], [null, true])
  t.match((await db3.command(['exec', db3.directory, '--', 'true'])).stderr, /no --node-only/)

  await old.stop()
  const standby = db1.join({ executable })
  await statusWhen(db2, ({ program }) => program?.canFailOver)
  await idle.stop()
  const third = db3.join()
  t.same((await untilStandbys(db2, 2)).program?.oldStandbys, ['db1'])
  t.match((await db2.steer('switchover', '--to', 'db3')).text, /db1 has quorum-level 1\.2\.0, and would take over before db3/)
  t.same([(await db2.steer('restart')).code, second.events('program-started').length, standby.program], [0, 2, 0])

  t.equal((await db2.steer('stop')).code, 0)
  t.match(await standby.programEnds(), /stopped is invalid, or from a later version/)
  t.equal(await db3.exec("await new ClassicLevel('db').put('schema', 'new')").exited, 0)
  t.same([standby.program, third.program], [0, 0], 'nobody has started the program')
  t.equal((await db3.steer('start')).code, 0)

  let target = standby
  // Any of them can be the first to get the lock, and 1.2.0 gives it up only when it is stopped.
  if ((await statusWhen(db2, ({ program }) => program?.standbys.length === 2)).program?.machine === 'db1') {
    await standby.stop()
    await untilStandbys(db2, 1)
    target = db1.join({ executable })
    await untilStandbys(db2, 2)
  }
  t.equal((await db2.steer('switchover', '--to', 'db1')).code, 0, 'a switchover to 1.2.0')
  await target.prints(/up with new/)
})
