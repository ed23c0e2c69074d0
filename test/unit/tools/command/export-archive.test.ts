/** `export` turns the archive of a program under `run` into plain LevelDB directories. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import fs from 'node:fs'
import { createServer } from 'node:http'
import { join, relative } from 'node:path'
import { text } from 'node:stream/consumers'
import { isDeepStrictEqual } from 'node:util'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive } from '../../../../lib/add-ons/archive/index.ts'
import { exportInto } from '../../../../lib/tools/command/program/export-folder.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { compileCommand } from '../../../support/cluster/compile.ts'
import { runCommand } from '../../../support/run-command.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { defer, eventually, manual, tempDirectory } from '../../../support/toolkit.ts'
import { listen } from '../../add-ons/archive/s3-server.ts'

const timeout = 120_000
const BYTES = { keyEncoding: 'buffer', valueEncoding: 'buffer' }
const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1')

/** By path, the entries of a directory, or the contents of a file. */
type Tree = Record<string, Record<string, string> | string>

/** A node with the records of `spec/run.md`, and what its program would see. */
async function programOf (t: Test, options: { key?: string } = {}) {
  const root = await tempDirectory(t)
  const folder = join(root, 'backup')
  const replicator = Replicator(new MemoryLevel<Buffer, Buffer>(BYTES))
  const tree: Tree = {}
  const put = (key: string, value: string): Promise<void> => replicator.db.put(bytesOf(key), bytesOf(value))
  const record = (key: string, value: string): Promise<void> => put(`!quorum-level.run!${key}`, value)
  await record('id', '0123456789abcdef')
  for (const [name, kind] of [['dbs', 'folder'], ['config.json', 'file'], ['absent', 'file']]) await record(`declared/${name}`, kind!)
  let backup: ReturnType<typeof archive> | undefined
  defer(t, async () => {
    await backup?.close()
    await replicator.db.close()
  })

  async function create (path: string): Promise<Record<string, string>> {
    const name = encodeURI(path)
    if (tree[path] === undefined) {
      await replicator.db.clear({ gte: bytesOf(`!${name}!`), lt: bytesOf(`!${name}"`) })
      await record(`directory/${name}`, 'present')
    }
    return (tree[path] ??= {}) as Record<string, string>
  }

  return {
    root,
    folder,
    tree,
    record,
    create,
    async write (path: string, key: string, value: string | null) {
      const entries = await create(path)
      const stored = `!${encodeURI(path)}!${key}`
      await (value === null ? replicator.db.del(bytesOf(stored)) : put(stored, value))
      if (value === null) delete entries[key]
      else entries[key] = value
    },
    /** The entries stay, as after a crash in `destroy()`. */
    async destroy (path: string) {
      await record(`directory/${encodeURI(path)}`, 'destroyed')
      delete tree[path]
    },
    async save (contents: string) {
      await record('file/config.json', tree['config.json'] = contents)
    },
    /** The first call takes the snapshot. */
    async flush () {
      backup ??= archive(replicator, folder, options)
      await backup.flush()
      return backup
    }
  }
}

async function treeOf (folder: string): Promise<Tree> {
  const tree: Tree = {}
  const files = fs.readdirSync(folder, { recursive: true, withFileTypes: true }).filter(entry => entry.isFile())
  for (const { name, parentPath } of files) {
    if (parentPath === folder) tree[name] = fs.readFileSync(join(folder, name), 'latin1')
    if (name !== 'CURRENT') continue
    const db = new ClassicLevel<Buffer, Buffer>(parentPath, { ...BYTES, createIfMissing: false })
    const entries = await db.iterator().all().finally(() => db.close())
    tree[relative(folder, parentPath)] = Object.fromEntries(entries.map(entry => entry.map(bytes => bytes.toString('latin1'))))
  }
  return tree
}

const fingerprintOf = (folder: string): unknown[] =>
  ['.', ...fs.readdirSync(folder)].map(name => [name, fs.statSync(join(folder, name)).ctimeMs])

test('each moment of an archive becomes the directories and files that the program had', { timeout }, async (t) => {
  for (const seed of seedsOr(1, 3)) {
    const random = new Random(seed)
    const program = await programOf(t)
    const moments: Array<[flags: string[], expected: Tree]> = []
    for (let round = 0; round < 4; round++) {
      for (let i = 0; i < 60; i++) {
        const path = random.pick(['dbs/a', 'dbs/a/views', 'dbs/ab', 'dbs/größe 1'])
        const key = random.pick(['', 'a', '!', '!users!1', '\0', '\xff\xff'])
        if (random.chance(0.04)) await program.destroy(path)
        else if (random.chance(0.05)) await program.save(random.pick(['', `\xff${round} ${i}`]))
        else await program.write(path, key, random.pick([null, '', `\0\xfe${round} ${i}`]))
      }
      await program.create(`dbs/empty${round}`)
      const backup = await program.flush()
      await backup.checkpoint(`round ${round}`)
      await backup.flush()
      moments.push([round === 3 ? [] : ['--to', `round ${round}`], structuredClone(program.tree)])
    }
    await (await program.flush()).close()
    const before = fingerprintOf(program.folder)
    for (const [i, [flags, expected]] of moments.entries()) {
      const target = join(program.root, `plain${i}`)
      const { code, stdout, stderr } = await runCommand(['export', program.folder, target, '--json', ...flags])
      t.equal(code, 0, stderr)
      t.deepEqual(await treeOf(target), expected, `seed ${seed}, round ${i}`)
      const counts = JSON.parse(stdout).directories.map(({ path, entries }: any) => [relative(target, path), entries])
      const sizes = Object.entries(expected).flatMap(([path, content]) => typeof content === 'string' ? [] : [[path, Object.keys(content).length]])
      t.deepEqual(Object.fromEntries(counts), Object.fromEntries(sizes))
    }
    t.deepEqual(fingerprintOf(program.folder), before, 'the archive is unchanged')
  }
})

test("the manual's recipe shows its progress, names a pin, and writes no overwritten value", { timeout }, async (t) => {
  const program = await programOf(t)
  const erased = randomBytes(20).toString('hex')
  await program.write('dbs/a', 'name', erased)
  await program.save('{}')
  await program.flush()
  await program.write('dbs/a', 'name', 'nobody')
  await program.record('pin', JSON.stringify({ id: 'a'.repeat(32), name: 'db2', paths: ['/srv/upload'] }))
  await program.flush()
  const [line = ''] = manual('docs/recovery.md').block('export a backup').split('\n')
  const target = join(program.root, 'drill')
  const words = line.replace('/mnt/disk/backup/shop', program.folder).replace('../drill', target).split(' ').slice(1)
  const { code, stdout, stderr } = await runCommand(words, true)
  t.equal(code, 0, stderr)
  t.match(stderr, /checking \[.*writing \[.*only db2 has: \/srv\/upload/s)
  t.match(stdout, /Files: \S+config.json\n\n\S+drill has everything up to position \d+, written at /)
  const directory = join(target, 'dbs/a')
  t.notOk(fs.readdirSync(directory).some(name => fs.readFileSync(join(directory, name)).includes(erased)))
  t.deepEqual(fs.readdirSync(target).sort(), ['config.json', 'dbs'])
  t.deepEqual([target, join(target, 'config.json')].map(path => fs.statSync(path).mode & 0o777), [0o700, 0o600])
})

test('a refused or failed export leaves nothing behind, and overwrites nothing', { timeout }, async (t) => {
  const program = await programOf(t)
  const { root, folder } = program
  await program.write('dbs/a', 'a', '1')
  await (await program.flush()).close()
  const other = Replicator(new MemoryLevel())
  await archive(other, join(root, 'other')).close()
  await other.close()
  fs.cpSync(folder, join(root, 'damaged'), { recursive: true })
  for (const name of fs.readdirSync(folder)) fs.truncateSync(join(root, 'damaged', name), 20)
  await runCommand(['export', folder, join(root, 'taken')])
  const before = fs.readdirSync(root, { recursive: true })
  for (const [line, message] of [
    ['@backup @taken', /exists. Choose a new folder/],
    ['@backup @backup/plain', /must not be inside the archive/],
    ['@backup @plain --to 2001-01-01', /does not have that moment/],
    ['@backup @plain --branch other', /It has: .* branch [\da-f]+/],
    ['@backup @plain --live', /need the address of a running node/],
    ['@backup --in-place --level @data', /need the address of a running node/],
    ['@backup', /Give either a new folder/],
    ['127.0.0.1:1 @plain --to 5', /need an archive's folder/],
    ['@missing @plain', /does not exist/],
    ['@taken @plain', /There is no archive/],
    ['@taken/dbs/a @plain', /a stopped one may lack writes/],
    ['@other @plain', /use 'restore'/],
    ['@damaged @plain', /LEVEL_ARCHIVE_DAMAGED/]
  ] as const) {
    const { code, stderr } = await runCommand(['export', ...line.split(' ').map(word => word.replace('@', `${root}/`))])
    t.ok(code === 2 && message.test(stderr), `${line}: ${stderr}`)
  }
  t.deepEqual(fs.readdirSync(root, { recursive: true }), before)
})

test('of two exports into one folder, the earlier fails, and leaves no part of its draft', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const target = join(root, 'plain')
  const reading = { counts: new Map(), catalog: { files: new Map() }, pin: null } as never
  const outcome = await exportInto(target, async draft => {
    fs.mkdirSync(join(draft, 'first'))
    await exportInto(target, () => Promise.reject(new Error('It fails'))).catch(() => {})
    fs.mkdirSync(join(draft, 'second'), { recursive: true })
    return reading
  }).then(String, String)
  t.match(outcome, /Another export into \S+plain has begun/)
  t.deepEqual(fs.readdirSync(root), [])
})

test('an export of an encrypted bucket is repeated after a kill', { timeout }, async (t) => {
  const key = randomBytes(32).toString('hex')
  const program = await programOf(t, { key })
  await program.flush()
  // More than is gathered in memory, so that each directory is reopened.
  for (let i = 0; i < 45; i++) await program.write(`dbs/${i % 3}`, String(i), String(i).padEnd(900_000, '.'))
  await (await program.flush()).close()
  const names = fs.readdirSync(program.folder).sort()
  const methods = new Set<string | undefined>()
  let lastFileReadsLeft = Infinity
  const endpoint = await listen(t, createServer(({ method, url = '' }, response) => {
    methods.add(method)
    if (url.includes('?')) response.end(`<ListBucketResult>${names.map(name => `<Key>${name}</Key>`).join('')}</ListBucketResult>`)
    else if (!url.endsWith(names.at(-1)!) || lastFileReadsLeft-- > 0) response.setHeader('content-type', 'binary/octet-stream').end(fs.readFileSync(join(program.folder, url.split('/').at(-1)!)))
  }))
  const target = join(program.root, 'plain')
  const start = (env: object) => {
    const child = spawn(process.execPath, [compileCommand(), 'export', 's3://backups/', target], {
      env: { AWS_ENDPOINT_URL: endpoint, AWS_ACCESS_KEY_ID: 'made-up', AWS_SECRET_ACCESS_KEY: 'made-up', AWS_EC2_METADATA_DISABLED: 'true', ...env },
      stdio: ['ignore', 'ignore', 'pipe']
    })
    t.teardown(() => child.kill('SIGKILL'))
    return { child, ended: Promise.all([once(child, 'exit'), text(child.stderr)]).then(([[code], said]) => `${code} ${said}`) }
  }
  t.match(await start({}).ended, /^2 .*encrypted/)

  // The service falls silent at the last file of the second pass. Its request need not be the last to arrive.
  lastFileReadsLeft = 1
  const killed = start({ QUORUM_LEVEL_KEY: key })
  await eventually(() => fs.globSync(`${target}.incomplete-export-*/dbs/2/CURRENT`).length > 0)
  killed.child.kill('SIGKILL')
  await killed.ended
  t.notOk(fs.existsSync(target))

  lastFileReadsLeft = Infinity
  t.equal(await start({ QUORUM_LEVEL_KEY: key }).ended, '0 ')
  t.ok(isDeepStrictEqual(await treeOf(target), program.tree))
  t.deepEqual([fs.readdirSync(program.root).sort(), [...methods]], [['backup', 'plain'], ['GET']])
})
