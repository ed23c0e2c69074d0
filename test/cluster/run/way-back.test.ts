/** `export --in-place` survives a kill at each step, and replaces no data. A third machine needs no declarations. */
import { chownSync, cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import test from 'tape'
import { rootTest } from '../../support/conditional-test.ts'
import type { Machine, Start, Started } from '../../support/program/machines.ts'
import { fill, loneMachine, plainEntries, site } from '../../support/program/machines.ts'
import { killer, tablesOf } from '../../support/program/on-disk.ts'
import { sampler } from '../../support/tier.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 1_200_000
const OLD = 'tables-before-adoption'
const FLAGS = ['--level', 'db', '--level-folder', 'dbs', '--file', 'config.json', '--local', 'dbs/notes.txt']
const PROGRAM = `const db = new ClassicLevel('db')
  await db.put('k', 'written')
  await db.del('gone')
  await new ClassicLevel('dbs/a b/größe').put('k', 'nested')
  await new ClassicLevel('dbs/empty').open()
  await ClassicLevel.destroy('dbs/doomed')
  fs.writeFileSync('config.json', 'saved')
  console.log('done'); stay()`
const EXPECTED = { db: { k: 'written', kept: 'adopted' }, 'dbs/a b/größe': { k: 'nested' }, 'dbs/empty': {} }

interface Scene {
  readonly machine: Machine
  readonly supervisor: Started
  readonly at: (path: string) => string
  readonly steer: (action: string, ...flags: string[]) => Promise<void>
  readonly exportInPlace: (flags?: readonly string[], start?: Start) => ReturnType<Machine['command']>
  /** What a real LevelDB finds in a copy of each directory, since opening one changes it. */
  readonly entries: (home?: string) => Promise<Record<string, unknown>>
}

/** A machine whose program has run `PROGRAM`, and is still running. */
async function afterProgram (t: Test): Promise<Scene> {
  const { machines: [machine], folder } = await site(t)
  const at = (path: string): string => join(machine.home, path)
  await fill(at('db'), { k: 'adopted', kept: 'adopted', gone: 'adopted' })
  await fill(at('dbs/doomed'), { k: 'adopted' })
  for (const name of ['config.json', 'dbs/notes.txt']) writeFileSync(at(name), 'shipped')
  await machine.adopt(FLAGS)
  const supervisor = machine.install(PROGRAM).alone({ flags: FLAGS })
  await supervisor.prints(/done/)
  return {
    machine,
    supervisor,
    at,
    async steer (action, ...flags) {
      const { code, text } = await machine.steer(action, ...flags)
      t.equal(code, 0, `${action} ${text}`)
    },
    exportInPlace: (flags = FLAGS, start) => machine.command(['export', machine.monitor, '--in-place', ...flags], start),
    async entries (home = machine.home) {
      const [found, copy] = [{} as Record<string, unknown>, join(folder, 'copy')]
      for (const path of Object.keys(EXPECTED)) {
        rmSync(copy, { recursive: true, force: true })
        if (existsSync(join(home, path))) cpSync(join(home, path), copy, { recursive: true })
        found[path] = await plainEntries(copy)
      }
      return found
    }
  }
}

test('after a kill at each step, every directory is whole or barred, and a repetition finishes', { timeout }, async t => {
  const { machine, at, steer, exportInPlace, entries } = await afterProgram(t)
  await steer('stop')
  // Like a standby's, this disk has a stale file, and lacks a placeholder.
  writeFileSync(at('config.json'), 'stale')
  rmSync(at('dbs/a b'), { recursive: true })
  const [saved, old] = [at('../saved'), [tablesOf(at(`db/${OLD}`)), tablesOf(at(`dbs/doomed/${OLD}`))]]
  cpSync(machine.home, saved, { recursive: true })
  const [isSampled, outcomes] = [sampler(6), new Set<number>()]
  for (let step = 1; ; step++) {
    if (!isSampled()) continue
    for (const name of readdirSync(machine.home)) rmSync(at(name), { recursive: true })
    cpSync(saved, machine.home, { recursive: true })
    const { code } = await exportInPlace(FLAGS, killer(machine, step, ['rename', 'rm', 'rmdir', 'mkdir', 'writeFile']))
    const found = await entries()
    const whole = Object.entries(EXPECTED).flatMap(([path, expected]) => isDeepStrictEqual(found[path], expected) ? path : [])
    const others = Object.keys(EXPECTED).filter(path => !whole.includes(path) && !/quorum-level/.test(String(found[path])))
    // Until the export has placed it, the directory that this disk has lacked is as before.
    t.same(others.filter(path => whole.length > 0 || path !== 'dbs/a b/größe'), [], `killed at step ${step}`)
    if (whole.length > 0) t.equal(readFileSync(at('config.json'), 'utf8'), 'saved', 'the files come first')
    outcomes.add(whole.length)

    const again = await exportInPlace()
    t.equal(again.code, 0, `repeated ${again.stderr}`)
    t.same(await entries(), EXPECTED)
    t.same([tablesOf(at(`db/${OLD}`)), tablesOf(at(`dbs/doomed/${OLD}`))], old, 'the old tables are kept')
    const contents = readdirSync(machine.home).filter(name => name.startsWith('config')).map(name => readFileSync(at(name), 'utf8'))
    t.same([...contents, readFileSync(at('dbs/notes.txt'), 'utf8')], ['saved', 'stale', 'shipped'], 'and so are all files')
    t.same((readdirSync(machine.home, { recursive: true }) as string[]).filter(path => /dbtmp|is-replicated/.test(path)), [], 'no draft is left')
    t.same(await plainEntries(at('dbs/doomed')), {}, 'a destroyed directory can be created again')
    if (code === 0) break
    t.equal(code, 'SIGKILL')
  }
  t.ok(outcomes.has(0) && outcomes.has(3), `whole directories after the kills: ${[...outcomes].join()}`)
})

test('an export that was killed and given up does not spoil the program, or a later export', { timeout }, async t => {
  const { machine, supervisor, at, steer, exportInPlace, entries } = await afterProgram(t)
  await steer('stop')
  for (let step = 1; Object.keys(tablesOf(at('db'))).length < 2; step++) await exportInPlace(FLAGS, killer(machine, step, ['rename']))
  writeFileSync(at('db/000009.log'), readFileSync(at('db/000003.log')))
  machine.install('await new ClassicLevel(\'db\').put(\'k\', \'later\'); await ClassicLevel.destroy(\'dbs/empty\'); console.log(\'again\'); stay()')
  await steer('start', '--force')
  await supervisor.prints(/again/)
  await steer('stop')
  t.notOk(existsSync(at('dbs/empty')), 'a draft goes with its placeholder')
  t.equal((await exportInPlace()).code, 0)
  t.same(await entries(), { ...EXPECTED, db: { k: 'later', kept: 'adopted' } })
})

test('export --in-place needs the stop and all declarations, and replaces no real LevelDB', { timeout }, async t => {
  const { machine, at, steer, exportInPlace, entries } = await afterProgram(t)
  const refusal = async (flags?: readonly string[]): Promise<string> => {
    const { code, stderr } = await exportInPlace(flags)
    t.equal(code, 2)
    return stderr
  }
  t.match(await refusal(), /First run 'quorum-level program stop'/)
  await steer('stop')
  t.match(await refusal([]), /Declare all that was adopted: --level db=PATH --level-folder dbs=PATH/)
  t.match(await refusal(FLAGS.slice(0, 4)), /add --file config.json=PATH/)
  t.match(await refusal([...FLAGS, 'copy']), /either a new folder as TARGET, or --in-place/)
  t.match(await refusal([...FLAGS, '--live']), /cannot be --live/)
  t.match(await refusal(['--level', 'db=dbs/empty', '--level-folder', 'dbs=other', '--file', 'config.json']), /stands for 'dbs\/empty'/)
  for (const words of [[], ['copy', ...FLAGS]]) t.match((await machine.command(['export', machine.monitor, ...words])).stderr, /either/)
  const execWords = ['exec', machine.directory, '--', process.execPath, '-e', "console.log('up'); process.stdin.resume()"]
  const script = machine.start(execWords, { hasInput: true })
  await script.prints(/up/)
  t.match(await refusal(), /a script of 'exec' is running/)
  await script.stop()
  await eventually(async () => !/quorum-level run/.test((await machine.command(['locks', machine.monitor])).stdout), timeout)
  t.match(await refusal(), /A script has failed on db1.*--force/, 'the plain program would serve half a migration')
  const forced = at('../forced')
  mkdirSync(forced)
  t.equal((await exportInPlace([...FLAGS, '--force'], { cwd: forced })).code, 0)
  t.same(await entries(forced), EXPECTED)
  t.match((await machine.command(['export', machine.monitor, 'copy', '--force'])).stderr, /--force is only for --in-place/)
  await steer('start', '--force')
  await steer('stop')
  await fill(at('dbs/other'), { k: 'mine' })
  t.match(await refusal(), /dbs\/other holds a real LevelDB that differs/)
  rmSync(at('dbs/other'), { recursive: true })
  t.same(Object.values(await entries()).map(found => typeof found), ['string', 'string', 'string'], 'the refusals have changed nothing')

  const elsewhere = at('../elsewhere')
  mkdirSync(elsewhere)
  const codes = await Promise.all([1, 2, 3].map(async () => (await exportInPlace(FLAGS, { cwd: elsewhere })).code))
  t.ok(codes.includes(0), `three at a time, on a disk without placeholders: ${codes.join()}`)
  t.same(await entries(elsewhere), EXPECTED)
  t.equal(statSync(join(elsewhere, 'config.json')).mode & 0o777, 0o600)

  t.equal((await exportInPlace()).code, 0)
  const db = new ClassicLevel(at('db'))
  await db.put('k', 'by the plain program')
  if (process.platform === 'linux') t.match(await refusal(), /db is in use/)
  await db.close()
  t.match(await refusal(), /db holds a real LevelDB that differs/)
  renameSync(at('db'), at('aside'))
  t.equal((await exportInPlace()).code, 0, 'the advice works')
  t.same(await plainEntries(at('aside')), { k: 'by the plain program', kept: 'adopted' })
  t.match((await machine.command(['status', machine.monitor])).stdout, /is stopped/)
})

test('export --in-place notices a script that has run since its snapshot', { timeout }, async t => {
  const { machine, at, steer, entries } = await afterProgram(t)
  await steer('stop')
  const pause = at('../pause.cjs')
  writeFileSync(pause, `const { prototype } = require('classic-level').ClassicLevel
    const close = prototype._close
    prototype._close = function () {
      prototype._close = close
      console.log('paused')
      process.kill(process.pid, 'SIGSTOP')
      return close.call(this)
    }`)
  const paused = machine.start(['export', machine.monitor, '--in-place', ...FLAGS], { env: { NODE_OPTIONS: `--require ${pause}` } })
  await paused.prints(/paused/)
  machine.install("await new ClassicLevel('db').put('k', 'migrated')")
  t.equal((await machine.command(['exec', machine.directory, '--', process.execPath, 'app.mjs'])).code, 0)
  paused.child.kill('SIGCONT')
  t.equal(await paused.exited, 2)
  t.match(paused.stderr, /a script has run during the export/)
  t.match(String((await entries()).db), /quorum-level/)
})

test('export --in-place fails if the program was started between its renames, and a later one has its writes', { timeout }, async t => {
  const { machine, supervisor, at, steer, exportInPlace, entries } = await afterProgram(t)
  await steer('stop')
  const pause = at('../pause.cjs')
  writeFileSync(pause, `const promises = require('node:fs/promises'), { rename } = promises
    let isPaused = false
    promises.rename = (from, to) => {
      if (!isPaused && from.endsWith('export/CURRENT')) {
        isPaused = true
        console.log('paused')
        process.kill(process.pid, 'SIGSTOP')
      }
      return rename(from, to)
    }
    require('node:module').syncBuiltinESMExports()`)
  const paused = machine.start(['export', machine.monitor, '--in-place', ...FLAGS], { env: { NODE_OPTIONS: `--require ${pause}` } })
  await paused.prints(/paused/)
  machine.install("await new ClassicLevel('db').put('k', 'later'); console.log('again'); stay()")
  t.match((await machine.steer('start')).text, /has exported the data/, 'the record comes before the first rename')
  await steer('start', '--force')
  await supervisor.prints(/again/)
  paused.child.kill('SIGCONT')
  t.equal(await paused.exited, 2)
  t.match(paused.stderr, /The program or a script has run during the export/)
  await steer('stop')
  t.match((await exportInPlace()).stderr, /db holds a real LevelDB that differs/)
  renameSync(at('db'), at('aside'))
  t.equal((await exportInPlace()).code, 0)
  t.same(await entries(), { ...EXPECTED, db: { k: 'later', kept: 'adopted' } })
})

test("after export --in-place, neither the cluster's program nor a script runs beside the plain one", { timeout }, async t => {
  const { machine, supervisor, at, steer, exportInPlace } = await afterProgram(t)
  await steer('stop')
  // The supervisor keeps its placeholders, like a standby.
  mkdirSync(at('../plain'))
  t.equal((await exportInPlace(FLAGS, { cwd: at('../plain') })).code, 0)
  await steer('stop')
  const [start, script] = [await machine.steer('start'), machine.exec('')]
  t.same([start.code, await script.exited, supervisor.events('program-started').length], [2, 2, 1])
  for (const text of [start.text, script.stderr]) t.match(text, /has exported the data.*program start NODE --force/)
  await steer('start', '--force')
})

test('a pinned --file keeps the contents that only its machine has', { timeout }, async t => {
  const flags = ['--level', 'db', '--file', 'key']
  const machine = await loneMachine(t, flags)
  await machine.install("fs.writeFileSync('key', 'old'); fs.createWriteStream('key').end('new', () => console.log('done')); stay()").alone({ flags }).prints(/done/)
  t.equal((await machine.command(['program', 'stop', machine.monitor, '--yes'])).code, 0)
  t.match((await machine.command(['export', machine.monitor, '--in-place', ...flags])).stderr, /which only db1 has: .*key/)
  t.equal(readFileSync(join(machine.home, 'key'), 'utf8'), 'new')
})

rootTest("root does not export into another user's directories", { timeout }, async t => {
  const { at, steer, exportInPlace } = await afterProgram(t)
  await steer('stop')
  chownSync(at('db/CURRENT'), 65_534, 65_534)
  t.match((await exportInPlace()).stderr, /db belongs to user 65534/)
})

test('a third machine without declarations or a program keeps the majority, and the data', { timeout }, async t => {
  const { machines, machines: [first, second, third] } = await site(t)
  await first.adopt()
  const code = "const db = new ClassicLevel('db'); const n = Number(await db.get('n') ?? 0) + 1; await db.put('n', n); console.log('start', n); stay()"
  const voter = third.join({ flags: ['--node-only'], command: [] })
  const pair = [first, second].map(machine => machine.install(code).join())
  for (const machine of machines) await eventually(() => machine.isReady(), timeout)
  const active = await eventually(() => pair.find(({ stdout }) => stdout.includes('start 1')), timeout)
  await eventually(async () => /"canFailOver":\s*true/.test((await third.command(['status', third.monitor, '--json'])).stdout), timeout)
  await active.kill()
  await pair.find(other => other !== active)?.prints(/start 2/)
  t.same([voter.events('program-started'), readdirSync(third.home)], [[], []])
  t.equal((await third.command(['program', 'stop', third.monitor, '--yes'])).code, 0)
  t.equal((await third.command(['export', third.monitor, '--in-place', '--level', 'db'])).code, 0)
  t.same(await plainEntries(join(third.home, 'db')), { n: '2' })
})
