/** The lease under which a program repeats its reads also holds beside a supervisor of the last release. */
import test from 'tape'
import { commandPath, isAlive, site } from '../support/program/machines.ts'
import { pollingWriter } from '../support/program/polling.ts'
import { statusWhen } from '../support/program/status.ts'
import { releasedSource } from '../support/released.ts'
import { OLDEST_MIXED, releaseNamed } from '../support/releases.ts'
import { defer, eventually } from '../support/toolkit.ts'

const timeout = 600_000

test(`the program of a frozen supervisor reads nothing stale after a successor of ${OLDEST_MIXED} has written`, { timeout }, async t => {
  const executable = commandPath(releasedSource(releaseNamed(OLDEST_MIXED)))
  const { machines, machines: [db1, db2, db3] } = await site(t)
  const { code } = await pollingWriter(t)
  await db1.adopt()
  for (const machine of machines) machine.install(code)
  const first = db1.join()
  db3.join({ flags: ['--level', 'db', '--node-only'] })
  await first.prints(/polls/)
  const successor = db2.join({ executable })
  await statusWhen(db3, ({ program, health }) => health === 'good' && program?.canFailOver)
  first.child.kill('SIGSTOP')
  defer(t, () => { first.child.kill('SIGCONT') })
  await successor.prints(/polls/)
  first.child.kill('SIGCONT')
  await eventually(() => !isAlive(first.program), 120_000)
  t.doesNotMatch(first.stdout + successor.stdout, /stale/)
})
