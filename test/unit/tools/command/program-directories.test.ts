/** The commands that write, on a cluster that has the directories of a program under `run`. */
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tape'
import test from 'tape'
import { archive } from '../../../../lib/add-ons/archive/index.ts'
import { runActive } from '../../../../lib/add-ons/lock/index.ts'
import { deskOf, fill, startNode, valuesOf } from '../../../support/admin.ts'
import { eventually } from '../../../support/toolkit.ts'

const timeout = 60_000
const STOP = '!quorum-level.run!stopped'
const recordOf = (name: string): string => `!quorum-level.run!directory/${name}`
const STORED = {
  '!quorum-level.run!id': '0123456789abcdef',
  '!quorum-level.run!declared/data': 'directory',
  '!quorum-level.run!declared/dbs': 'folder',
  '!quorum-level.run!declared/config': 'file',
  ...Object.fromEntries(['data', 'dbs', 'dbs/empty', 'dbs/south', 'dbs/southwest'].map(name => [recordOf(name), 'present'])),
  [recordOf('dbs/going')]: 'destroyed',
  ...Object.fromEntries(['data', 'dbs', 'dbs/south', 'dbs/southwest', 'data2', 'data/x', 'dbs0', 'config'].map(name => [`!${name}!k`, 'old']))
}

async function start (t: Test) {
  const [started, desk] = await Promise.all([startNode(t), deskOf(t)])
  const { db, replicator, node } = started
  await db.batch(Object.entries(STORED).map(([key, value]) => ({ type: 'put', key, value })))
  const path = join(desk.folder, 'backup')
  const backup = archive(replicator, path)
  await backup.flush()
  await backup.close()
  return { ...started, ...desk, restore: `restore-range ${path} ${node}` }
}

test("each command refuses to write into a program's directory until the program has stopped", { timeout }, async t => {
  const { db, replicator, node, folder, run, pipe, restore } = await start(t)
  const dump = (await run(`dump ${node} - --sublevel data`)).stdout
  const file = join(folder, 'dump')
  await writeFile(file, dump)
  const writes = {
    put: (flags: string) => run(`put ${node} k new ${flags}`),
    del: (flags: string) => run(`del ${node} k ${flags}`),
    'del --prefix': (flags: string) => run(`del ${node} --prefix k ${flags}`),
    'del --all': (flags: string) => run(`del ${node} --all ${flags}`),
    load: (flags: string) => run(`load ${node} ${file} ${flags}`),
    'load -': (flags: string) => pipe(dump, `load ${node} - ${flags}`),
    'restore-range': (flags: string) => run(`${restore} --overwrite ${flags}`)
  }
  /** The commands that have changed the key, and the messages of the others. */
  async function attempt (sublevel: string): Promise<{ changed: string[], refusals: string[] }> {
    const result = { changed: [] as string[], refusals: [] as string[] }
    for (const [name, write] of Object.entries(writes)) {
      await db.put(`!${sublevel}!k`, 'cached')
      const { code, stderr } = await write(`--sublevel ${sublevel} --yes`)
      if (await db.get(`!${sublevel}!k`) !== 'cached') result.changed.push(name)
      if (code !== 0) result.refusals.push(`${code} ${stderr}`)
    }
    return result
  }
  async function assertRefused (sublevel: string, message: RegExp): Promise<void> {
    const { changed, refusals } = await attempt(sublevel)
    t.same([changed, refusals.filter(text => message.test(text)).length], [[], Object.keys(writes).length], `${sublevel}: ${refusals[0]}`)
  }
  const allWrite = { changed: Object.keys(writes), refusals: [] }

  for (const sublevel of ['data', 'dbs', 'dbs/south']) await assertRefused(sublevel, /^2 .*First run 'quorum-level program stop NODE'/s)
  for (const sublevel of ['data2', 'data/x', 'dbs0', 'config']) t.same(await attempt(sublevel), allWrite, sublevel)
  for (const line of [`del ${node} --all`, `del ${node} --prefix !d`, `put ${node} !data!k new`, restore]) {
    t.match((await run(`${line} --yes`)).stderr, /belongs to the program/, line)
  }
  t.equal((await run(`${restore} --dry-run`)).code, 0)
  t.equal((await run(`put ${node} file/config new --sublevel quorum-level.run`)).code, 0)

  const ending = new AbortController()
  const { promise: held, resolve } = Promise.withResolvers<void>()
  const term = runActive(replicator, 'quorum-level run', async signal => {
    resolve()
    await eventually(() => signal.aborted)
  }, { signal: ending.signal })
  await held
  await db.put(STOP, '{}')
  await assertRefused('data', /^2 .*still stopping/s)
  await Promise.allSettled([term, ending.abort()])
  t.same(await attempt('dbs/south'), allWrite)
})

test('a command fails if the program starts during its writes, and writes no further batch', { timeout }, async t => {
  const { db, replicator, node, folder, run } = await start(t)
  const count = 10
  await fill(db, '!data!many/', count, 'v'.repeat(200_000))
  await db.put(STOP, '{}')
  const [path, file] = [join(folder, 'larger'), join(folder, 'dump')]
  await archive(replicator, path).close()
  await writeFile(file, (await run(`dump ${node} - --sublevel data`)).stdout)
  const many = { gt: '!data!many/', lt: '!data!many0' }
  const commands = {
    [`restore-range ${path} ${node}`]: true,
    [`load ${node} ${file}`]: true,
    [`restore-range ${path} ${node} --prefix k --overwrite`]: false,
    [`put ${node} k new`]: false,
    [`del ${node} k`]: false,
    [`del ${node} --all`]: false
  }
  for (const [line, hasBatches] of Object.entries(commands)) {
    await db.clear(many)
    await db.put('!data!k', 'cached')
    await db.put(STOP, '{}')
    // The stop ends with the command's first write, so after the check that precedes it.
    const startProgram = (_: unknown, batch: any): void => {
      db.hooks.prewrite.delete(startProgram)
      batch.add({ type: 'del', key: STOP })
    }
    db.hooks.prewrite.add(startProgram)
    const { code, stderr } = await run(`${line} --sublevel data --yes`)
    t.match(`${code} ${stderr}`, /^2 .*was started during this command.*Before that, it/s, line)
    if (hasBatches) t.ok((await db.keys(many).all()).length < count)
  }
  for (const line of [`restore-range ${path} ${node} --overwrite`, `del ${node} --all`]) {
    await db.put(STOP, '{"at":1}')
    t.equal((await run(`${line} --yes`)).code, 0, `a command may change the record of the stop itself: ${line}`)
  }
})

test('restore-range brings back the record of each destroyed directory in its range, and of no other', { timeout }, async t => {
  const { db, run, restore } = await start(t)
  const names = ['dbs/empty', 'dbs/going', 'dbs/south', 'dbs/southwest']
  await db.put(STOP, '{}')
  const cases = [
    ['--sublevel dbs/south', ['dbs/south']],
    ['--sublevel dbs/south --prefix k', ['dbs/south']],
    ['--sublevel dbs/south --prefix typo', []],
    ['--sublevel dbs/empty', ['dbs/empty']],
    ['--sublevel dbs/going', []],
    ['--prefix !dbs/', ['dbs/empty', 'dbs/south', 'dbs/southwest']]
  ] as const
  // The destruction is complete, or was interrupted. Or an earlier release has restored only the keys.
  for (const state of ['complete', 'interrupted', 'only the keys']) {
    for (const [flags, expected] of cases) {
      for (const name of names) await (state === 'interrupted' ? db.put(recordOf(name), 'destroyed') : db.del(recordOf(name)))
      await (state === 'only the keys' ? db.put('!dbs/south!k', 'old') : db.del('!dbs/south!k'))
      const present = async (): Promise<string[]> => {
        const records = await db.getMany(names.map(recordOf))
        return names.filter((_, i) => records[i] === 'present')
      }
      const [preview] = valuesOf(await run(`${restore} ${flags} --dry-run --json`))
      t.same([preview.directories ?? [], await present()], [expected, []], `${state}: ${flags} --dry-run`)
      const { code } = await run(`${restore} ${flags} --yes`)
      t.same([code, await present()], [expected.length > 0 ? 0 : 1, expected], `${state}: ${flags}`)
    }
    t.equal(await db.get('!dbs/south!k'), 'old')
  }
  await db.put(recordOf('dbs/going'), 'present')
  await run(`${restore} --sublevel dbs/going --overwrite --yes`)
  t.equal(await db.get(recordOf('dbs/going')), 'present', 'a restore destroys no directory')
})
