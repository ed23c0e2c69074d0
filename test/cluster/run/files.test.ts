/** No file beside Level is lost in silence: it is replicated, declared as local, or pins the program to its machine. */
import { chmodSync, existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import test from 'tape'
import type { Test } from 'tape'
import type { Machine, Started } from '../../support/program/machines.ts'
import { fill, loneMachine, site } from '../../support/program/machines.ts'
import { statusWhen, textAt, untilStandbys } from '../../support/program/status.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 600_000
const OPEN = "const db = new ClassicLevel('db'); await db.open()\n"
const FILE = ['--level', 'db', '--file', 'config.json']
/** Prints the file at its start. At SIGUSR2, it saves the file, and kills its supervisor as soon as that has returned. */
const SETTINGS = `${OPEN}
  process.on('SIGUSR2', () => {
    fs.writeFileSync('config.json', 'saved by ' + process.cwd().split('/').at(-2))
    if (fs.existsSync('victim')) process.kill(Number(fs.readFileSync('victim')), 'SIGKILL')
  })
  console.log('has', fs.existsSync('config.json') ? String(fs.readFileSync('config.json')) : 'none'); stay()`

function write ({ home }: Machine, name: string, text: string, mode = 0o644): void {
  mkdirSync(dirname(join(home, name)), { recursive: true })
  writeFileSync(join(home, name), text)
  chmodSync(join(home, name), mode)
}

const read = ({ home }: Machine, name: string): string => readFileSync(join(home, name), 'utf8')
const pinnedPaths = ({ home }: Machine, supervisor: Started): string[] =>
  supervisor.events('pinned').map(line => relative(home, (line as unknown as { path: string }).path))
const stored = async (machine: Machine, key: string): Promise<string> =>
  (await machine.command(['get', machine.monitor, key, '--sublevel', 'quorum-level.run'])).stdout.trim()

/** The program runs on db1, and db2 is the first standby. */
async function trio (t: Test, flags: string[], prepare = (_: Machine): void => {}) {
  const { machines, machines: [db1, db2, db3] } = await site(t)
  for (const machine of machines) prepare(machine.install(SETTINGS))
  await db1.adopt([...flags, '--allow-empty'])
  const [first, idle] = [db1.join({ flags }), db3.join({ flags: [...flags, '--node-only'] })]
  await first.prints(/has/)
  const second = db2.join({ flags })
  await statusWhen(db1, ({ program }) => program?.canFailOver)
  return { db1, db2, db3, first, second, idle }
}

async function saveAndDie (machine: Machine, supervisor: Started): Promise<void> {
  write(machine, 'victim', String(supervisor.child.pid))
  process.kill(supervisor.program, 'SIGUSR2')
  await supervisor.exited
  write(machine, 'victim', 'NaN')
}

test('an undeclared write keeps the program on its machine, until that declares the file', { timeout }, async t => {
  const { db1, db2, db3, first, second } = await trio(t, ['--level', 'db'])
  await saveAndDie(db1, first)
  const { health, summary } = await statusWhen(db3, ({ program }) => program?.state === 'nowhere')
  t.equal(health, 'bad')
  t.match(summary.text, /runs nowhere\. It is pinned to db1 and cannot fail over/)
  t.doesNotMatch(await textAt(db3, '/status.json') + await textAt(db3, '/'), /config\.json/, 'the status has no path')
  t.match(await textAt(db3, '/metrics'), /^quorum_level_program_pinned 1$/m)
  t.match((await second.until(() => second.events('no-standby')[0])).message, /pinned to db1/)
  t.match(String(first.events('pinned')[0]?.message), /add --file \.\/config\.json if the program writes it whole, or --local \.\/config\.json/)

  const declared = db1.join({ flags: FILE })
  await declared.prints(/has saved by db1/)
  await second.until(() => second.events('no-standby').some(({ message }) => message.includes('add --file config.json=PATH')))
  t.equal((await untilStandbys(db3, 0)).program?.pinnedTo, null, 'a machine without the flag is no standby')
  t.equal(second.program, 0, 'it has never started the program')
  await second.stop()
  const standby = db2.join({ flags: FILE })
  await statusWhen(db3, ({ program }) => program?.canFailOver)
  await declared.kill()
  t.equal((await standby.prints(/has (.*)/))[1], 'saved by db1')
  t.equal(statSync(join(db2.home, 'config.json')).mode & 0o777, 0o600)
})

test('program unpin gives up the files of a lost machine, but not of an active one', { timeout }, async t => {
  const { db1, db3, first, second } = await trio(t, ['--level', 'db'])
  const unpin = (...more: string[]) => db3.command(['program', 'unpin', db3.monitor, ...more])
  t.match((await unpin()).stdout, /is not pinned/)
  process.kill(first.program, 'SIGUSR2')
  await eventually(() => existsSync(join(db1.home, 'config.json')))
  t.match((await unpin('--yes')).stderr, /db1 still holds the program/)
  await first.kill()
  await eventually(async () => /only db1 has:\n.*config\.json\n.*add --yes/s.test((await unpin()).stderr), 60_000)
  t.equal(second.program, 0, 'without a confirmation, the pin stays')
  t.equal((await unpin('--yes')).code, 0)
  t.equal((await second.prints(/has (.*)/))[1], 'none')
})

test('a --file survives a kill and a deployment, and is exported', { timeout }, async t => {
  const { db1, db2, db3, first, second } = await trio(t, FILE, machine => { write(machine, 'config.json', 'shipped') })
  await saveAndDie(db1, first)
  t.equal((await second.prints(/has (.*)/))[1], 'saved by db1')
  const kept = /kept as (.*)/.exec(second.events('file-replaced')[0]?.message ?? '')?.[1]
  t.equal(readFileSync(kept as string, 'utf8'), 'shipped', 'the copy that differed is kept')

  const back = db1.join({ flags: FILE })
  process.kill(second.program, 'SIGUSR2')
  await eventually(async () => await stored(db3, 'file/config.json') === 'saved by db2')
  write(db2, 'config.json', 'deployed')
  await statusWhen(db3, ({ program }) => program?.canFailOver)
  await second.stop()
  t.equal((await back.prints(/has (.*)/))[1], 'saved by db2', 'an outside edit is not committed')
  t.same(back.events('file-replaced'), [], 'an earlier version is replaced quietly')

  t.equal((await db3.command(['export', db3.monitor, 'plain', '--live'])).code, 0)
  t.same([read(db3, 'plain/config.json'), statSync(join(db3.home, 'plain/config.json')).mode & 0o777], ['saved by db2', 0o600])
})

test("a --file that is added later comes from the machine that ran the program, not from a standby's copy", { timeout }, async t => {
  const { db1, db2, db3, first, second } = await trio(t, ['--level', 'db'], machine => { write(machine, 'config.json', machine.name) })
  await second.stop()
  const standby = db2.join({ flags: FILE })
  t.match((await standby.until(() => standby.events('no-standby')[0])).message, /Restart db1.*put NODE file\/config\.json/)
  await first.stop()
  const restarted = db1.join({ flags: FILE })
  await statusWhen(db3, ({ program }) => program?.canFailOver)
  await restarted.stop()
  t.equal((await standby.prints(/has (.*)/))[1], 'db1')
})

/** Each changes the path `p`, which exists beforehand if the name says so. */
const CHANGES = {
  writeFile: "'writeFile', p, 'new'",
  appendFile: "'appendFile', Buffer.from(p), 'new'",
  url: "'writeFile', new URL(p, import.meta.url), 'new'",
  copyFile: "'copyFile', 'source', p",
  cp: "'cp', 'source', p",
  link: "'link', 'source', p",
  'existing-rename': "(fs.writeFileSync('local/draft', 'new'), 'rename'), 'local/draft', p",
  'existing-truncate': "'truncate', p, 1",
  'existing-unlink': "'unlink', p",
  'existing-rm': "'rm', p"
}
const cases = ['sync', 'callback', 'promise'].flatMap(style =>
  Object.entries(CHANGES).map(([name, call]) => ({ path: `${style}/${name}`, code: `await ${style}(${call})` })))
const CALLERS = `
  const sync = (name, ...args) => fs[name + 'Sync'](...args)
  const promise = (name, ...args) => fs.promises[name](...args)
  const callback = (name, ...args) => new Promise((ok, no) => fs[name](...args, error => error ? no(error) : ok()))
  let p\n`

function prepareCases (machine: Machine): void {
  for (const name of ['source', 'local/old']) write(machine, name, 'new')
  for (const { path } of cases) write(machine, path.includes('existing') ? path : `${dirname(path)}/other`, 'old')
}

test('each way to change an undeclared file pins, and nothing else does', { timeout }, async t => {
  const machine = await loneMachine(t)
  prepareCases(machine)
  for (const name of ['tree/deep/key', 'moved', 'held']) write(machine, name, 'old')
  const supervisor = machine.install(`${CALLERS}
    const { writeFileSync } = await import('node:fs')
    if (!(await import('node:worker_threads')).isMainThread) { writeFileSync('of-worker', ''); process.exit() }
    writeFileSync('before-level', ''); ${OPEN}
    for (const free of ['local/a', 'a.log', '/dev/null', fs.mkdtempSync((await import('node:os')).tmpdir() + '/') + '/a']) writeFileSync(free, '')
    fs.readFileSync('source'); fs.closeSync(fs.openSync('source')); fs.rmSync('absent', { force: true }); fs.mkdirSync('empty')
    fs.rmSync('empty', { recursive: true })
    for (const bad of [() => fs.rmSync('tree'), () => writeFileSync('x'.repeat(300), ''), () => writeFileSync(null, '')]) try { bad() } catch {}
    ${cases.map(({ path, code }) => `p = '${path}'; ${code}`).join('\n')}
    await once(fs.createWriteStream('stream').end('new'), 'close')
    await once(new fs.Utf8Stream({ dest: 'utf8-stream' }), 'ready'); new fs.Utf8Stream({ dest: 'utf8-sync', sync: true })
    for (const name of ['made-sync', 'made-callback', 'made-promise']) fs.mkdirSync(name)
    fs.closeSync(fs.mkstempSync('made-sync/').fd); fs.closeSync(fs.mkstempSync('local/').fd)
    await new Promise(ok => fs.mkstemp('made-callback/', 'buffer', (_, { fd }) => fs.close(fd, ok)))
    await (await fs.promises.mkstemp(Buffer.from('made-promise/'))).handle.close()
    await new Promise(ok => fs.mkstemp('absent/', ok))
    fs.rmSync('tree', { recursive: true }); fs.renameSync('moved', 'local/moved')
    await once(new Worker('./app.mjs'), 'exit')
    childProcess.execFileSync(process.execPath, ['-e', 'fs.writeFileSync("of-child", "")'])
    fs.mkdirSync('uploads'); for (let i = 0; i < 500; i++) writeFileSync('uploads/' + i, '')
    childProcess.spawn('sh', ['-c', 'exec 3>>held; exec sleep 600']); console.log('done'); stay()`
  ).alone({ flags: ['--level', 'db', '--local', 'local', '--local', './*.log'], env: { TMPDIR: join(machine.home, '../tmp') } })
  mkdirSync(join(machine.home, '../tmp'))
  await supervisor.prints(/done/)
  const late = process.platform === 'linux' ? ['held'] : []
  await supervisor.until(() => late.every(path => pinnedPaths(machine, supervisor).includes(path)))
  const { paths } = JSON.parse(await stored(machine, 'pin')) as { paths: string[] }
  t.same(paths.map(path => relative(machine.home, path).replace(/^(made-\w+)\/\w{6}$/, '$1')).sort(), [
    'made-sync', 'made-callback', 'made-promise', 'utf8-stream', 'utf8-sync',
    'before-level', ...cases.map(({ path }) => path), 'stream', 'tree/deep/key', 'moved', 'of-worker', 'of-child', 'uploads/*', ...late
  ].sort())
  t.same(supervisor.events('program-ended'), [], 'the writes succeed')
})

test('each way to write a --file whole is committed, and any other way pins', { timeout }, async t => {
  const [machine] = (await site(t)).machines
  prepareCases(machine)
  const extras = ['aside', 'atomic', 'mkstemp', 'failed', 'streamed', 'large']
  for (const name of extras) write(machine, name, 'old')
  const nameOf = (path: string): string => path.replace('/', '-')
  const paths = [...cases.map(({ path }) => path), ...extras]
  const flags = ['--level', 'db', '--local', 'local', ...paths.flatMap(path => ['--file', `${nameOf(path)}=${path}`])]
  await machine.adopt([...flags, '--allow-empty'])
  const supervisor = machine.install(`${CALLERS}${cases.map(({ path, code }) => `p = '${path}'; ${code}`).join('\n')}
    fs.renameSync('aside', 'aside~')
    await once(fs.createWriteStream('atomic.3141592').end('new'), 'close'); fs.renameSync('atomic.3141592', 'atomic')
    const draft = fs.mkstempSync('mkstemp.'); fs.writeSync(draft.fd, 'new'); await sleep(2500); fs.renameSync(draft.path, 'mkstemp')
    await fs.promises.writeFile('failed', 'new', { flag: 'wx' }).catch(() => {})
    await once(fs.createWriteStream('streamed').end('new'), 'close')
    fs.writeFileSync('large', Buffer.alloc(2 ** 20 + 1))
    console.log('done'); stay()`).alone({ flags })
  await supervisor.prints(/done/)
  t.same(pinnedPaths(machine, supervisor), ['streamed', 'large'])
  const { stderr } = await machine.command(['export', machine.monitor, 'plain', '--live'])
  t.match(stderr, /only db1 has: \S+streamed, \S+large/)
  const contents = (name: string): string | null => existsSync(join(machine.home, name)) ? read(machine, name) : null
  t.same(cases.map(({ path }) => contents(`plain/${nameOf(path)}`)), cases.map(({ path }) => contents(path)))
  t.same(extras.map(name => contents(`plain/${name}`)), ['old', 'new', 'new', 'old', 'old', 'old'])

  await supervisor.kill()
  const again = machine.install("console.log('done'); stay()").alone({ flags })
  await again.prints(/done/)
  t.same([contents('aside'), contents('streamed'), contents('large')?.length], ['old', 'new', 2 ** 20 + 1], 'a restart keeps what is pinned')
  t.same([await stored(machine, 'file/streamed'), pinnedPaths(machine, again)], ['new', ['large']])
})

test('adopt refuses the files in and beside the directories, and names their flags', { timeout }, async t => {
  const [machine] = (await site(t)).machines
  const adopt = (...flags: string[]) => machine.command(['adopt', machine.directory, '--level', 'db', '--level', 'store/index', ...flags])
  const named = async (): Promise<string[]> => ((await adopt()).stderr.match(/(?<=--file \.\/)\S+/g) ?? []).sort()
  for (const name of ['db', 'store/index']) await fill(join(machine.home, name), { k: 'v' })
  for (const name of ['package.json', 'server.js', 'db/meta.json', 'store/secret']) write(machine, name, '{ }')
  for (const name of ['secret', 'token', 'key.pem', '.env']) write(machine, name, 'made-up-0123456789\n', 0o600)
  t.same(await named(), ['db/meta.json', 'key.pem', 'store/secret'])
  chmodSync(join(machine.home, 'package.json'), 0o600)
  t.same(await named(), ['db/meta.json', 'store/secret'], 'with a strict umask, a private file beside the code says nothing')
  t.notOk(existsSync(machine.directory), 'nothing was changed')

  write(machine, 'large', 'x'.repeat(2 ** 20 + 1))
  const refusals = [
    ['--file', 'large', /at most 1 MiB/], ['--file', 'store', /regular file/], ['--file', 'typo', /does not exist/],
    ['--file', '*.json', /no pattern/], ...['.', '..', './*'].map(path => ['--local', path, /whole working directory/] as const)
  ] as const
  for (const [flag, path, message] of refusals) t.match((await adopt(flag, path)).stderr, message)
  t.equal((await adopt('--file', 'store/secret', '--local', 'db/*.json')).code, 0)
})
