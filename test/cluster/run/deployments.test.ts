/** Release folders, stops that take long, and what the commands then say. */
import { chmodSync, cpSync, existsSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import test from 'tape'
import { APP, commandPath, ENVIRONMENT, loneMachine, pidOf, QUIET_NPM } from '../../support/program/machines.ts'
import { request, service } from '../../support/program/service.ts'
import { statusWhen, untilStandbys } from '../../support/program/status.ts'
import { defer } from '../../support/toolkit.ts'

const timeout = 600_000
const OPEN = "const db = new ClassicLevel('db'); await db.open()\n"

test('a restart and a script follow the link to a new release, with the data, and the old one can go', { timeout }, async t => {
  const [host] = await service(t)
  const { machine } = host
  host.start('alone', { flags: ['--local', './*.log'] })
  await untilStandbys(machine, 0)
  t.equal(await request(host.port, '/put/kept'), 'db1 release 1')
  host.deploy({ code: "fs.writeFileSync('app.log', ''); process.on('SIGUSR2', () => fs.writeFileSync('key', ''))" }, true)
  t.equal((await machine.steer('restart')).code, 0)
  t.same([await request(host.port), await request(host.port, '/keys')], ['db1 release 2', '["kept"]'])
  t.equal((await untilStandbys(machine, 0)).program?.pinnedTo, null, 'a relative --local follows too')
  await host.supervisor.signalProgram('SIGUSR2')
  t.match((await host.supervisor.until(() => host.supervisor.events('pinned')[0])).message, /--file \.\/key /)

  t.equal((await machine.steer('stop')).code, 0)
  host.deploy({}, true)
  writeFileSync(join(host.current, 'migrate'), '#!/bin/sh\npwd -P\n', { mode: 0o755 })
  const { code, stdout } = await machine.command(['exec', machine.directory, '--', './migrate'])
  t.same([code, stdout.endsWith('/releases/3\n')], [0, true])
})

test('a $PWD that names another directory is not followed', { timeout }, async t => {
  const machine = await loneMachine(t)
  for (const PWD of [machine.directory, '/no/such/folder', '.']) {
    t.match((await machine.once(`${OPEN}console.log(process.cwd())`, { env: { PWD } })).stdout, /db1\/app\n$/)
  }
})

test('a machine is a standby only while its working directory and its command exist', { timeout }, async t => {
  const [first, second, third] = await service(t)
  const install = ({ current }: typeof first): void => { writeFileSync(join(current, 'start'), `#!/bin/sh\nexec "${APP.join('" "')}"\n`, { mode: 0o755 }) }
  for (const host of [first, second]) install(host)
  third.start('join', { flags: ['--node-only'] })
  await first.start('join', { command: ['./start'] }).prints(/up/)
  const standby = second.start('join', { command: ['./start'] })
  const faults = [
    [() => { second.prune() }, /working directory \S+current cannot be entered \(ENOENT\)/],
    [() => { chmodSync(join(second.current, 'start'), 0o644) }, /"\.\/start" is no executable file/]
  ] as const
  for (const [strike, reason] of faults) {
    await untilStandbys(first.machine, 1)
    strike()
    const { health, program } = await untilStandbys(first.machine, 0)
    t.same([health, program?.canFailOver], ['fair', false])
    t.match(standby.events('no-standby').at(-1)?.message ?? '', reason)
    second.deploy()
    install(second)
  }
  await untilStandbys(first.machine, 1)
  t.ok(existsSync(join(second.current, 'db/CURRENT')), 'the new release has its placeholder')
  t.equal((await first.machine.steer('switchover')).code, 0)
  t.equal(await request(first.port), 'db2 release 3')
})

test("a machine is no standby once the supervisor's own installation is pruned", { timeout }, async t => {
  const [first, second, third] = await service(t)
  // Beside the original, the copy finds the same packages.
  const copy = `${dirname(commandPath())}-${process.pid}`
  cpSync(dirname(commandPath()), copy, { recursive: true })
  defer(t, () => { rmSync(copy, { recursive: true, force: true }) })
  third.start('join', { flags: ['--node-only'] })
  await first.start().prints(/up/)
  const standby = second.start('join', { executable: join(copy, 'command.js') })
  await untilStandbys(first.machine, 1)
  rmSync(copy, { recursive: true })
  t.equal((await untilStandbys(first.machine, 0)).program?.canFailOver, false)
  t.match(standby.events('no-standby').at(-1)?.message ?? '', /guard\.cjs is gone/)

  await standby.stop()
  second.start()
  await untilStandbys(first.machine, 1)
  t.equal((await first.machine.steer('switchover')).code, 0)
})

test('a program that does not stop is killed at --stop-timeout, and each command says so', { timeout }, async t => {
  const code = "process.on('SIGTERM', () => { console.log('stopping'); if (fs.existsSync('../../quick')) process.exit() })"
  const [host] = await service(t, ['--stop-timeout', '1s'], { code })
  const { machine } = host
  const supervisor = host.start('alone')
  t.equal((await untilStandbys(machine, 0)).program?.stopTimeoutMs, 1000)
  const restart = machine.steer('restart')
  await supervisor.prints(/stopping/)
  t.equal(await request(host.port), 'db1 release 1', 'a caller is held meanwhile')
  t.equal((await restart).code, 0)
  t.match((await restart).text, /had to be killed on db1, because it had not stopped within 1 s.*raise --stop-timeout/)
  t.equal(JSON.parse((await machine.command(['program', 'stop', machine.monitor, '--yes', '--json'])).stdout).wasKilled, true)
  t.same(supervisor.events('program-stopped').map(({ level }) => level), ['warn', 'warn'])
  await statusWhen(machine, ({ events }) => events.some(({ text }) => text.startsWith('The program was killed on db1')))

  writeFileSync(join(machine.home, 'quick'), '')
  for (const action of ['start', 'restart']) t.doesNotMatch((await machine.steer(action)).text, /killed/)
})

test("a stop of over a minute keeps its callers, its target and its last write, by the active machine's limit", { timeout }, async t => {
  const code = `process.once('SIGTERM', async () => {
    console.log('stopping')
    await sleep(Number(fs.existsSync('slow') && fs.readFileSync('slow')))
    await db.put('last ' + (await db.keys().all()).length, '')
    process.exit()
  })`
  const hosts = await service(t, [], { code })
  const [first, second, third] = hosts
  const flags = ['--stop-timeout', '2m']
  first.start('join', { flags })
  third.start('join', { flags: ['--node-only'] })
  await first.supervisor.prints(/up/)
  second.start()
  await statusWhen(first.machine, ({ health }) => health === 'good')
  await third.supervisor.stop()
  third.start('join', { flags })
  await untilStandbys(first.machine, 2)

  writeFileSync(join(first.current, 'slow'), '68000')
  const move = second.machine.steer('switchover', '--to', 'db3')
  await first.supervisor.prints(/stopping/)
  t.same([await request(second.port, '/', timeout), (await move).code], ['db3 release 1', 0])

  await third.supervisor.until(() => first.supervisor.events('program-stopped')[0])
  await first.supervisor.stop()
  writeFileSync(join(third.current, 'slow'), '40000')
  t.same(await Promise.all([second, third].map(({ supervisor }) => supervisor.stop())), [0, 0])
  rmSync(join(third.current, 'slow'))
  for (const host of hosts) host.start()
  await untilStandbys(first.machine, 2)
  t.equal(await request(first.port, '/keys'), '["last 0","last 1"]')
})

test('the log has the process that opens Level below npm, and not that of its job', { timeout }, async t => {
  const machine = await loneMachine(t, ['--level', 'db', '--level', 'jobs'])
  writeFileSync(join(machine.home, 'package.json'), JSON.stringify({ scripts: { start: 'node app.mjs' } }))
  const supervisor = machine.install(`if (process.argv[2]) await new ClassicLevel('jobs').open(); else {
    ${OPEN}childProcess.execFileSync(process.execPath, ['app.mjs', 'job'])
    process.on('SIGHUP', () => console.log('reloaded')); console.log('up', process.pid); stay()
  }`).alone({ command: ['npm', 'start'], env: QUIET_NPM, flags: ['--level', 'db', '--level', 'jobs'] })
  const pid = await pidOf(supervisor)
  await untilStandbys(machine, 0)
  const logged = [...supervisor.stderr.matchAll(/The program runs as process (\d+)/g)].map(([, id]) => Number(id))
  t.same(logged, [supervisor.program, pid])
  process.kill(pid, 'SIGHUP')
  await supervisor.prints(/reloaded/)
})

test('a script finishes although the reader of its output has gone', { timeout }, async t => {
  const machine = await loneMachine(t)
  machine.install(`${OPEN}console.log('found', await db.get('k')); stay()`)
  const supervisor = machine.alone()
  await untilStandbys(machine, 0)
  await machine.steer('stop')
  writeFileSync(join(machine.home, 'script.cjs'), `
    for (let i = 0; i < 100_000; i++) console.log('line', i)
    new (require('classic-level').ClassicLevel)('db').put('k', 'migrated').then(() => { process.exitCode = Number(process.argv[2]) })`)
  for (const code of [7, 0]) {
    const words = [process.execPath, commandPath(), 'exec', machine.directory, '--', 'sh', '-c', 'exec node script.cjs $(cat)']
    const piped = machine.plain(['bash', '-c', `set -o pipefail; echo ${code} | "$@" | head -1`, 'bash', ...words], ENVIRONMENT)
    t.same([await piped.exited, piped.stdout], [code, 'line 0\n'])
  }
  t.equal((await machine.steer('start')).code, 0)
  await supervisor.prints(/found migrated/)
})

test("a configuration file's options reach the program, and --permission is told what it lacks", { timeout }, async t => {
  const machine = await loneMachine(t)
  writeFileSync(join(machine.home, 'node.config.json'), JSON.stringify({ nodeOptions: { 'max-http-header-size': 12_345 } }))
  writeFileSync(join(machine.home, 'package.json'), JSON.stringify({ scripts: { start: 'node --config-file app.mjs' } }))
  const code = `${OPEN}console.log('size', (await import('node:http')).maxHeaderSize)`
  const commands = [
    'node --config-file app.mjs', 'node --experimental-config-file=node.config.json app.mjs',
    'node --experimental-default-config-file app.mjs', 'npm start', 'node --run start', 'node --run=start'
  ]
  for (const command of commands.flatMap(one => [one.split(' '), ['sh', '-c', `${one}; exit $?`]])) {
    t.match((await machine.once(code, { command, env: QUIET_NPM })).stdout, /size 12345/, command.join(' '))
  }

  const permitted = ['node', '--permission', '--allow-addons', '--allow-fs-read=*', '--allow-fs-write=*']
  const { supervisor } = await machine.once(code, { command: [...permitted, 'app.mjs'] })
  t.match(supervisor.stderr, /needs --allow-net/)
  t.match((await machine.once(code, { command: [...permitted, '--allow-net', 'app.mjs'] })).stdout, /size/)
})
