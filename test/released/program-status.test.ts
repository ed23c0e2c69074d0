/** The status beside supervisors of the last release, which neither report nor know pins and files. */
import test from 'tape'
import { commandPath, site } from '../support/program/machines.ts'
import { statusWhen } from '../support/program/status.ts'
import { releasedSource } from '../support/released.ts'
import { releaseNamed } from '../support/releases.ts'

const timeout = 600_000

test('a supervisor of 1.2.0 is a good holder, no standby for a file, and obeys a pin', { timeout }, async t => {
  const executable = commandPath(releasedSource(releaseNamed('1.2.0')))
  const { machines, machines: [db1, db2, db3] } = await site(t)
  await db1.adopt()
  for (const machine of machines) {
    machine.install("await new ClassicLevel('db').open(); process.on('SIGUSR2', () => fs.writeFileSync('key', '')); console.log('up'); stay()")
  }
  const old = db1.join({ executable })
  db3.join({ flags: ['--level', 'db', '--node-only'] })
  await old.prints(/up/)
  const current = db2.join()
  const { program } = await statusWhen(db3, ({ health }) => health === 'good')
  t.same([program?.state, program?.machine, program?.standbys], ['assigned', 'db1', ['db2']])

  await old.stop()
  await current.prints(/up/)
  const standby = db1.join({ executable })
  await statusWhen(db3, ({ program }) => program?.canFailOver)
  const catalog = (...words: string[]) => db3.command([words[0] as string, db3.monitor, ...words.slice(1), '--sublevel', 'quorum-level.run', '--yes'])
  await catalog('put', 'file/config.json', '{}')
  const published = await statusWhen(db3, ({ program }) => program)
  t.same([published.health, published.program?.standbys], ['fair', []])
  await catalog('del', 'file/config.json')

  process.kill(current.program, 'SIGUSR2')
  await statusWhen(db3, ({ program }) => program?.pinnedTo)
  await current.kill()
  t.match(await standby.programEnds(), /pin is invalid, or from a later version/)
  t.equal(standby.program, 0, 'it has not started the program')
  t.equal((await statusWhen(db3, ({ program }) => program)).program?.state, 'nowhere')
})
