/** Whoever starts a script in the wrong way is told of `quorum-level exec`. */
import { join } from 'node:path'
import test from 'tape'
import { fill, plainEntries, site } from '../../support/program/machines.ts'

const timeout = 600_000

test('the error of an adopted or a new directory names exec, and so does the log of run', { timeout }, async t => {
  const [machine] = (await site(t)).machines
  const flags = ['--level', 'adopted', '--level', 'new']
  await fill(join(machine.home, 'adopted'), { k: 'v' })
  await machine.adopt([...flags, '--allow-empty'])
  const { ending } = await machine.once("await new ClassicLevel('new').open()", { flags })
  t.match(ending, /exited with code 0.*only once, use 'quorum-level exec'/)
  for (const name of ['adopted', 'new']) {
    t.match(String(await plainEntries(join(machine.home, name))), /start-the-program-with-quorum-level-run.*quorum-level exec/)
  }
})
