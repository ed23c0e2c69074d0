/** No process of the program outlives its term, whichever of the supervisor's processes stalls or is killed. */
import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import type { Started } from '../../support/program/machines.ts'
import { isAlive, loneMachine, pidOf, trio } from '../../support/program/machines.ts'
import { defer, eventually } from '../../support/toolkit.ts'

const timeout = 600_000
const OPEN = "const db = new ClassicLevel('db'); await db.open()\n"
const UP = "console.log('up', process.pid, 'below', process.ppid)\n"
/** Longer than the guard's limit, which is the default failure timeout and two seconds. */
const STALL_MS = 10_000

const guardOf = async (supervisor: Started): Promise<number> => Number((await supervisor.prints(/below (\d+)/))[1])

function signal (pids: ReadonlyArray<number | undefined>, name: NodeJS.Signals): void {
  for (const pid of pids) if (isAlive(pid as number)) process.kill(pid as number, name)
}

test('the program survives a stall of all machines, but not one of its supervisor alone', { timeout }, async t => {
  const { all, active } = await trio(t, `${OPEN}${UP}stay()`)
  const [pid, guard, supervisors] = [await pidOf(active), await guardOf(active), all.map(({ child }) => child.pid)]
  defer(t, () => { signal([guard], 'SIGCONT') })
  signal([...supervisors, guard], 'SIGSTOP')
  await delay(STALL_MS)
  // The supervisors wake last, which is the worst order.
  signal([guard], 'SIGCONT')
  await delay(1500)
  t.ok(isAlive(pid), 'the stall was no silence')

  signal(supervisors.filter(one => one !== active.child.pid), 'SIGCONT')
  await eventually(() => !isAlive(pid))
  t.ok(await eventually(() => all.some(other => other !== active && other.stdout.includes('up'))), 'another machine has the program')
  signal(supervisors, 'SIGCONT')
})

test('without other members, the program outlasts a stall of its supervisor', { timeout }, async t => {
  const supervisor = (await loneMachine(t)).install(`${OPEN}${UP}stay()`).alone()
  const pid = await pidOf(supervisor)
  supervisor.child.kill('SIGSTOP')
  await delay(STALL_MS)
  t.ok(isAlive(pid))
})

test('a detached job ends with the guard, with the supervisor, and after a kill of both', { timeout }, async t => {
  const machine = (await loneMachine(t)).install(`
    const job = childProcess.spawn('sleep', ['600'], { detached: true, stdio: 'ignore' })
    console.log('job', job.pid); ${UP}`)
  const termFolders = (): string[] => readdirSync(machine.directory).filter(name => name.startsWith('quorum-level-term-'))
  async function start (): Promise<{ supervisor: Started, guard: number, job: number }> {
    const supervisor = machine.alone()
    const [guard, job] = [await guardOf(supervisor), Number((await supervisor.prints(/job (\d+)/))[1])]
    defer(t, () => { signal([job], 'SIGKILL') })
    return { supervisor, guard, job }
  }

  const first = await start()
  process.kill(first.guard, 'SIGKILL')
  t.match(await first.supervisor.programEnds(), /has lost its guard \(SIGKILL\)/)
  await eventually(() => !isAlive(first.job))
  await first.supervisor.stop()
  t.same(termFolders(), [])

  const second = await start()
  await second.supervisor.kill()
  await eventually(() => !isAlive(second.job) && !isAlive(second.guard))
  t.same(termFolders(), [])

  const third = await start()
  signal([third.guard, third.supervisor.child.pid], 'SIGSTOP')
  signal([third.guard], 'SIGKILL')
  await third.supervisor.kill()
  t.ok(isAlive(third.job), 'nobody was left to end it')
  await start()
  t.ok(await eventually(() => !isAlive(third.job)), 'the next supervisor ends it')
  t.equal(termFolders().length, 1)
})

test("a second supervisor on the node's directory leaves the program alone", { timeout }, async t => {
  const machine = await loneMachine(t)
  const first = machine.install(`${OPEN}${UP}stay()`).alone()
  const pid = await pidOf(first)
  const [port] = await freePorts(1)
  const node = ['--name', machine.name, '--bind', '127.0.0.1', '--port', String(port), '--monitor', 'off']
  const { code, stderr } = await machine.command(['run', machine.directory, ...node, '--level', 'db', '--', 'true'])
  t.equal(code, 2)
  t.match(stderr, /lock|in use/i)
  t.ok(isAlive(pid))
})

test('a hung server in a session of its own is killed', { timeout }, async t => {
  const { ending, stdout } = await (await loneMachine(t)).once(`
    if (process.argv[2]) { ${OPEN}console.log(process.pid); block(120_000) }
    else childProcess.spawn(process.execPath, ['app.mjs', 'server'], { detached: true, stdio: 'inherit' })`,
  { flags: ['--level', 'db', '--hang-timeout', '2s'] })
  t.match(ending, /has not turned/)
  t.ok(await eventually(() => !isAlive(Number(stdout)), 20_000))
})

test('a watcher whose program has crashed loses the role, but a server whose job has failed keeps it', { timeout }, async t => {
  const machine = await loneMachine(t)
  const flags = ['--level', 'db', '--hang-timeout', '1s']
  writeFileSync(join(machine.home, 'job.cjs'), "throw new Error('before Level')")
  const watched = await machine.once('', { flags, command: [process.execPath, '--watch', 'job.cjs'] })
  t.match(watched.ending, /has crashed, and was not restarted within 1 s/)
  // The server itself never loads Level.
  writeFileSync(join(machine.home, 'server.mjs'), `import { fork, spawn } from 'node:child_process'
    spawn('sleep', ['5'])
    fork('app.mjs')`)
  const { ending } = await machine.once(`${OPEN}process.exit(1)`, { flags, command: [process.execPath, 'server.mjs', '--watch'] })
  t.match(ending, /exited with code 0/)
})
