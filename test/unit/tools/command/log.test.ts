import { mkdir, mkdtemp, open, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import type { LogEntry } from '../../../../lib/tools/log.ts'
import { readLog } from '../../../../lib/tools/log.ts'
import { runCommand } from '../../../support/run-command.ts'

const timeout = 90_000

async function temporary (t: Test): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorum-level-log-'))
  t.teardown(async () => { await rm(folder, { recursive: true, force: true }) })
  return folder
}

async function all (directory: string): Promise<LogEntry[]> {
  const entries: LogEntry[] = []
  for await (const entry of readLog(directory)) entries.push(entry)
  return entries
}

test('the log of a node, while it runs and afterwards', { timeout }, async (t) => {
  const directory = join(await temporary(t), 'db')
  const db = new ClassicLevel(directory)
  const replicator = Replicator(db, { name: 'berlin' })
  t.teardown(async () => { await db.close() })
  await db.put('ann', 'value')
  await db.batch([{ type: 'del', key: 'ann' }, { type: 'put', key: 'bob', value: '' }])
  const { id, committed, epoch } = replicator.stats()

  const entries = await all(directory)
  t.deepEqual(entries.map(({ position }) => position), Array.from({ length: committed }, (_, i) => i + 1), 'all positions')
  const [put, batch] = entries.filter(({ kind }) => kind === 'write')
  t.deepEqual([put?.node, put?.epoch], [id, epoch])
  t.ok(Math.abs(Date.now() - (put?.time ?? 0)) < timeout, 'when')
  t.deepEqual(batch?.operations, [{ type: 'del', key: Buffer.from('ann'), bytes: 0 }, { type: 'put', key: Buffer.from('bob'), bytes: 0 }].map(op => ({ ...op, key: new Uint8Array(op.key) })))

  const { stdout, code } = await runCommand(['log', directory, '--last', '2'])
  t.equal(code, 0)
  const [first, second] = stdout.trimEnd().split('\n') as [string, string]
  t.ok(first.includes(id.slice(0, 8)) && first.endsWith('  put ann (5 B)'), first)
  t.ok(second.endsWith('  del ann, put bob (0 B)'), second)
  await db.put('x\n       9  epoch 1', '')
  const forged = await runCommand(['log', directory, '--last', '1'])
  t.ok(forged.stdout.endsWith('  put x\\x0a       9  epoch 1 (0 B)\n'), 'a key begins no line')
  await db.del('x\n       9  epoch 1')
  const json = await runCommand(['log', directory, '--json', '--from', String(batch?.position), '--first', '1'])
  t.deepEqual(JSON.parse(json.stdout).operations, [{ type: 'del', bytes: 0, key: 'ann' }, { type: 'put', bytes: 0, key: 'bob' }])
  await db.close()
  t.equal((await all(directory)).length, entries.length + 2, 'closed, it is the same')
  t.deepEqual(await db.open().then(async () => await db.keys().all()), ['bob'], 'and nothing was changed')
  await db.close()
})

test('it can be read while much is written, and truncated', { timeout }, async (t) => {
  const directory = join(await temporary(t), 'db')
  const db = new ClassicLevel<string, string>(directory)
  const replicator = Replicator(db, { logBytesMax: 2 ** 20 })
  t.teardown(async () => { await db.close() })
  await replicator.ready()
  // So many at a time that what is read goes meanwhile, and not without end: there has to be a moment for reading.
  const write = async (): Promise<void> => {
    for (let i = 0; i < 20; i++) await Promise.all(Array.from({ length: 10 }, (_, j) => db.put(`${i % 7} ${j}`, 'x'.repeat(3000))))
  }
  // The log is truncated when the store has what is in it, which may take a while.
  for (let i = 0; i < 10 || replicator.stats().logStart === 1; i++) {
    const before = replicator.stats().durable
    const [entries] = await Promise.all([all(directory), write()])
    const positions = entries.map(({ position }) => position)
    // What is truncated in the middle of the reading may be left out.
    const { logStart } = replicator.stats()
    if (positions.some((position, i) => i > 0 && position !== positions[i - 1]! + 1 && position > logStart)) t.fail('a gap')
    if ((positions.at(-1) ?? 0) < before) t.fail('something is missing that was there')
  }
  t.pass('it was truncated meanwhile')
  await db.close()
})

test('no log, and a damaged one', { timeout }, async (t) => {
  const folder = await temporary(t)
  t.match((await runCommand(['log', join(folder, 'nothing')])).stderr, /There is no log in .*nothing.*LEVEL_NOT_SUPPORTED/)
  t.match((await runCommand(['log', folder, '--last', '0'])).stderr, /--last takes a whole number from 1, not '0'/)

  const directory = join(folder, 'db')
  await mkdir(directory)
  const db = new ClassicLevel(directory)
  const replicator = Replicator(db)
  for (const key of ['a', 'b', 'c']) await db.put(key, 'x'.repeat(100))
  const { end } = replicator.stats()
  await db.close()
  const files = join(directory, 'quorum-level')
  const [name = ''] = (await readdir(files)).filter(name => name.endsWith('.log')).sort()
  const file = await open(join(files, name), 'r+')
  const { buffer } = await file.read(Buffer.alloc(65_536), 0, 65_536, 0)
  await file.write('y', buffer.indexOf('xxxx', buffer.indexOf('xxxx') + 200))
  await file.close()
  const { code, stdout, stderr } = await runCommand(['log', directory])
  t.equal(code, 2)
  t.match(stderr, /is damaged.*LEVEL_LOG_CORRUPT/)
  t.ok(stdout.includes('put a') && stdout.trimEnd().split('\n').length < end, 'what comes before is told')
  t.equal(stdout.match(/put a/g)?.length, 1, 'and only once, although the log is read again')
})

test('a log of a newer version is not called damaged', { timeout }, async (t) => {
  const directory = join(await temporary(t), 'db')
  const db = new ClassicLevel(directory)
  const replicator = Replicator(db)
  await replicator.ready()
  await db.close()
  const files = join(directory, 'quorum-level')
  const [name = ''] = (await readdir(files)).filter(name => name.endsWith('.log')).sort()
  const file = await open(join(files, name), 'r+')
  // The format follows the first eight bytes, and there are two copies of them.
  for (const at of [8, 4096 + 8]) await file.write(Buffer.from([99]), 0, 1, at)
  await file.close()
  const { code, stderr } = await runCommand(['log', directory])
  t.equal(code, 2)
  t.match(stderr, /written by a newer version of quorum-level.*LEVEL_LOG_FORMAT/)
})
