/** What programs do besides awaited reads and writes works under `quorum-level run` as on a real LevelDB. */
import { copyFileSync, existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { buildSync } from 'esbuild'
import test from 'tape'
import type { Test } from 'tape'
import { root } from '../../support/folders.ts'
import { APP, loneMachine, plainEntries, site } from '../../support/program/machines.ts'

const timeout = 600_000
const OK = /exited with code 0/
const OPEN = "const db = new ClassicLevel('db'); await db.open()\n"
const LIST = `${OPEN}console.log(JSON.stringify(await db.iterator().all()))`

/** Runs the programs in turn, plainly and supervised. Their outputs must be equal, and match `expected`. */
async function assertSame (t: Test, programs: readonly string[], expected: RegExp, flags = ['--level', 'db']): Promise<void> {
  const [supervised, plain] = (await site(t)).machines
  await supervised.adopt([...flags, '--allow-empty'])
  const outputs = { plain: '', supervised: '' }
  for (const code of programs) {
    const reference = plain.install(code).plain()
    t.equal(await reference.exited, 0, reference.stderr || 'the plain program succeeds')
    const { ending, stdout, supervisor } = await supervised.once(code, { flags })
    t.match(ending, OK, OK.test(ending) ? undefined : supervisor.stderr)
    outputs.plain += reference.stdout
    outputs.supervised += stdout
  }
  t.equal(outputs.supervised, outputs.plain)
  t.match(outputs.supervised, expected)
}

test('calls that nobody awaits take effect in order', { timeout }, async t => {
  const { ending, stdout } = await (await loneMachine(t)).once(`${OPEN}
    let wrong = 0
    for (let i = 0; i < 30; i++) {
      db.put('k', 'old')
      const [before, keys] = [db.get('k'), db.keys().all()]
      db.put('later', '')
      db.clear()
      const cleared = db.has('k')
      db.put('k', 'new')
      const found = [db.getSync('k'), await before, String(await keys), await cleared, await db.has('later')]
      if (String(found) !== 'new,old,k,false,false') wrong++
    }
    console.log(wrong, await db.keys({ highWaterMarkBytes: null }).all())`)
  t.match(ending, OK)
  t.equal(stdout, "0 [ 'k' ]\n")
})

test('the writes before process.exit() are stored, even those of an exit listener', { timeout }, async t => {
  const machine = await loneMachine(t)
  await machine.once(`${OPEN}
    process.on('exit', () => { db.put('last', '') })
    for (let i = 0; i < 30_000; i++) db.put('k' + i, 'v'.repeat(500))
    process.exit()`)
  const { stdout } = await machine.once(`${OPEN}console.log((await db.keys().all()).length)`)
  t.equal(stdout, '30001\n')
})

test('the supervisor needs 256 MB of heap for unawaited writes and reads, large values and a large batch', { timeout }, async t => {
  const { ending, stdout } = await (await loneMachine(t)).once(`${OPEN}
    await Promise.all(Array.from({ length: 150_000 }, (_, i) => db.put('k' + i, 'v')))
    await db.batch(Array.from({ length: 100_000 }, (_, i) => ({ type: 'put', key: 'b' + i, value: 'v' })))
    const [large, keys] = [Buffer.alloc(8e6, 'large'), Array.from({ length: 24 }, (_, i) => 'large' + i)]
    const binary = { valueEncoding: 'buffer' }
    await Promise.all(keys.map(key => db.put(key, large, binary)))
    const read = [Promise.all(keys.map(key => db.get(key, binary))), db.getMany(keys, binary), db.values({ gt: 'large', ...binary }).all()]
    block(1000)
    console.log((await Promise.all(read)).flat().filter(value => value.equals(large)).length, (await db.keys().all()).length)`,
  { nodeFlags: ['--max-old-space-size=256'] })
  t.match(ending, OK)
  t.equal(stdout, '72 250024\n')
})

test('very many keys in one call do not end the supervisor', { timeout }, async t => {
  const { ending, stdout } = await (await loneMachine(t)).once(`${OPEN}
    const keys = Array.from({ length: 400_000 }, (_, i) => 'k' + i)
    db.put('k399999', 'last')
    const values = db.getMany(keys)
    db.del('k399999')
    console.log((await values).indexOf('last'))
    await db.batch(keys.map(key => ({ type: 'del', key }))).catch(({ message }) => console.log(message))`, { nodeFlags: ['--max-old-space-size=256'] })
  t.match(stdout, /^399999\n.*too many operations for the supervisor's heap/)
  t.match(ending, OK)
})

test('a write beyond the limits gets an error, has no effect, and is logged', { timeout }, async t => {
  const { ending, stdout, supervisor } = await (await loneMachine(t)).once(`${OPEN}
    const put = (key, bytes) => ({ type: 'put', key, value: 'v'.repeat(bytes) })
    for (const batch of [[put('k'.repeat(65_537), 0)], [put('k'.repeat(70e6), 0)], [put('a', 2 ** 24 + 1)], [put('a', 70e6)], [put('a', 9e6), put('b', 9e6)]]) {
      const writes = [db.put('before', ''), db.batch([put('part', 0), ...batch]), db.put('after', '')]
      console.log((await Promise.allSettled(writes)).map(({ reason }) => reason?.code ?? 'stored').join())
    }
    await db.put('k'.repeat(65_536), 'v'.repeat(2 ** 24))
    console.log((await db.iterator().all()).map(entry => entry.map(({ length }) => length).join(':')).join())`)
  t.match(ending, OK)
  t.equal(stdout, 'stored,LEVEL_TOO_LARGE,stored\n'.repeat(5) + '5:0,6:0,65536:16777216\n')
  t.match(String(supervisor.events('call-refused')[0]?.message), /key of 65537 bytes.*the limit is 64 KiB/)
})

test('the last writes of a worker that is ended from outside are stored', { timeout }, async t => {
  const worker = JSON.stringify(`
    const { parentPort, workerData } = require('node:worker_threads')
    const db = new (require('classic-level').ClassicLevel)('db', { multithreading: true })
    db.open().then(() => {
      for (let i = 0; i < 1500; i++) db.put(workerData + ':' + i, 'v'.repeat(200))
      parentPort.postMessage('written')
    })`)
  const machine = await loneMachine(t)
  await machine.once(`
    fs.writeFileSync('worker.cjs', ${worker})
    for (let round = 0; round < 30; round++) {
      const worker = new Worker('./worker.cjs', { workerData: round })
      await once(worker, 'message')
      await worker.terminate()
    }`)
  t.equal((await machine.once(`${OPEN}console.log((await db.keys().all()).length)`)).stdout, '45000\n')
})

test('a page has the size that the program asks for, and a read outlasts the closing of its snapshot', { timeout }, async t => {
  await assertSame(t, [`${OPEN}
    const keys = Array.from({ length: 250 }, (_, i) => String(1000 + i))
    await db.batch(keys.map(key => ({ type: 'put', key, value: 'v'.repeat(20_000) })))
    for (const highWaterMarkBytes of [2 ** 26, 1_500_000]) console.log((await db.iterator({ highWaterMarkBytes }).nextv(100)).length)
    const snapshot = db.snapshot()
    const reads = [db.getMany(keys, { snapshot }), db.getMany([...keys, ...Array(5000).fill('none')])]
    await snapshot.close()
    console.log((await Promise.all(reads)).map(values => values.filter(Boolean).length).join())
    await db.close()
    const options = { multithreading: true, errorIfExists: true }
    await ClassicLevel.destroy('db')
    for (const shared of [1, 2]) console.log(await new ClassicLevel('db', options).open().then(() => shared))`], /^100\n75\n250,250\n1\n2\n$/)
})

test("opening follows LevelDB's rules, for any spelling of the path", { timeout }, async t => {
  await assertSame(t, [`
    const attempt = (path, options) => new ClassicLevel(path, options).open().then(() => 'opens', ({ cause }) => [cause.code, cause.message])
    console.log(await attempt('db', { createIfMissing: false }))
    ${OPEN}await db.put('k', 'v')
    fs.symlinkSync('db', 'link')
    console.log(await attempt('db'), await ClassicLevel.destroy('db').catch(({ code }) => code))
    await db.close()
    console.log(await attempt('db', { errorIfExists: true }))
    for (const path of ['link', './db/', process.cwd() + '/link/../db']) {
      const again = new ClassicLevel(path)
      console.log(await again.get('k'))
      await again.close()
    }`], /does not exist[^]*LEVEL_LOCKED[^]*error_if_exists[^]*v\nv\nv\n/)
})

test("LevelDB's own methods work, and destroy() removes the data and the directory", { timeout }, async t => {
  await assertSame(t, [`${OPEN}
    await db.put('k', (await import('node:crypto')).randomBytes(50_000).toString('hex'))
    db.keys({ limit: 1 }).close()
    await db.compactRange('a', 'z')
    console.log(typeof await db.approximateSize('a', 'z'), db.getProperty('leveldb.stats').includes('Compactions'))
    await db.close()
    await ClassicLevel.repair('db')
    fs.rmSync('db/lost', { recursive: true, force: true })
    await ClassicLevel.destroy('db')
    console.log(fs.existsSync('db'))`, `console.log(fs.existsSync('db')); ${LIST}`], /^number true\nfalse\nfalse\n\[\]\n$/)
})

test('workers and child processes share the data and the lock', { timeout }, async t => {
  const other = JSON.stringify(`
    const db = new (require('classic-level').ClassicLevel)('db', { multithreading: true })
    const key = require('node:worker_threads').workerData ?? 'child'
    db.open().then(() => db.put(key, ''), ({ cause }) => console.log(cause.message))`)
  await assertSame(t, [`
    fs.writeFileSync('other.cjs', ${other})
    const child = () => childProcess.execFileSync(process.execPath, ['other.cjs'], { stdio: 'inherit' })
    const db = new ClassicLevel('db', { multithreading: true })
    await db.open()
    await Promise.all([1, 2, 3].map(i => once(new Worker('./other.cjs', { workerData: 'worker' + i }), 'exit')))
    child()
    await db.close()
    child()
    await once(new Worker('./other.cjs', { workerData: 'without flags', execArgv: [] }), 'exit')
    await db.open()
    console.log(await db.keys().all())`], /Resource temporarily unavailable\n\[ 'child', 'without flags', 'worker1', 'worker2', 'worker3' \]/)
})

test('the lock of a child that was killed is free', { timeout }, async t => {
  await assertSame(t, [`
    if (process.argv[2]) { ${OPEN}await db.put('k', 'v'); process.kill(process.pid, 'SIGKILL') }
    for (let i = 0; i < 3; i++) childProcess.spawnSync(process.execPath, ['app.mjs', 'child'], { stdio: 'inherit' })
    ${LIST}`], /"k","v"/)
})

test('callbacks keep their async context, and getSync() works after privileges are dropped', { timeout }, async t => {
  await assertSame(t, [`${OPEN}
    const context = new (await import('node:async_hooks')).AsyncLocalStorage()
    console.log(await Promise.all(['a', 'b'].map(name => context.run(name, () => db.put(name, name).then(() => context.getStore())))))
    if (process.getuid() === 0) process.setuid(65534)
    console.log(db.getSync('a'))`], /\[ 'a', 'b' \]\na\n/)
})

test('directories appear and vanish at run time, under any name', { timeout }, async t => {
  const names = JSON.stringify(['shop', 'a b!c', '100%', 'größe', 'deep/er', 'doomed'])
  await assertSame(t, [`
    for (const name of ${names}) {
      const db = new ClassicLevel('dbs/' + name)
      await db.put('name', name)
      await db.close()
    }
    await ClassicLevel.destroy('dbs/doomed')`, `
    console.log(fs.readdirSync('dbs').sort())
    for (const name of ${names}) console.log(await new ClassicLevel('dbs/' + name).get('name'))`],
  /größe\ndeep\/er\nundefined\n$/, ['--level-folder', 'dbs'])
})

test('--local leaves a directory to the real LevelDB', { timeout }, async t => {
  const machine = await loneMachine(t)
  const { ending, stdout } = await machine.once(`${OPEN}
    const cache = new ClassicLevel('cache/one')
    await cache.open()
    await cache.batch().put('k', 'local').write()
    await db.put('k', 'replicated')
    const snapshot = cache.snapshot()
    await sleep(2500)
    console.log(await cache.values({ snapshot }).all(), cache.getSync('k'), db.getSync('k'))
    await cache.close()
    await cache.open()
    console.log(cache.getSync('k'))
    await ClassicLevel.destroy('cache/other')`, { flags: ['--level', 'db', '--local', 'cache'] })
  t.match(ending, OK)
  t.equal(stdout, "[ 'local' ] local replicated\nlocal\n")
  t.same(await plainEntries(join(machine.home, 'cache/one')), { k: 'local' })
})

test('a bundle, npm start and npx are replicated', { timeout }, async t => {
  const machine = await loneMachine(t)
  const { home } = machine.install(`${OPEN}await db.put(process.argv[2], '')`)
  const prebuild = join(root, 'node_modules/classic-level/prebuilds', process.platform === 'darwin' ? 'darwin-x64+arm64' : `linux-${process.arch}`)
  copyFileSync(join(prebuild, process.arch === 'arm64' && process.platform === 'linux' ? 'classic-level.armv8.node' : 'classic-level.node'), join(home, '3f9a.node'))
  writeFileSync(join(home, 'load.cjs'), "module.exports = () => { const addon = { exports: {} }; process.dlopen(addon, process.cwd() + '/3f9a.node'); return addon.exports }")
  buildSync({
    stdin: { contents: "new (require('classic-level').ClassicLevel)('db').put('bundle', '')", resolveDir: root },
    alias: { 'node-gyp-build': join(home, 'load.cjs') },
    outfile: join(home, 'bundle.cjs'),
    bundle: true,
    minify: true,
    platform: 'node'
  })
  writeFileSync(join(home, 'package.json'), JSON.stringify({ scripts: { start: 'true && node app.mjs npm' } }))
  writeFileSync(join(home, 'tool'), "#!/usr/bin/env node\nprocess.argv[2] = 'npx'; import('./app.mjs')", { mode: 0o755 })
  mkdirSync(join(home, 'node_modules/.bin'), { recursive: true })
  symlinkSync('../../tool', join(home, 'node_modules/.bin/tool'))
  const env = { npm_config_offline: 'true', npm_config_update_notifier: 'false' }
  for (const command of [[process.execPath, 'bundle.cjs'], ['npm', 'start'], ['npx', '--no', 'tool']]) {
    const supervisor = machine.alone({ command, env })
    t.match(await supervisor.programEnds(), OK, command.join(' '))
    await supervisor.stop()
  }
  t.equal((await machine.once(LIST)).stdout, '[["bundle",""],["npm",""],["npx",""]]\n')
})

test("the program gets its arguments and its NODE_OPTIONS, but not the node's secrets", { timeout }, async t => {
  const machine = await loneMachine(t)
  const { stdout } = await machine.once(
    "console.log(process.argv.slice(2).join(' '), process.title, Object.keys(process.env).filter(name => /^QUORUM_LEVEL_.*(SECRET|TOKEN)/.test(name)))",
    { command: [...APP, '--help', '--json', '--', '-1'], env: { NODE_OPTIONS: '--title=mine' } })
  t.equal(stdout, '--help --json -- -1 mine []\n')
  t.notOk(existsSync(join(machine.directory, 'quorum-level-client-secret')), 'no clients are served')
})
