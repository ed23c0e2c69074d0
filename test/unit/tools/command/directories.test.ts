/** No command opens a directory with foreign files, or leaves anything behind when its input is wrong. */
import { existsSync } from 'node:fs'
import { cp, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive } from '../../../../lib/add-ons/archive/index.ts'
import { checkDatabaseDirectory } from '../../../../lib/tools/command/database-directory.ts'
import { runCommand } from '../../../support/run-command.ts'
import { eventually } from '../../../support/toolkit.ts'
import { listen } from '../../add-ons/archive/s3-server.ts'

const timeout = 60_000

async function scene (t: test.Test): Promise<{ root: string, backup: string, database: string }> {
  const root = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  t.teardown(async () => { await rm(root, { recursive: true }) })
  const [backup, database] = [join(root, 'backup'), join(root, 'database')]
  for (const db of [new MemoryLevel(), new ClassicLevel(database)]) {
    const replicator = Replicator(db)
    await replicator.db.put('a', '1')
    if (db instanceof MemoryLevel) {
      const kept = archive(replicator, backup)
      await kept.flush()
      await kept.close()
    }
    await replicator.close()
    await db.close()
  }
  return { root, backup, database }
}

async function treeOf (root: string): Promise<string[]> {
  const names = (await readdir(root, { recursive: true })).sort()
  return await Promise.all(names.map(async name => `${name} ${await readFile(join(root, name), 'hex').catch(({ code }) => code)}`))
}

test('foreign files are refused and kept, alone or beside a database', { timeout }, async (t) => {
  const { root, backup, database } = await scene(t)
  const top = join(root, 'mine')
  const commands: Array<[inside: string, words: string[]]> = [
    ['', ['restore', backup, top]],
    ['', ['restore', join(root, 'nope'), top]],
    ['', ['archive', backup, new URL(await listen(t, createServer())).host, '--data', top]],
    ['b', ['demo', '--data', top]]
  ]
  // Each run of `archive` listens for signals.
  const listeners = process.getMaxListeners()
  process.setMaxListeners(0)
  t.teardown(() => { process.setMaxListeners(listeners) })
  const foreign = ['20261224.log', '1.log', '7.sst', 'notes.txt', 'photos/a.jpg']
  for (const [inside, words] of commands) {
    for (const [name, isBeside] of [...[...foreign, 'LOG', 'LOG.old', 'CURRENT', '000005.ldb'].map(name => [name, false] as const), ...foreign.map(name => [name, true] as const)]) {
      const directory = join(top, inside)
      await mkdir(dirname(join(directory, name)), { recursive: true })
      if (isBeside) await cp(database, directory, { recursive: true })
      await writeFile(join(directory, name), 'written by a person\n')
      const before = await treeOf(root)
      const { code, stderr } = await runCommand(words)
      t.ok(code === 2 && stderr.includes('holds other files'), `${words[0]}, ${name}: ${stderr}`)
      t.deepEqual(await treeOf(root), before)
      await rm(top, { recursive: true })
    }
  }
})

test('the directory of a node with autopilot is refused as such, and kept', { timeout }, async (t) => {
  const { root, backup } = await scene(t)
  const directory = join(root, 'node')
  const db = new ClassicLevel(directory)
  Replicator(db, { name: 'db1', autopilot: { members: 3 } })
  await eventually(() => ['CURRENT', 'autopilot/lock'].every(name => existsSync(join(directory, name))))
  const whileRunning = await runCommand(['restore', backup, directory])
  await db.close()
  const before = await treeOf(root)
  for (const { code, stderr } of [whileRunning, await runCommand(['restore', backup, directory])]) {
    t.equal(code, 2)
    t.match(stderr, /belongs to a node with autopilot/)
  }
  t.deepEqual(await treeOf(root), before)
})

test('a database, a new volume, and a database whose creation crashed are accepted', { timeout }, async (t) => {
  const { root, backup, database } = await scene(t)
  await checkDatabaseDirectory(database)
  for (const names of [[], ['lost+found', '.DS_Store'], ['LOCK', 'LOG', 'MANIFEST-000001']]) {
    const directory = await mkdtemp(join(root, 'volume'))
    for (const name of names) await writeFile(join(directory, name), '')
    t.equal((await runCommand(['restore', backup, directory])).code, 0, names.join())
  }
})

test('a restore that is refused changes nothing', { timeout }, async (t) => {
  const { root, backup, database } = await scene(t)
  const damaged = join(root, 'damaged')
  for (const directory of [damaged, join(root, 'empty')]) await mkdir(directory)
  for (const name of await readdir(backup)) await writeFile(join(damaged, name), 'damaged')
  const before = await treeOf(root)
  const early = [[join(root, 'nope')], ['gs://backup'], [backup, '--to', '01/02/2026'], [backup, '--to', 'no-such-checkpoint'], [backup, '--branch', 'none'], [backup, '--to', '2001-01-01']]
  const fresh = [join(root, 'empty'), join(root, 'new', 'deep', 'db')]
  const lines = [
    ...[...fresh, database].flatMap(directory => early.map(words => [...words, directory])),
    ...fresh.map(directory => [damaged, directory]),
    ...['', 's3://backups/db', backup, join(database, 'CURRENT')].map(directory => [backup, directory])
  ]
  for (const words of lines) {
    const { code, stderr } = await runCommand(['restore', ...words])
    t.equal(code, 2, stderr)
    t.deepEqual(await treeOf(root), before, words.join(' '))
  }
})
