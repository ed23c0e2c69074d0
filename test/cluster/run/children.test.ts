/** However the program starts a process or a worker, that has the preload, and otherwise what it has without `run`. */
import { mkdirSync, readdirSync, readlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import test from 'tape'
import { testIf } from '../../support/conditional-test.ts'
import { APP, fill, loneMachine, QUIET_NPM, site } from '../../support/program/machines.ts'

const timeout = 600_000
const OPEN = "const db = new ClassicLevel('db'); await db.open()\n"
const HEAP = '--max-old-space-size=333'

const forms = [
  "fork('job.cjs')",
  "exec(process.execPath + ' job.cjs')",
  "spawn('./job.cjs')",
  "exec('npm run job')",
  "exec('npm run job', { env: { ...process.env, npm_config_userconfig: 'heap.npmrc' } })",
  `exec('NODE_OPTIONS="$NODE_OPTIONS ${HEAP}" node job.cjs')`,
  `exec('NODE_OPTIONS=${HEAP} node job.cjs')`,
  "exec('env -i PATH=\"$PATH\" node job.cjs')",
  "exec('env -i \"$(command -v node)\" job.cjs')",
  "exec('true && node --env-file .env job.cjs')",
  "spawn(process.execPath, ['job.cjs'], { env: { 'a.b': 'own=1' } })",
  "spawn('node', ['job.cjs'], { env: { PATH: process.env.PATH, 'a.b': 'own' }, detached: true })",
  "spawn(process.execPath, ['--env-file=.env', 'job.cjs'])",
  "spawnSync(process.execPath, ['--env-file=.env', 'job.cjs'])",
  "spawnSync(process.execPath, ['job.cjs'], { env: Object.create({ 'a.b': 'inherited' }) })",
  "spawnSync('node job.cjs', undefined, { shell: true, env: { PATH: process.env.PATH } })",
  "execFileSync('./job.cjs', { env: { PATH: process.env.PATH } })",
  `execSync('node job.cjs', { env: { ...process.env, NODE_OPTIONS: '${HEAP}' } })`,
  "spawn(process.execPath, ['-e', `process.execve?.(process.execPath, ['node', 'job.cjs'], {}); require('./job.cjs')`])",
  "new Worker('./job.cjs')",
  "new Worker('./job.cjs', { execArgv: [] })",
  "new Worker('./job.cjs', { execArgv: [], env: SHARE_ENV })",
  "new Worker('./job.cjs', { env: {} })"
]

const files = {
  '.env': `NODE_OPTIONS=${HEAP}\n`,
  'heap.npmrc': `node-options=${HEAP}\n`,
  'package.json': JSON.stringify({ scripts: { job: 'node job.cjs' } }),
  'job.cjs': `#!/usr/bin/env node
    const db = new (require('classic-level').ClassicLevel)('db')
    const hasSmallHeap = require('node:v8').getHeapStatistics().heap_size_limit < 2 ** 29 + 2 ** 26
    const seen = [hasSmallHeap, process.env['a.b'], process.env.NODE_OPTIONS?.trim(), process.execArgv]
    db.get('k').then(value => db.put('seen', JSON.stringify([value, ...seen]))).then(() => db.close())`
}

test('children and workers use the replicated directory, with the options and variables that they have plainly', { timeout }, async t => {
  const { folder, machines: [plain, machine] } = await site(t)
  // A socket's path has at most 107 bytes, and the script `node` has to quote this one.
  const directory = join(folder, `it's a "${'long '.repeat(20)}$path"`)
  Object.assign(machine, { directory })
  for (const one of [plain, machine]) {
    for (const [name, text] of Object.entries(files)) writeFileSync(join(one.home, name), text, { mode: 0o755 })
    await fill(join(one.home, 'db'), { k: 'adopted' })
  }
  await machine.adopt(['--level', 'db'])
  const code = `
    const { fork, spawn, exec, spawnSync, execSync, execFileSync } = childProcess
    const { SHARE_ENV } = await import('node:worker_threads')
    for (const start of [${forms.map(form => `() => ${form}`).join(',\n')}]) {
      const job = start()
      if (job.on) await once(job, 'exit')
      const db = new ClassicLevel('db')
      console.log(await db.get('seen'))
      await db.del('seen')
      await db.close()
    }`
  const env = { ...QUIET_NPM, 'a.b': 'odd' }
  const expected = plain.install(code).plain(APP, env)
  t.equal(await expected.exited, 0, expected.stderr)
  const lines = (await machine.once(code, { env })).stdout.split('\n')
  for (const [i, line] of expected.stdout.trim().split('\n').entries()) {
    t.ok(line.startsWith('["adopted"') && line === lines[i], `${forms[i]}: ${line} plainly, ${lines[i]} under run`)
  }
  t.equal(lines.length, forms.length + 1)
})

test('the command keeps the NODE_OPTIONS of its --env-file', { timeout }, async t => {
  const machine = await loneMachine(t)
  writeFileSync(join(machine.home, '.env'), 'NODE_OPTIONS=--title=mine\n')
  const command = [process.execPath, '--env-file=.env', 'app.mjs']
  const { stdout } = await machine.once(`${OPEN}console.log(process.title); await db.put('k', 'v')`, { command })
  t.equal(stdout, 'mine\n')
})

test('the program needs no temporary folder', { timeout }, async t => {
  const machine = await loneMachine(t)
  mkdirSync(join(machine.home, 'tmp'))
  const code = `
    console.log(fs.readdirSync('tmp'))
    const job = childProcess.spawnSync(process.execPath, ['-e', \`
      process.chdir('/')
      new (require('classic-level').ClassicLevel)('\${process.cwd()}/db').put('k', 'v')\`], { env: { NODE_PATH: '${dirname(machine.home)}/../node_modules' } })
    ${OPEN}console.log(job.status, await db.get('k'))`
  for (const TMPDIR of ['tmp', '/dev/null']) t.equal((await machine.once(code, { env: { TMPDIR } })).stdout, '[]\n0 v\n', TMPDIR)
})

testIf(process.platform === 'linux', '/proc')("neither the program nor its guard has the node's files open", { timeout }, async t => {
  const machine = await loneMachine(t)
  const supervisor = machine.install(`${OPEN}console.log('up', process.pid, process.ppid); stay()`).alone()
  const [, ...pids] = await supervisor.prints(/up (\d+) (\d+)/)
  const nodeFilesOf = (pid: unknown): string[] => readdirSync(`/proc/${pid}/fd`)
    .flatMap(fd => { try { return readlinkSync(`/proc/${pid}/fd/${fd}`) } catch { return [] } })
    // The preload itself opens the term's lease.
    .filter(path => path.startsWith(machine.directory) && !/\/quorum-level-term-\w+\/lease$/.test(path))
  t.notSame(nodeFilesOf(supervisor.child.pid), [])
  t.same(pids.flatMap(nodeFilesOf), [])
})
