/** No name that a caller chooses stops the program, and each machine's disk shows the cluster's directories. */
import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import test from 'tape'
import { dialectProject } from '../../support/program/dialects.ts'
import { fill, loneMachine, plainEntries, site } from '../../support/program/machines.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 600_000
const OK = /exited with code 0/
const flags = ['--level-folder', 'dbs']
const ATTEMPT = `const attempt = async name => {
  const db = new ClassicLevel('dbs/' + name)
  return await db.open().then(() => db.get('k').finally(() => db.close()), ({ cause }) => cause.code)
}\n`

test('a name that cannot be replicated gets an error, and the program starts again afterwards', { timeout }, async t => {
  const machine = await loneMachine(t, flags, dialectProject())
  const { ending, stdout, supervisor } = await machine.once(`${ATTEMPT}
    fs.symlinkSync('..', 'dbs/link')
    await attempt('inner/LOCK')
    for (const name of ['..', '../outside', 'link/x', 'inner']) console.log(await attempt(name))
    await attempt('a')
    for (const name of ['a/tables-before-adoption', 'a/CURRENT.draft', 'a/000009.ldb']) console.log(await attempt(name))
    // The relative path is short enough for mkdir(), and the absolute one is not.
    console.log(await attempt(('d'.repeat(200) + '/').repeat(20) + 'd'.repeat(60)))
    const { default: leveldown } = await import('leveldown-6')
    for (const name of ['n'.repeat(70e6), 'a/CURRENT']) console.log(await new Promise(resolve => leveldown('dbs/' + name).open(error => resolve(error.message.slice(0, 8)))))
    await attempt('plain/000009.ldb')
    await sleep(4500)
    // Node.js cannot delete it by its absolute path.
    childProcess.execSync('mv dbs/ddd*/* dbs/shorter')`, { flags })
  t.match(ending, OK)
  t.equal(stdout, 'LEVEL_IO_ERROR\n'.repeat(8) + 'IO error\n'.repeat(2))
  t.match(String(supervisor.events('call-refused')[0]?.message), /which is not declared/)
  t.match((await machine.once(`${ATTEMPT}await attempt('a')`, { flags })).ending, OK)
})

test('a standby bars the plain program, says which directory it cannot have, and still takes over', { timeout }, async t => {
  const { machines: [first, second, third] } = await site(t)
  await fill(join(first.home, 'dbs/adopted'), { k: 'adopted' })
  await first.adopt(flags)
  mkdirSync(join(second.home, 'dbs'))
  writeFileSync(join(second.home, 'dbs/log.txt'), 'a line')
  const active = first.install(`
    while (!fs.existsSync('../go')) await sleep(20)
    for (const name of ['log.txt', 'later']) await new ClassicLevel('dbs/' + name).put('k', name)
    stay()`).join({ flags })
  third.join({ flags: [...flags, '--node-only'] })
  await active.until(() => active.program)
  const standby = second.install(`${ATTEMPT}
    console.log(await attempt('adopted'), await attempt('later'), await attempt('log.txt'))
    await sleep(1500)
    fs.renameSync('dbs/log.txt', 'dbs/moved.txt')
    console.log(await attempt('log.txt'), 'done')
    stay()`).join({ flags: [...flags, '--local', 'dbs/moved.txt'] })
  await eventually(() => existsSync(join(second.home, 'dbs/adopted/CURRENT')), timeout)
  writeFileSync(join(first.home, '../go'), '')
  await eventually(() => existsSync(join(second.home, 'dbs/later/CURRENT')), timeout)
  t.match((await standby.until(() => standby.events('directory-blocked')[0])).message, /cannot have .*dbs\/log\.txt \(Not a directory\)/)
  for (const name of ['adopted', 'later']) t.match(String(await plainEntries(join(second.home, 'dbs', name))), /quorum-level-run/)
  await eventually(async () => await third.isReady(), timeout)
  await active.stop()
  await standby.prints(/done/)
  t.equal(standby.stdout, 'adopted later EEXIST\nlog.txt done\n')
})

test('a placeholder that a crash has left blank or without a record is replaced or removed', { timeout }, async t => {
  const machine = await loneMachine(t, flags)
  await machine.once("for (const name of 'ab') await new ClassicLevel('dbs/' + name).put('k', name)", { flags })
  writeFileSync(join(machine.home, 'dbs/a/CURRENT'), '')
  writeFileSync(join(machine.home, 'dbs/b/CURRENT'), Buffer.alloc(90))
  t.equal((await machine.once(`${ATTEMPT}console.log(await attempt('a'), await attempt('b'))`, { flags })).stdout, 'a b\n')
  const node = machine.alone({ flags: [...flags, '--node-only'] })
  await eventually(() => machine.isReady(), timeout)
  t.equal((await machine.command(['del', machine.monitor, 'directory/dbs/b', '--sublevel', 'quorum-level.run', '--yes'])).code, 0)
  await node.stop()
  await machine.once('', { flags })
  t.same(readdirSync(join(machine.home, 'dbs')), ['a'])
  rmSync(join(machine.home, 'dbs'), { recursive: true })
  t.equal((await machine.once(`${ATTEMPT}console.log(await attempt('a'))`, { flags })).stdout, 'a\n', 'a lost disk deletes nothing')
})

test('a directory that the program deletes with fs is destroyed, as on a real LevelDB', { timeout }, async t => {
  const [supervised, plain] = (await site(t)).machines
  const names = ['adopted', 'sync', 'promise', 'callback', 'by-file', 'open', 'killed', 'again', 'tenant/a', 'tenant/deep/b', 'tenant2', 'failed', 'linked']
  for (const { home } of [supervised, plain]) await fill(join(home, 'dbs/adopted'), { k: 'adopted' })
  await supervised.adopt(flags)
  for (const { home } of [supervised, plain]) symlinkSync('dbs/linked', join(home, 'link'))
  const programs = [`
    const open = async name => { const db = new ClassicLevel('dbs/' + name); await db.put('k', name); return db }
    for (const name of ${JSON.stringify(names)}) await (await open(name)).close()
    const recursive = { recursive: true }
    for (const name of ['adopted', 'sync', 'again', 'tenant']) fs.rmSync('dbs/' + name, recursive)
    await fs.promises.rm('dbs/promise/', recursive)
    await new Promise(resolve => fs.rm('dbs/callback', recursive, resolve))
    for (const entry of fs.readdirSync('dbs/by-file', { withFileTypes: true })) fs[entry.isFile() ? 'unlinkSync' : 'rmdirSync']('dbs/by-file/' + entry.name)
    fs.rmdirSync('dbs/by-file')
    await fs.promises.rm('dbs/failed').catch(() => console.log('a folder needs the option'))
    fs.rmSync('link', recursive)
    console.log(await new ClassicLevel('dbs/again').get('k'))
    const [db, killed] = [await open('open'), await open('killed')]
    for (const name of ['open', 'killed']) fs.rmSync('dbs/' + name, recursive)
    await db.put('later', '')
    console.log(await db.keys().all())
    await db.close()
    console.log(await new ClassicLevel('dbs/open').keys().all())
    process.kill(process.pid, 'SIGKILL')`, `
    console.log(fs.readdirSync('dbs').sort())
    for (const name of ${JSON.stringify(names)}) console.log(name, await new ClassicLevel('dbs/' + name).keys().all())`]
  for (const code of programs) {
    const reference = plain.install(code).plain()
    await reference.exited
    const { stdout, supervisor } = await supervised.once(code, { flags })
    t.equal(stdout, reference.stdout, supervisor.events('program-ended')[0]?.message)
    t.match(stdout, /\]\n$/)
    t.same(supervisor.events('directory-vanished'), [])
  }
})

test('a copy is refused, a deletion during the start loses nothing, and one after a child process counts', { timeout }, async t => {
  const all = [...flags, '--local', 'saved']
  const machine = await loneMachine(t, all)
  mkdirSync(join(machine.home, 'saved'))
  const names = ['start', 'cp', 'by-file', 'streamed', 'tenant/a']
  const read = `${ATTEMPT}for (const name of ${JSON.stringify(names)}) console.log(await attempt(name))`
  await machine.once(`for (const name of ${JSON.stringify(names)}) await new ClassicLevel('dbs/' + name).put('k', name)`, { flags: all })
  const { ending, stdout, supervisor } = await machine.once(`${ATTEMPT}
    const recursive = { recursive: true }
    // This machine has never seen the marker, as after a first takeover.
    if (!fs.existsSync('.initialized')) fs.rmSync('dbs/start', recursive)
    await attempt('cp')
    for (const copy of [
      () => fs.cpSync('dbs/cp', 'saved/cp', recursive),
      () => fs.promises.cp('dbs/tenant', 'saved/tenant', recursive),
      () => fs.cpSync('dbs/tenant', 'saved/tenant', { ...recursive, filter: path => !path.endsWith('LOCK') }),
      () => fs.promises.cp('dbs/tenant', 'saved/tenant', { ...recursive, filter: async () => true }),
      () => new Promise((resolve, reject) => fs.copyFile('dbs/by-file/CURRENT', 'saved/CURRENT', error => error ? reject(error) : resolve())),
      () => fs.promises.readFile('dbs/by-file/CURRENT'),
      () => fs.readFileSync('dbs/by-file/CURRENT', 'utf8'),
      () => fs.openAsBlob('dbs/by-file/CURRENT'),
      () => fs.openAsBlobSync('dbs/by-file/CURRENT'),
      () => fs.createReadStream('dbs/streamed/CURRENT').toArray()
    ]) try { await copy() } catch (error) { console.log(error.code) }
    fs.rmSync('saved/tenant', { ...recursive, force: true })
    fs.cpSync('dbs/tenant', 'saved/sync', { ...recursive, filter: path => path !== 'dbs/tenant/a' })
    await fs.promises.cp('dbs/tenant', 'saved/async', { ...recursive, filter: async path => path !== 'dbs/tenant/a' })
    fs.writeFileSync('saved/CURRENT', 'of another kind')
    fs.cpSync('saved/CURRENT', 'saved/copy')
    console.log(await attempt('cp'), fs.readdirSync('saved').sort().join())`, { flags: all })
  t.match(ending, OK)
  t.equal(stdout, `${'EPERM\n'.repeat(10)}cp CURRENT,async,copy,sync\n`)
  t.match(String(supervisor.events('directory-vanished')[0]?.message), /its data stays in the cluster/)
  t.match(String(supervisor.events('call-refused')[0]?.message), /would have no data.*--archive/)

  const afterChild = await machine.once(`${ATTEMPT}
    const later = new ClassicLevel('dbs/later')
    await later.put('k', 'later').then(() => later.close())
    childProcess.execSync('uname')
    await fs.promises.rm('dbs/later', { recursive: true })
    console.log(await attempt('later'))`, { flags: all })
  t.equal(afterChild.stdout, 'undefined\n', 'a child process does not keep the program from deleting a directory')
  t.equal((await machine.once(read, { flags: all })).stdout, `${names.join('\n')}\n`)
})

test('a disposable folder deletes its directories, and so does rm() below a --local pattern', { timeout }, async t => {
  const all = [...flags, '--local', 'dbs/shop/*']
  const machine = await loneMachine(t, all)
  const { ending, stdout } = await machine.once(`
    const use = async path => { const db = new ClassicLevel(path); await db.put('k', 'v'); await db.close() }
    { using folder = fs.mkdtempDisposableSync('dbs/sync-'); await use(folder.path) }
    { await using folder = await fs.promises.mkdtempDisposable('dbs/async-'); await use(folder.path + '/inner') }
    const folder = fs.mkdtempDisposableSync('dbs/removed-')
    await use(folder.path)
    folder.remove()
    folder.remove()
    for (const name of ['kept', 'deleted']) await use('dbs/shop/' + name)
    fs.rmSync('dbs/shop/deleted', { recursive: true })
    await fs.promises.cp('dbs/shop/kept', 'dbs/shop/copy', { recursive: true }).catch(({ code }) => console.log(code))`, { flags: all })
  t.match(ending, OK)
  t.equal(stdout, 'EPERM\n')
  const later = await machine.once("console.log(fs.readdirSync('dbs'), fs.readdirSync('dbs/shop'))", { flags: all })
  t.equal(later.stdout, "[ 'shop' ] [ 'kept' ]\n")
})

test("a program that unlinks each entry of a directory can delete it, since LevelDB's has only files", { timeout }, async t => {
  const [machine] = (await site(t)).machines
  await fill(join(machine.home, 'dbs/adopted'), { k: 'adopted' })
  await machine.adopt(flags)
  const { ending, stdout } = await machine.once(`${ATTEMPT}
    const callback = path => new Promise((resolve, reject) => fs.unlink(path, error => error ? reject(error) : resolve()))
    for (const [name, unlink] of Object.entries({ adopted: fs.unlinkSync, promise: fs.promises.unlink, callback })) {
      const db = new ClassicLevel('dbs/' + name)
      await db.put('k', name).then(() => db.close())
      for (const entry of fs.readdirSync(db.location)) await unlink(db.location + '/' + entry)
      fs.rmdirSync(db.location)
      console.log(await attempt(name))
    }`, { flags })
  t.match(ending, OK)
  t.equal(stdout, 'undefined\n'.repeat(3))
})

test('a program that deletes idle directories by their age keeps those that are in use', { timeout }, async t => {
  const machine = await loneMachine(t, flags)
  await machine.once("for (const name of ['idle', 'open', 'used']) await new ClassicLevel('dbs/' + name).put('k', name)", { flags })
  // A standby's placeholders are this old, however often the active machine has used the directories.
  for (const path of readdirSync(join(machine.home, 'dbs'), { recursive: true })) utimesSync(join(machine.home, 'dbs', String(path)), 0, 0)
  const { stdout } = await machine.once(`${ATTEMPT}
    const pathsOf = name => ['dbs/' + name, 'dbs/' + name + '/CURRENT']
    const age = name => { for (const path of pathsOf(name)) fs.utimesSync(path, 0, 0) }
    const sweep = () => {
      for (const name of fs.readdirSync('dbs')) {
        if (pathsOf(name).some(path => fs.statSync(path).mtimeMs < Date.now() - 864e5)) fs.rmSync('dbs/' + name, { recursive: true })
      }
      console.log(fs.readdirSync('dbs').sort().join())
    }
    const used = new ClassicLevel('dbs/used')
    await used.open()
    sweep()
    for (const name of fs.readdirSync('dbs')) age(name)
    await used.close()
    await new ClassicLevel('dbs/open').open()
    sweep()`, { flags })
  t.equal(stdout, 'idle,open,used\nopen,used\n')
})
