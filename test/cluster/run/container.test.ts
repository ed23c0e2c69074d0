/** The supervisor as a container's process 1, and below an entry script that drops root. */
import { chmodSync, cpSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { rootTest } from '../../support/conditional-test.ts'
import type { Started } from '../../support/program/machines.ts'
import { commandPath, loneMachine, STORES_AT_SIGTERM } from '../../support/program/machines.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 600_000
const before = ['unshare', '--pid', '--fork', '--mount-proc', '--kill-child']

const childrenOf = (pid: unknown): number[] => readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean).map(Number)
const firstProcessOf = ({ child }: Started): number => childrenOf(child.pid)[0] as number

rootTest('as process 1, the supervisor stops in order, and the program has its variables', { timeout }, async t => {
  const machine = (await loneMachine(t)).install(`console.log(process.title, process.env['a.b']); ${STORES_AT_SIGTERM}`)
  const supervisor = machine.alone({ before, env: { NODE_OPTIONS: '--title=mine', 'a.b': 'odd' } })
  await supervisor.prints(/up/)
  process.kill(firstProcessOf(supervisor))
  t.equal(await supervisor.exited, 0)
  t.match(supervisor.stdout, /^mine odd\n.*\nstored\n$/)
  t.equal(await machine.alone({ before, command: ['no-such-command'] }).exited, 2, 'a failure keeps its exit code')
})

rootTest('process 1 reaps the orphans of a crashed program', { timeout }, async t => {
  const supervisor = (await loneMachine(t)).install("childProcess.spawn('sleep', ['600']); process.exit(1)").alone({ before })
  await supervisor.until(() => supervisor.events('program-ended').length >= 2)
  t.ok(await eventually(() => childrenOf(firstProcessOf(supervisor)).length <= 1, 20_000))
})

rootTest('a program of another user is told why it cannot reach the supervisor', { timeout }, async t => {
  const machine = await loneMachine(t)
  const executable = join(machine.home, 'command/command.js')
  cpSync(dirname(commandPath()), dirname(executable), { recursive: true })
  chmodSync(join(machine.home, '../..'), 0o755)
  const { supervisor } = await machine.once(`
    fs.copyFileSync(process.report.getReport().sharedObjects.find(path => path.endsWith('.node')), 'level.node')
    childProcess.spawn(process.execPath, ['-e', "require('./level.node')"], { uid: 65534, stdio: 'inherit' })`,
  { executable, flags: ['--level', 'db', '--local', 'level.node'] })
  t.match(supervisor.stderr, /user 65534 may not enter .* Run the supervisor as that user/)
})
