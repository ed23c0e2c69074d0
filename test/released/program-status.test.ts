/** The status beside supervisors of earlier releases. */
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { commandPath, isAlive, site } from '../support/program/machines.ts'
import { statusWhen, untilStandbys } from '../support/program/status.ts'
import { releasedSource } from '../support/released.ts'
import { OLDEST_MIXED, releaseNamed } from '../support/releases.ts'

const timeout = 600_000
const CODE = "await new ClassicLevel('db').open(); console.log('up'); stay()"

test(`this version and ${OLDEST_MIXED} each report the other's program`, { timeout }, async t => {
  const executable = commandPath(releasedSource(releaseNamed(OLDEST_MIXED)))
  const { machines, machines: [db1, db2, db3] } = await site(t)
  await db1.adopt()
  for (const machine of machines) machine.install(CODE)
  const old = db1.join({ executable })
  db3.join({ executable, flags: ['--node-only'] })
  await old.prints(/up/)
  let current = db2.join()
  for (const machine of machines) {
    const { program } = await statusWhen(machine, ({ health }) => health === 'good')
    t.same([program?.state, program?.machine, program?.standbys, program?.oldStandbys], ['running', 'db1', ['db2'], []])
  }

  await old.stop()
  db1.join({ flags: ['--node-only'] })
  // The mark of a killed supervisor expires just before or after the next one looks for it.
  for (let kills = 0; kills < 3; kills++) {
    await current.prints(/up/)
    await delay(1000)
    t.equal((await untilStandbys(db3, 0)).program?.machine, 'db2')
    await current.kill()
    current = db2.join()
  }
})

test('a supervisor of 1.2.0 makes the status bad, and each command refuses', { timeout }, async t => {
  const executable = commandPath(releasedSource(releaseNamed('1.2.0')))
  const { machines, machines: [db1, db2, db3] } = await site(t)
  await db1.adopt()
  const old = db1.install(CODE).join({ executable })
  for (const machine of [db2, db3]) machine.join({ flags: ['--node-only', '--monitors', machines.map(({ monitor }) => monitor).join()] })
  await old.prints(/up/)
  const refusal = /db1 has quorum-level 1\.2\.0, whose 'run' does not work with this release/
  t.equal((await statusWhen(db2, ({ summary }) => refusal.test(summary.text))).health, 'bad')
  for (const action of ['stop', 'restart', 'switchover']) {
    const { code, text } = await db2.steer(action)
    t.equal(code, 2)
    t.match(text, refusal)
  }
  t.same([(await statusWhen(db2, ({ program }) => program)).program?.stop, isAlive(old.program)], [null, true])
})
