/** Each addon's own upstream suite passes under `quorum-level run`: that of abstract-level 1, 2 or 3, or abstract-leveldown 6 or 7. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import { dialectProject, dialects } from '../../support/program/dialects.ts'
import { site } from '../../support/program/machines.ts'

const timeout = 900_000
const flags = ['--level-folder', 'dbs']

const suiteOf = (name: string): string => `
  import { createRequire } from 'node:module'
  import test from 'tape'
  const own = createRequire(process.cwd() + '/')
  const [Level, beside] = [own('${name}'), createRequire(own.resolve('${name}'))]
  const directory = () => fs.mkdtempSync('dbs/db-')
  if (${name.startsWith('leveldown')}) {
    const suite = beside('abstract-leveldown/test')
    suite(suite.common({ test, factory: () => Level(directory()), clear: true, getMany: ${name === 'leveldown-6'} }))
  } else {
    beside('abstract-level/test')({ test, factory: options => new Level.ClassicLevel(directory(), options) })
  }`

for (const name of Object.keys(dialects).filter(name => name !== 'leveldown-6.0')) {
  test(`${name}: the upstream suite passes as on the real addon`, { timeout }, async t => {
    const [supervised, plain] = (await site(t, dialectProject())).machines
    mkdirSync(join(plain.home, 'dbs'))
    const reference = plain.install(suiteOf(name)).plain()
    t.equal(await reference.exited, 0, `the suite passes on the real addon ${reference.stderr.slice(-1000)}`)
    await supervised.adopt([...flags, '--allow-empty'])
    const supervisor = supervised.install(suiteOf(name)).alone({ flags })
    t.match(await supervisor.programEnds(timeout), /exited with code 0/)
    const [expected, actual] = [reference, supervisor].map(({ stdout }) => Number(/^# pass +(\d+)/m.exec(stdout)?.[1]))
    t.same(supervisor.stdout.match(/^not ok.*/gm), null)
    t.ok(Number(expected) > 500, `the suite has ${expected} assertions`)
    t.equal(actual, expected)
    t.ok(supervisor.events('directory-created').length > 20, 'its directories are replicated')
  })
}
