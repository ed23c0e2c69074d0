/** `quorum-level program` and `exec` of this version and of the last release, on supervisors of both. */
import test from 'tape'
import { commandPath, site } from '../support/program/machines.ts'
import { untilStandbys } from '../support/program/status.ts'
import { releasedSource } from '../support/released.ts'
import { OLDEST_MIXED, releaseNamed } from '../support/releases.ts'

const timeout = 600_000

test(`the commands of this version and of ${OLDEST_MIXED} steer the supervisors of both`, { timeout }, async t => {
  const released = commandPath(releasedSource(releaseNamed(OLDEST_MIXED)))
  const { machines, machines: [db1, db2, db3] } = await site(t)
  await db1.adopt()
  for (const machine of machines) machine.install("console.log('up with', await new ClassicLevel('db').get('schema')); stay()")
  const all = [db1.join({ executable: released }), db2.join(), db3.join()]

  for (const [version, executable, asked] of [['this version', commandPath(), db1], [OLDEST_MIXED, released, db3]] as const) {
    async function steer (action: string, ...flags: string[]): Promise<void> {
      const { code, stdout, stderr } = await asked.command(['program', action, asked.monitor, '--yes', ...flags], { executable })
      t.equal(code, 0, `${version}: ${[action, ...flags].join(' ')}: ${stdout}${stderr}`)
    }
    for (const target of ['db1', 'db2']) {
      await untilStandbys(asked, 2)
      await steer('switchover', '--to', target)
      await steer('restart')
    }
    await steer('stop')
    t.equal(await asked.exec(`await new ClassicLevel('db').put('schema', '${version}')`, { executable }).exited, 0)
    await steer('start')
    t.ok(all.some(({ stdout }) => stdout.includes(`up with ${version}`)))
  }
  t.same(all.flatMap(one => one.events('program-ended')), [])
})
