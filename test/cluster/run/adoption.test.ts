/** `adopt` and `export` change no table, survive kills, and let no mistake start the program on the wrong data. */
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { root } from '../../support/folders.ts'
import type { Machine, Started } from '../../support/program/machines.ts'
import { fill, plainEntries, site } from '../../support/program/machines.ts'
import { killer, tablesOf } from '../../support/program/on-disk.ts'
import { sampler } from '../../support/tier.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 900_000
const DB = ['--level', 'db']
const DBS = ['--level-folder', 'dbs']
const show = (path = 'db'): string => `const db = new ClassicLevel('${path}'); console.log('value', await db.get('k'));`

const OLD = 'tables-before-adoption'
const valuesOf = (all: readonly Started[]): string[] => all.flatMap(({ stdout }) => stdout.match(/(?<=value ).*/g) ?? [])

test('adopt copies only what is declared, changes no table, and bars the plain program', { timeout }, async t => {
  const [machine] = (await site(t)).machines
  const at = (path: string): string => join(machine.home, path)
  for (const path of ['../volume/db', 'backups/monday', 'dbs/a', 'dbs/cache']) await fill(at(path), { k: path })
  symlinkSync('../volume/db', at('db'))
  const ones = Buffer.alloc(9, 0xff)
  const source = new ClassicLevel<Buffer, string>(at('db'), { keyEncoding: 'buffer' })
  await source.put(ones, 'only in the log')
  await source.close()
  const [before, flags] = [tablesOf(at('db')), [...DB, ...DBS, '--local', 'dbs/cache']]
  const cluster = await machine.adopt(flags)
  t.equal(await machine.adopt(flags), cluster, 'a second adopt prints the same id')
  const { stdout } = await machine.once(`${show()}
    console.log(await db.get(Buffer.alloc(9, 0xff), { keyEncoding: 'buffer' }), await new ClassicLevel('dbs/a').get('k'))
    await db.close()
    await ClassicLevel.destroy('db')`, { flags })
  t.equal(stdout, 'value ../volume/db\nonly in the log dbs/a\n')
  t.match(String(await plainEntries(at('db'))), /start-the-program-with-quorum-level-run/)
  t.same(tablesOf(at(`db/${OLD}`)), before, 'neither destroy() nor the plain program has changed the tables')
  t.equal((await machine.once(show(), { flags })).stdout, 'value undefined\n')
  for (const path of ['backups/monday', 'dbs/cache']) t.same(await plainEntries(at(path)), { k: path })
  for (const call of [ClassicLevel.repair, ClassicLevel.destroy]) {
    await call(at('db')).catch(() => {})
    t.equal(typeof await plainEntries(at('db')), 'string', `the plain program is barred after ${call.name}()`)
  }
  const [, steps = ''] = /<!-- runs: unadopt -->\n```sh\n([^`]+)/.exec(readFileSync(join(root, 'docs/reference/run.md'), 'utf8')) ?? []
  execFileSync('sh', ['-c', steps], { cwd: at('dbs/a') })
  t.same(await plainEntries(at('dbs/a')), { k: 'dbs/a' }, 'the day of adoption can be restored')
})

test('adopt refuses a directory that is in use, missing, damaged, too large or replicated, and a wrong DIR', { timeout }, async t => {
  const [machine] = (await site(t)).machines
  const db = join(machine.home, 'db')
  const refusal = async (flags = DB, directory = machine.directory): Promise<string> => {
    const { code, stderr } = await machine.command(['adopt', directory, ...flags])
    t.equal(code, 2)
    return stderr
  }
  t.match(await refusal(), /db holds no LevelDB.*--allow-empty/)
  await fill(db, { k: 'v'.repeat(100) })
  t.match(await refusal([...DB, '--name', ' ']), /--name is empty/)
  t.match(await refusal([...DB, '--name', 'n'.repeat(65)]), /at most 64 characters/)
  await fill(join(machine.home, 'dbs/a'), { k: 'v' })
  symlinkSync('../db', join(machine.home, 'dbs/linked'))
  for (const flags of [DBS, [...DB, ...DBS]]) t.match(await refusal(flags), /dbs\/linked is a link in a replicated folder/)
  t.match(await refusal([...DB, '--level', 'missing']), /missing holds no LevelDB/)
  const open = new ClassicLevel(db)
  await open.open()
  t.match(await refusal(), /db is in use/)
  if (process.platform === 'linux') {
    cpSync(db, join(machine.home, 'backup'), { recursive: true })
    t.match(await refusal(), /db is in use by process/, 'the copy has cost this process its lock')
  }
  await open.put('large', 'v'.repeat(17 * 2 ** 20))
  await open.close()
  t.match(await refusal(), /'large' of .* is too large/)
  t.match((await machine.command(['serve', machine.directory])).stderr, /adoption .* has not finished/)
  rmSync(db, { recursive: true })
  await fill(db, { k: 'v'.repeat(100) })
  const table = join(db, readdirSync(db).find(name => name.endsWith('.ldb')) as string)
  const intact = readFileSync(table)
  writeFileSync(table, Buffer.from(intact).fill(1, 20, 21))
  t.match(await refusal(), /\.ldb: .*Keep this directory/)
  writeFileSync(table, intact)
  const before = tablesOf(db)
  t.match(await refusal(DB, 'db'), /needs a directory of its own/)
  t.match(await refusal(['--level', 'other', '--allow-empty'], 'db'), /holds another database/)
  t.same(tablesOf(db), before)
  await machine.adopt(DB)
  t.match(await refusal(['--level', '../another-program/db', '--allow-empty']), /Another program needs another DIR/)
  rmSync(machine.directory, { recursive: true })
  t.match(await refusal([...DB, '--allow-empty']), /already replicated/, 'adopt was left in a start script')
})

test('after a kill of adopt, the plain program has its data or is refused, and its writes are not lost', { timeout }, async t => {
  const { machines: [machine] } = await site(t)
  const [paths, isSampled, outcomes] = [['dbs/a', 'dbs/b'].map(path => join(machine.home, path)), sampler(4), new Set<string>()]
  for (let step = 1; ; step++) {
    if (!isSampled()) continue
    for (const path of [machine.directory, ...paths]) rmSync(path, { recursive: true, force: true })
    for (const path of paths) await fill(path, { k: 'old' })
    const { code } = await machine.command(['adopt', machine.directory, '--name', machine.name, ...DBS], killer(machine, step))
    const expected = []
    for (const path of paths) {
      const found = await plainEntries(path)
      if (typeof found === 'string') t.match(found, /quorum-level-run/)
      else t.same(found, { k: 'old' })
      if (typeof found !== 'string') await fill(path, { k: 'new' })
      expected.push(typeof found === 'string' ? 'old' : 'new')
    }
    outcomes.add(expected.join())
    await machine.adopt(DBS)
    const { stdout } = await machine.once("console.log(await new ClassicLevel('dbs/a').get('k'), await new ClassicLevel('dbs/b').get('k'))", { flags: DBS })
    t.equal(stdout, `${expected.join(' ')}\n`, `killed at step ${step}`)
    for (const path of paths) t.same([tablesOf(path), existsSync(join(path, OLD, 'CURRENT.before-adoption'))], [{}, true], 'the old files have moved')
    if (code === 0) break
  }
  t.ok(outcomes.has('new,new') && outcomes.has('old,old'), [...outcomes].join(' and '))
})

test('a stale copy, adopted or not, and empty machines never start the program', { timeout }, async t => {
  const { machines } = await site(t)
  const [right, adopted, copied] = machines
  for (const machine of machines) await fill(join(machine.install(`${show()} stay()`).home, 'db'), { k: machine === right ? 'current' : 'last week' })
  await adopted.adopt(DB)
  await right.adopt(DB)
  cpSync(right.directory, copied.directory, { recursive: true })
  t.match((await copied.command(['run', copied.directory, ...DB, '--name', 'db3', '--', 'true'])).stderr, /belongs to the node 'db1'/)
  rmSync(copied.directory, { recursive: true })
  const all = machines.map(machine => machine.join())
  t.same([await all[1]?.exited, await all[2]?.exited], [2, 2])
  t.match(String(all[1]?.stderr), /is in the cluster \w+, but --cluster says/)
  t.match(String(all[2]?.stderr), /holds a real LevelDB/)
  t.same(await plainEntries(join(copied.home, 'db')), { k: 'last week' })
  rmSync(adopted.directory, { recursive: true })
  const misplaced = adopted.join()
  t.equal(await misplaced.exited, 2, 'a machine that could not take over does not stay as a standby')
  t.match(misplaced.stderr, /was adopted into another cluster/)
  for (const machine of [adopted, copied]) renameSync(join(machine.home, 'db'), join(machine.home, 'stale'))
  all.push(misplaced, adopted.join(), copied.join())
  await eventually(() => valuesOf(all).length > 0, timeout)
  await Promise.all(all.map(supervisor => supervisor.kill()))
  t.same([...new Set(valuesOf(all))], ['current'])

  for (const machine of machines) rmSync(machine.directory, { recursive: true, force: true })
  t.match((await right.command(['run', right.directory, ...DB, '--', 'true'])).stderr, /holds no node/)
  t.match((await right.command(['run', right.directory, 'db1:3100', ...DB, '--', 'true'])).stderr, /Give --cluster/)
  const empty = machines.map(machine => machine.join())
  for (const supervisor of empty) await supervisor.until(() => /cluster/.test(supervisor.events('waiting').at(-1)?.message ?? ''))
  t.same(empty.flatMap(supervisor => supervisor.events('program-started')), [])
})

test('a new path has the data under its name, or the program does not start', { timeout }, async t => {
  const [machine] = (await site(t)).machines
  const release = (name: string): string => join(machine.home, 'releases', name)
  for (const path of ['db', 'dbs/a']) await fill(join(release('1'), path), { k: 'stored' })
  const before = tablesOf(join(release('1'), 'dbs/a'))
  await machine.adopt([...DB, ...DBS], { cwd: release('1') })
  const inRelease = (name: string, code: string, flags: string[]): ReturnType<Machine['once']> => machine.once(code, { flags, cwd: release(name) })
  t.equal((await inRelease('2', show(), [...DB, ...DBS])).stdout, 'value stored\n')
  t.equal((await inRelease('3', show('data'), ['--level', 'db=data', ...DBS])).stdout, 'value stored\n')
  t.match((await inRelease('4', show(), ['--level', join(release('2'), 'db'), ...DBS])).ending, /4\/db, which is not declared/)
  const refusal = async (name: string, flags: string[]): Promise<string> => {
    const supervisor = machine.install(show(), release(name)).alone({ flags, cwd: release(name) })
    t.same([await supervisor.exited, supervisor.events('program-started')], [2, []])
    return String(supervisor.events('exit')[0]?.message)
  }
  t.match(await refusal('5', [...DB, '--local', 'dbs']), /Declare all that was adopted/)
  t.match((await inRelease('8', show('dbs/a'), [...DB, '--level-folder', 'dbs=dbs/a'])).supervisor.stderr, /would begin with an empty/)
  const { supervisor } = await inRelease('6', show('var/dbs/a'), [...DB, '--level-folder', 'dbs=var'])
  const shifted = String(supervisor.events('call-refused')[0]?.message)
  t.match(shifted, /would begin with an empty .* but the cluster has 'dbs\/a'/)
  const reopened = `const own = new ClassicLevel('var/dbs/new'); await own.open(); await own.close(); await own.open(); ${show('var/dbs/a')}`
  t.match((await inRelease('9', reopened, [...DB, '--level-folder', 'dbs=var'])).supervisor.stderr, /would begin with an empty/)
  t.match(await refusal('1', [...DB, '--level-folder', 'dbs=.']), /stands for 'dbs\/a', but is declared as 'dbs\/dbs\/a'/)
  t.same(tablesOf(join(release('1'), 'dbs/a', OLD)), before)

  const more = [...DB, ...DBS, '--level', 'more']
  const advice = [await refusal('7', more), shifted].map(message => /run: quorum-level (put NODE .*?run)\b/.exec(message)?.[1] ?? '')
  const node = machine.alone({ flags: [...DB, ...DBS, '--node-only'], cwd: release('7') })
  await eventually(() => machine.isReady(), timeout)
  for (const line of advice) t.equal((await machine.command(line.replace('NODE', machine.monitor).replaceAll("'", '').split(' '))).code, 0, line)
  await node.stop()
  const added = await inRelease('7', `${show('more')} console.log(fs.existsSync('dbs/dbs/a'))`, more)
  t.equal(added.stdout, 'value undefined\ntrue\n', 'the advice adds the directories')
})

test('a link in a folder has the same data on a machine without it, or is refused', { timeout }, async t => {
  const [machine] = (await site(t)).machines
  const [at, flags] = [(path: string): string => join(machine.home, path), [...DBS, '--level', 'dbs/big']]
  for (const path of ['dbs/v2', '../volume']) await fill(at(path), { k: 'stored' })
  symlinkSync('../../volume', at('dbs/big'))
  symlinkSync('v2', at('dbs/current'))
  t.match((await machine.command(['adopt', machine.directory, ...flags])).stderr, /dbs\/current is a link in a replicated folder/)
  rmSync(at('dbs/current'))
  await machine.adopt(flags)
  for (const cwd of [machine.home, at('../without-links')]) t.equal((await machine.once(show('dbs/big'), { flags, cwd })).stdout, 'value stored\n')
  const { supervisor, stdout } = await machine.once(`fs.symlinkSync('.', 'dbs/later'); ${show('dbs/later/v2')}`, { flags })
  t.match(String(supervisor.events('call-refused')[0]?.message), /dbs\/later is a link in a replicated folder/)
  t.equal(stdout, '')
})

test('a machine on which a directory could not be created does not start', { timeout }, async t => {
  const [machine] = (await site(t)).machines
  symlinkSync('../unmounted/db', join(machine.home, 'link'))
  writeFileSync(join(machine.home, 'file'), '', { mode: 0o755 })
  const refused = await machine.command(['adopt', machine.directory, '--level', 'file/db', '--allow-empty'])
  t.match(refused.stderr, /file is not a writable directory/, 'and is not adopted')
  await machine.adopt()
  for (const path of ['link', 'link/db', 'file', 'file/db']) {
    const supervisor = machine.alone({ flags: ['--level', `db=${path}`] })
    t.equal(await supervisor.exited, 2, path)
    t.match(supervisor.stderr, /(link|file) is not a writable directory/)
  }
})

test('destroy() through a declared link leaves its target, as LevelDB does', { timeout }, async t => {
  const [machine] = (await site(t)).machines
  mkdirSync(join(machine.home, '../volume'))
  symlinkSync('../volume', join(machine.home, 'db'))
  await machine.adopt([...DB, '--allow-empty'])
  const reset = "const old = new ClassicLevel('db'); await old.put('k', 'old'); await old.close(); await ClassicLevel.destroy('db');"
  for (const program of [reset + show(), reset, show()]) {
    t.equal((await machine.once(`${program} console.log('done')`)).stdout.replace('value undefined\n', ''), 'done\n')
  }
})

test('a standby leaves a real LevelDB alone that appears later', { timeout }, async t => {
  const { machines: [first, second, third] } = await site(t)
  await first.adopt()
  const active = first.install(`${show()} stay()`).join()
  const others = [second, third].map(machine => machine.join({ flags: [...DB, '--node-only'] }))
  await active.prints(/value/)
  await eventually(async () => await second.isReady() && await third.isReady(), timeout)
  await others[0]?.stop()
  const standby = second.install(show()).join()
  // It queues for the lock after it has checked its directories.
  await eventually(async () => /"waiting":1/.test((await first.command(['locks', first.monitor, '--json'])).stdout), timeout)
  // A real LevelDB cannot open the standby's placeholder.
  rmSync(join(second.home, 'db'), { recursive: true })
  const old = new ClassicLevel(join(second.home, 'db'))
  await old.put('k', 'written by the old unit')
  await active.kill()
  // Its own check of the disk may come before its turn.
  const { message } = await standby.until(() => standby.events('program-ended')[0] ?? standby.events('no-standby')[0])
  t.match(message, /holds a real LevelDB/)
  await old.close()
  t.same(await plainEntries(join(second.home, 'db')), { k: 'written by the old unit' })
  t.same([standby, ...others].flatMap(supervisor => supervisor.events('program-started')), [])
})

test('export has every write, refuses a stopped node and a running program, and survives kills', { timeout }, async t => {
  const [machine] = (await site(t)).machines
  const flags = [...DB, ...DBS]
  await fill(join(machine.home, 'db'), { k: 'adopted', '': 'the empty key', '!sub!k': 'in a sublevel' })
  await machine.adopt([...flags, '--allow-empty'])
  const supervisor = machine.install(`${show()}
    await db.put('k', 'written')
    await db.put(Buffer.alloc(8, 0xff), 'ones', { keyEncoding: 'buffer' })
    await new ClassicLevel('dbs/a b/größe').put('k', 'nested')
    await new ClassicLevel('dbs/empty').open()
    console.log('done'); stay()`).alone({ flags })
  await supervisor.prints(/done/)
  const exported = async (folder: string): Promise<unknown[]> =>
    await Promise.all(['db', 'dbs/a b/größe', 'dbs/empty'].map(async path =>
      existsSync(join(machine.home, folder, path, 'CURRENT')) && await plainEntries(join(machine.home, folder, path))))
  const expected = [{ '': 'the empty key', '!sub!k': 'in a sublevel', k: 'written', ['\ufffd'.repeat(8)]: 'ones' }, { k: 'nested' }, {}]
  t.match((await machine.command(['export', machine.monitor, 'copy'])).stderr, /The program is running/)
  t.equal((await machine.command(['export', machine.monitor, 'copy', '--live'])).code, 0)
  t.same(await exported('copy'), expected)
  await supervisor.stop()
  t.match((await machine.command(['export', machine.directory, 'back'])).stderr, /a stopped one may lack writes/)

  machine.alone({ flags: [...flags, '--node-only'] })
  await eventually(() => machine.isReady(), timeout)
  t.match((await machine.command(['export', machine.monitor, 'copy'])).stderr, /copy exists/)
  let step = 1
  for (; (await machine.command(['export', machine.monitor, 'back'], killer(machine, step))).code !== 0; step += 3) {
    if (existsSync(join(machine.home, 'back'))) break
  }
  t.ok(step > 6, `it was killed until step ${step}`)
  t.same(await exported('back'), expected)
  t.same(readdirSync(machine.home).filter(name => name.startsWith('back')), ['back'], 'no draft is left')
})

test('a backup is restored, adopted and run', { timeout }, async t => {
  const { machines, folder } = await site(t)
  const [first] = machines
  const archive = join(folder, 'archive')
  mkdirSync(archive)
  await fill(join(first.home, 'dbs/a'), { k: 'adopted' })
  await first.adopt(DBS)
  await first.once(`${show('dbs/a')} await db.put('k', 'archived')`, { flags: [...DBS, '--archive', archive] })
  await first.once(`${show('dbs/later')} await db.put('k', 'lost')`, { flags: DBS })
  cpSync(first.directory, join(folder, 'lost'), { recursive: true })
  rmSync(first.directory, { recursive: true })
  t.equal((await first.command(['restore', archive, first.directory])).code, 0)
  t.match((await first.command(['run', first.directory, ...DBS, '--', 'true'])).stderr, /restored backup, run 'quorum-level adopt /)
  await first.adopt([])
  const all = machines.map(machine => machine.install(`${show('dbs/a')} console.log('value', fs.readdirSync('dbs').join()); stay()`).join({ flags: DBS }))
  await eventually(() => valuesOf(all).length === 2, timeout)
  t.same(valuesOf(all), ['archived', 'a'])
})
