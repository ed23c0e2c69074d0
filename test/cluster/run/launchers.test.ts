/** The program below real launchers, which this test fetches with npm. */
import { writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import test from 'tape'
import type { Test } from 'tape'
import { installFromNpm } from '../../support/from-npm.ts'
import type { Machine, Start } from '../../support/program/machines.ts'
import { isAlive, loneMachine, pidOf, QUIET_NPM } from '../../support/program/machines.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 600_000
const HEAP = '--max-old-space-size=333'
/** pm2 stops its application with SIGINT. nodemon sends that signal twice, with or without a supervisor. */
const SERVER = `const db = new (require('classic-level').ClassicLevel)('db')
  const stop = () => setTimeout(() => db.put('k', process.env.RUN).then(() => process.exit()), 500)
  process.once('SIGTERM', stop).on('SIGINT', stop).once('SIGHUP', () => { throw new Error('a crash') })
  db.get('k').then(value => console.log('found', value, 'up', process.pid))
  setInterval(() => {}, 1000)`

const files = {
  'server.cjs': SERVER,
  'package.json': JSON.stringify({
    license: 'MIT',
    scripts: { start: `NODE_OPTIONS=${HEAP} node server.cjs`, direct: 'exec node server.cjs', idle: 'node server.cjs; sleep 600' }
  }),
  'fork.json': JSON.stringify({ script: 'server.cjs', env: { NODE_OPTIONS: HEAP } }),
  'cluster.json': JSON.stringify({ script: 'server.cjs', exec_mode: 'cluster', instances: 1, env: { NODE_OPTIONS: HEAP } })
}

async function launcherMachine (t: Test): Promise<{ machine: Machine, start: (line: string, RUN?: string) => Start }> {
  const tools = installFromNpm('launchers-1', ['nodemon@3.1.15', 'pm2@7.0.4', 'pnpm@10.34.11', 'yarn@1.22.22'])
  const machine = await loneMachine(t)
  for (const [name, text] of Object.entries(files)) writeFileSync(join(machine.home, name), text)
  const HOME = join(machine.home, '../home')
  const env = {
    ...QUIET_NPM,
    HOME,
    PATH: [join(tools, 'node_modules/.bin'), process.env.PATH].join(delimiter),
    // These keep the launchers from contacting their makers.
    NO_UPDATE_NOTIFIER: '1',
    YARN_DISABLE_SELF_UPDATE_CHECK: 'true',
    PM2_DISCRETE_MODE: 'true',
    PM2_DISABLE_VERSION_CHECK: 'true',
    PM2_NO_INTERACTION: 'true'
  }
  const flags = ['--level', 'db', '--local', HOME, '--hang-timeout', '3s']
  return { machine, start: (line, RUN = '') => ({ command: line.split(' '), env: { ...env, RUN }, flags }) }
}

const lines = [
  'yarn --offline start', 'yarn --offline direct', 'pnpm start', 'pnpm run direct', 'nodemon server.cjs',
  'pm2-runtime fork.json', 'pm2-runtime cluster.json'
]

test('below each launcher, the last write of a stop is replicated, and a kill of the supervisor leaves no server', { timeout }, async t => {
  const { machine, start } = await launcherMachine(t)
  for (const [i, line] of lines.entries()) {
    const stopped = machine.alone(start(line, `run-${i}`))
    await pidOf(stopped)
    t.equal(await stopped.stop(), 0)
    const killed = machine.alone(start(line))
    t.equal((await killed.prints(/found (\S+)/))[1], `run-${i}`, line)
    const pid = await pidOf(killed)
    // A stopped server cannot end itself when its connection ends.
    process.kill(pid, 'SIGSTOP')
    await killed.kill()
    await eventually(() => !isAlive(pid))
  }
})

test('a crash below a launcher that lives on ends the term', { timeout }, async t => {
  const { machine, start } = await launcherMachine(t)
  for (const line of ['nodemon server.cjs', 'npm run idle', 'yarn --offline idle', 'pnpm run idle']) {
    const supervisor = machine.alone(start(line))
    process.kill(await pidOf(supervisor), 'SIGHUP')
    t.match(await supervisor.programEnds(), /has crashed, and was not restarted within 3 s/, line)
    await supervisor.stop()
  }
})
