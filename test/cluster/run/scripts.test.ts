/** `quorum-level exec` runs a script once, in place of the stopped program, and a failed one is not served. */
import { createHash, randomBytes } from 'node:crypto'
import { mkdirSync, renameSync, statSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import type { Test } from 'tape'
import type { Machine, Started } from '../../support/program/machines.ts'
import { isAlive, loneMachine, pidOf, trio } from '../../support/program/machines.ts'
import { statusWhen, textAt, textWhen, untilStandbys } from '../../support/program/status.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 600_000
const OPEN = "const db = new ClassicLevel('db'); await db.open()\n"
const SERVES = `${OPEN}console.log('up with', await db.get('schema')); stay()`
/** Counts its runs, and waits for the end of its input before its last write. */
const MIGRATES = `${OPEN}await db.put('runs', String(Number(await db.get('runs') ?? 0) + 1))
  await db.put('schema', 'half')
  process.on('SIGTERM', () => process.exit(0))
  console.log('up', process.pid)
  if (String(await process.stdin.toArray()) === 'fail') process.exit(9)
  await db.put('schema', 'new')`

async function valueOf (machine: Machine, key: string): Promise<string> {
  return (await machine.command(['get', machine.monitor, key, '--sublevel', 'db'])).stdout.trim()
}

async function stoppedMachine (t: Test, env = {}): Promise<{ machine: Machine, supervisor: Started }> {
  const machine = await loneMachine(t)
  const supervisor = machine.install(SERVES).alone({ env })
  await untilStandbys(machine, 0)
  const refused = machine.exec(`${OPEN}await db.put('schema', 'early')`)
  t.equal(await refused.exited, 2)
  t.match(refused.stderr, /The script was not started\. The program is not stopped/)
  t.equal((await machine.steer('stop')).code, 0)
  return { machine, supervisor }
}

test("a script gets the program's folder and environment, and the caller's input, output and exit code", { timeout }, async t => {
  const { machine, supervisor } = await stoppedMachine(t, { OF_PROGRAM: 'yes' })
  const facts = machine.exec(`${OPEN}db.put('schema', 'unawaited')
    console.log(process.cwd(), process.env.OF_PROGRAM, process.env.QUORUM_LEVEL_ADMIN_TOKEN); console.error('a warning'); process.exit(0)`, { cwd: '/' })
  t.same([await facts.exited, facts.stdout, facts.stderr], [0, `${machine.home} yes undefined\n`, 'a warning\n'])
  t.equal(await valueOf(machine, 'schema'), 'unawaited')
  t.doesNotMatch(supervisor.stdout + supervisor.stderr, /a warning/)

  const bytes = randomBytes(20 * 2 ** 20)
  const copy = machine.start(['exec', machine.directory, '--', 'cat'], { hasInput: true })
  const hash = createHash('sha256')
  copy.child.stdout?.removeAllListeners('data').setEncoding('latin1').on('data', text => hash.update(text, 'latin1'))
  copy.child.stdin?.end(bytes)
  t.same([await copy.exited, hash.digest('hex')], [0, createHash('sha256').update(bytes).digest('hex')], 'any bytes pass both ways')

  const deaf = machine.exec('process.exit(42)', { hasInput: true })
  deaf.child.stdin?.on('error', () => {}).write(bytes)
  t.equal(await deaf.exited, 42, 'it ends although its input has not')
  const parent = machine.start(['exec', machine.directory, '--', 'sh', '-c', 'sleep 600 & echo up $!'])
  t.same([await parent.exited, isAlive(await pidOf(parent))], [0, false], 'none of its processes stays')

  const detached = machine.exec("console.log('up', process.pid); await process.stdin.toArray(); process.on('SIGUSR2', () => process.exit(0)); console.log('waits'); stay()",
    { before: ['sh', '-c', 'exec "$@" 0>/dev/null', '-'] })
  await detached.prints(/waits/)
  detached.child.kill('SIGHUP')
  process.kill(await pidOf(detached), 'SIGUSR2')
  t.equal(await detached.exited, 0, 'as under nohup: the input cannot be read, and the terminal hangs up')

  const undeclared = machine.exec("await new ClassicLevel('other').open()")
  t.equal(await undeclared.exited, 2)
  t.match(undeclared.stderr, /The script was ended\..*other/)
  const writer = machine.exec("fs.writeFileSync('report.txt', '')")
  t.equal(await writer.exited, 0)
  t.match(writer.stderr, /pinned to this machine.*report\.txt/, "the supervisor's warnings reach the caller")
  t.equal(supervisor.events('program-started').length, 1)
})

test('exec says what is wrong with its words, and only the owner can reach the socket', { timeout }, async t => {
  const { machine, supervisor } = await stoppedMachine(t)
  for (const [words, pattern] of [
    [[machine.directory], /Put the script's command after --/],
    [[machine.directory, 'node', 'migrate.js'], /The script's command goes after --/],
    [[machine.monitor, '--', 'true'], /exec takes no address/],
    [[machine.home, '--', 'true'], /No supervisor takes scripts in/],
    [[machine.directory, '--', 'migrate.js'], /was not started.*Put 'node' before a script/]
  ] as const) {
    const { code, stderr } = await machine.command(['exec', ...words])
    t.equal(code, 2)
    t.match(stderr, pattern)
  }
  t.equal((await statusWhen(machine, ({ program }) => program)).program?.stop?.failure, '', 'a refusal is no failure')
  t.equal(statSync(join(machine.directory, 'quorum-level-exec')).mode & 0o777, 0o700)

  await supervisor.kill()
  t.match((await machine.command(['exec', machine.directory, '--', 'true'])).stderr, /No supervisor.*ECONNREFUSED/)
  const long = join(machine.directory, '..', 'a-path-that-is-too-long-for-a-socket'.repeat(4))
  mkdirSync(long)
  renameSync(machine.directory, join(long, 'node'))
  const moved = Object.assign(machine, { directory: join(long, 'node') }).alone()
  await moved.until(() => moved.events('no-standby')[0])
  t.equal(await machine.exec('').exited, 0, 'after a kill, and with a long path')
})

test('a failed script is not served, and neither start nor another script can cut in', { timeout }, async t => {
  const { machines, all } = await trio(t, SERVES)
  const [db1, db2, db3] = machines as [Machine, Machine, Machine]
  await untilStandbys(db1, 2)
  await db1.steer('stop')
  const script = db2.exec(MIGRATES, { hasInput: true })
  await script.prints(/up/)
  await textWhen(() => textAt(db3, '/'), /A script runs on db2.*data-program="db2"[^\n]*\n[^\n]*runs a script/s)
  for (const flags of [[], ['--force']]) t.match((await db1.steer('start', ...flags)).text, /A script is running on db2.*\nNothing was changed/)
  for (const machine of [db2, db3]) {
    const second = machine.exec(MIGRATES)
    t.equal(await second.exited, 2)
    t.match(second.stderr, /not started\. Another script is running on db2/)
  }
  t.equal((await db3.steer('stop')).code, 0, 'a second stop keeps the record of the script')
  script.child.stdin?.end('fail')
  t.equal(await script.exited, 9)
  t.equal(await db1.exec('').exited, 0)
  const refused = await db3.steer('start')
  t.equal(refused.code, 2, 'the success of another script does not count')
  t.match(refused.text, /A script has failed on db2: it has exited with code 9/)
  t.doesNotMatch(await textAt(db1, '/status.json'), /ClassicLevel/, 'the status has no words of the command')
  t.equal(await valueOf(db1, 'runs'), '1')

  t.equal(await db3.exec(MIGRATES).exited, 0)
  t.equal((await db1.steer('start')).code, 0, 'the success of the same command does')
  t.same(all.flatMap(({ stdout }) => stdout.match(/(?<=up with ).*/g) ?? []).sort(), ['new', 'undefined'])
})

test('of scripts and a start at once, the program never begins on the data of a failed one', { timeout }, async t => {
  const { machines, all } = await trio(t, SERVES)
  const [db1] = machines as [Machine]
  await untilStandbys(db1, 2)
  await db1.steer('stop')
  const scripts = [db1, ...machines].map(machine => machine.exec(MIGRATES, { hasInput: true }))
  const started = await db1.steer('start')
  await eventually(() => scripts.every(one => one.hasExited || one.stdout.includes('up')), 120_000)
  const begun = scripts.filter(({ stdout }) => stdout.includes('up'))
  for (const one of begun) one.child.stdin?.end('fail')
  const codes = await Promise.all(scripts.map(({ exited }) => exited))
  t.same(codes.sort(), started.code === 0 ? [2, 2, 2, 2] : [2, 2, 2, 9], started.text)
  t.notOk(all.some(({ stdout }) => stdout.includes('half')))
})

test('a script that loses its caller, its supervisor or its term has failed, and never runs again', { timeout }, async t => {
  const { machines, all } = await trio(t, SERVES)
  const [db1, db2] = machines as [Machine, Machine]
  await untilStandbys(db1, 2)
  await db1.steer('stop')
  let supervisor = all[1] as Started
  const faults: Record<string, (script: Started) => unknown> = {
    'Ctrl-C': script => script.child.kill('SIGINT'),
    'a killed caller': script => script.kill(),
    'a stopped supervisor': () => supervisor.stop(),
    'a killed supervisor': () => supervisor.kill(),
    async 'a frozen supervisor' () {
      supervisor.child.kill('SIGSTOP')
      await statusWhen(db1, ({ program }) => program?.stop?.failure)
      supervisor.child.kill('SIGCONT')
    }
  }
  let runs = 0
  for (const [name, fault] of Object.entries(faults)) {
    const script = db2.exec(MIGRATES, { hasInput: true })
    const pid = await pidOf(script)
    await fault(script)
    t.equal(await script.exited, name === 'a killed caller' ? 'SIGKILL' : 2, `${name}: ${script.stderr}`)
    await eventually(() => !isAlive(pid), 60_000)
    if (supervisor.hasExited) supervisor = db2.join()
    await supervisor.until(() => supervisor.events('no-standby')[0])
    await statusWhen(db2, ({ program }) => program?.state === 'stopped' && program.stop?.failure)
    t.match((await db1.steer('start')).text, /A script has failed on db2/)
    t.same([await valueOf(db1, 'runs'), await valueOf(db1, 'schema')], [String(++runs), 'half'])
  }
  t.equal((await db1.steer('start', '--force')).code, 0)
  t.equal(await valueOf(db1, 'runs'), String(runs))
})

test('a script runs only where the program could', { timeout }, async t => {
  const { machines, all, active } = await trio(t, `${OPEN}fs.writeFileSync('key', ''); console.log('up'); stay()`)
  const pinned = machines[all.indexOf(active)] as Machine
  const other = machines.find(machine => machine !== pinned) as Machine
  await other.steer('stop')
  const refused = other.exec('')
  t.equal(await refused.exited, 2)
  t.match(refused.stderr, new RegExp(`not started\\. The program is pinned to ${pinned.name}`))
  t.equal(await pinned.exec('').exited, 0)
})
