import test from 'tape'
import { archive, branches, dump, restore, restoreRange, verify } from '../../../../lib/add-ons/archive/index.ts'
import { hiddenKey, HiddenSpace } from '../../../../lib/replicator/kernel/hidden.ts'
import { requireKernel } from '../../../../lib/replicator/kernel/kernel.ts'
import { asRestore } from '../../../../lib/add-ons/archive/restore-turn.ts'
import { acquire } from '../../../../lib/add-ons/lock/index.ts'
import { isOwnedBy } from '../../../../lib/store/keys.ts'
import type { Operation } from '../../../../lib/wire/operations.ts'
import { hiddenKeys } from '../../../support/hidden.ts'
import { eventually } from '../../../support/toolkit.ts'
import { allReady, createMember, createTrio, next, Switchboard, verdict } from '../../replicator/trio.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone, contents, restored, round } from './one-node.ts'

// Archives and the hidden key space.

const timeout = 60_000

function record (name: string, size = 1): Operation & { type: 'put' } {
  return { type: 'put', key: hiddenKey('exchange', name), value: new Uint8Array(size) }
}

function write (replicator: object, ...operations: Operation[]): Promise<void> {
  return requireKernel(replicator).hidden.write(operations)
}

async function formatsIn (folder: MemoryFolder): Promise<string[]> {
  const formats = (await folder.list()).map(async name => `${name.split('.')[1]} ${(await folder.read(name))[3]}`)
  return [...new Set(await Promise.all(formats))].sort()
}

/** Records of an exchange and a lock, in the snapshot and in the log. */
async function archived (t: test.Test): Promise<MemoryFolder> {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await db.put('a', '1')
  await acquire(replicator, 'held')
  await write(replicator, record('gone'), record('large', 2 ** 20), { ...record('lasting'), lasts: 3_600_000 })
  await round(replicator, folder, async () => {})
  await round(replicator, folder, async () => {
    await acquire(replicator, 'later')
    await write(replicator, record('head'), { type: 'del', key: hiddenKey('exchange', 'gone') }, { type: 'put', key: Buffer.from('b'), value: Buffer.from('2') })
  })
  return folder
}

test("at level 3, an archive leaves nothing among the user's keys", { timeout }, async (t) => {
  const trio = createTrio(t, { minConsensus: 1 })
  await allReady(trio)
  const [{ db, replicator }] = trio
  const folder = new MemoryFolder()
  const backup = archive(replicator, folder, { delayMs: 10 })
  await db.put('a', '1')
  await backup.flush()
  while ((await hiddenKeys(replicator, 'locks')).length === 0) await next(replicator, 'change')
  await db.put('a', '2')
  await backup.flush()
  t.deepEqual((await formatsIn(folder)).filter(text => !text.endsWith(' 1')), [], 'a lock does not change the format')
  await backup.checkpoint('two')
  await db.put('a', '3')
  t.deepEqual(await db.keys().all(), ['a'])
  await backup.close()
  t.ok((await formatsIn(folder)).includes('log 2'))
  t.deepEqual([await restored(folder, { to: 'two' }), await restored(folder), (await verify(folder)).problems], ['a=2', 'a=3', []])
})

test('after the rise, the archive moves its lock and deletes its old checkpoints, which keep their moments', { timeout }, async (t) => {
  const board = new Switchboard()
  const start = (port: number, options: object = {}) =>
    createMember(t, board, port, [1, 2, 3].filter(other => other !== port), { minConsensus: 1, ...options })
  const [{ db, replicator }, , pinned] = [start(1), start(2), start(3, { level: 2 })]
  await replicator.ready()
  const folder = new MemoryFolder()
  const backup = archive(replicator, folder, { delayMs: 10 })
  await db.put('a', '1')
  await backup.flush()
  await backup.checkpoint('old')
  await db.put('a', '2')
  const until = (count: number) => eventually(async () => (await db.keys().all()).length === count)
  await until(3)
  t.equal(replicator.stats().level, 2)
  await pinned.replicator.release()
  start(3, { db: pinned.db })
  await until(1)
  await backup.checkpoint('new')
  await db.put('a', '3')
  await backup.flush()
  // A flush does not wait for the election.
  t.equal(await eventually(async () => (await hiddenKeys(replicator, 'locks')).length), 1)
  await backup.close()
  t.deepEqual((await branches(folder))[0]?.checkpoints.map(({ name }) => name), ['old', 'new'])
  t.deepEqual([await restored(folder, { to: 'old' }), await restored(folder, { to: 'new' })], ['a=1', 'a=2'])
})

test('the records of an exchange are restored into a replicator, and nowhere else', { timeout }, async (t) => {
  const folder = await archived(t)
  t.deepEqual(await formatsIn(folder), ['log 2', 'state 2'])
  const { db, replicator } = alone(t, { writeBytesMax: 4096 })
  const notes: boolean[] = []
  const { write: original } = HiddenSpace.prototype
  HiddenSpace.prototype.write = async function (operations) {
    if (operations.some(({ key }) => isOwnedBy('exchange', key))) notes.push(await db.has('!quorum-level-archive!restoring'))
    await original.call(this, operations)
  }
  await restore({ folder, into: replicator }).finally(() => { HiddenSpace.prototype.write = original })
  t.deepEqual([...new Set(notes)], [true], 'while the note of the restore is there')
  t.deepEqual([await contents(db), await hiddenKeys(replicator, 'exchange'), await hiddenKeys(replicator, 'locks')], ['a=1 b=2', ['head', 'large', 'lasting'], []])
  const lines: string[] = []
  for await (const line of dump(replicator)) lines.push(line)
  t.equal(lines.length, 2)

  t.equal(await restored(folder), 'a=1 b=2', 'a plain database')
  const ranged = alone(t)
  t.equal((await restoreRange({ folder, into: ranged.replicator })).written, 2)
  t.deepEqual(await hiddenKeys(ranged.replicator, 'exchange'), [])

  const capped = alone(t, { level: 2 })
  t.match(await verdict(restore({ folder, into: capped.replicator })), /^LEVEL_UPGRADE_NEEDED/)
  t.equal(await contents(capped.db), '', 'before anything is written')
})

test('a database with the records of an exchange is not restored into', { timeout }, async (t) => {
  const folder = await archived(t)
  const { db, replicator } = alone(t)
  await replicator.ready()
  let begun: Promise<void> | undefined
  // The exchange begins while the files are checked.
  const onProgress = (): void => { begun ??= write(replicator, record('own')) }
  t.match(await verdict(restore({ folder, into: replicator, onProgress })), /^LEVEL_HAS_DATA/)
  await begun
  t.match(await verdict(restore({ folder, into: db })), /^LEVEL_HAS_DATA/)
  t.deepEqual([await contents(db), await hiddenKeys(replicator, 'exchange')], ['', ['own']])
})

test('an interrupted restore goes on with its records, or drops them if it begins again', { timeout }, async (t) => {
  const folder = await archived(t)
  const { db, replicator } = alone(t)
  const onProgress = ({ files, of }: { files: number, of: number }): void => { if (files > of / 2) throw new Error('interrupted') }
  await restore({ folder, into: replicator, onProgress }).then(() => { t.fail() }, ({ message }) => { t.equal(message, 'interrupted') })
  t.deepEqual(await hiddenKeys(replicator, 'exchange'), ['large', 'lasting'])
  const own = db.sublevel<string, object>('quorum-level-archive', { valueEncoding: 'json' })
  await own.open()
  await asRestore(db, async () => {
    await own.put('restoring', { ...await own.get('restoring'), file: 'pruned' })
    await write(replicator, record('of the pruned file'))
  })
  await restore({ folder, into: replicator })
  t.deepEqual([await contents(db), await hiddenKeys(replicator, 'exchange')], ['a=1 b=2', ['head', 'large', 'lasting']])
})
