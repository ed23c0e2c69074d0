/** What an archive reports although it goes on, and the bounds of its hold of the log on a real disk. */
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { Archive } from '../../../../lib/add-ons/archive/archive.ts'
import { archive, restore, verify } from '../../../../lib/add-ons/archive/index.ts'
import { FILE_BYTES } from '../../../../lib/add-ons/archive/spool.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { LogHold } from '../../../../lib/replicator/kernel/log-hold.ts'
import type { DiskRoom } from '../../../../lib/store/files.ts'
import { serve } from '../../../support/admin.ts'
import { nodeOf } from '../../../support/hidden.ts'
import { cluster, defer, eventually, tempDirectory } from '../../../support/toolkit.ts'
import { HandClock } from './clocks.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone, round } from './one-node.ts'

const timeout = 120_000
const logBytesMax = 65_536
const ignore = (): void => {}

function listener (): { codes: unknown[], onError: (error: Error & { code?: unknown }) => void } {
  const codes: unknown[] = []
  return { codes, onError: error => codes.push(error.code ?? error.message) }
}

/** Writes half of `logBytesMax`, and has the node truncate what it can. */
async function overtake (replicator: Replicator<any>): Promise<void> {
  for (let i = 0; i < 8; i++) await replicator.db.put('hot', '.'.repeat(logBytesMax / 16))
  await replicator.db.get('hot')
  nodeOf(replicator).input({ type: 'truncate', position: 0 })
}

async function dropUpTo (replicator: Replicator<any>, position: number): Promise<void> {
  await eventually(() => overtake(replicator).then(() => replicator.stats().logStart > position + 1))
}

test('a gap is reported once, with its positions, also if its snapshot fails at first', { timeout }, async (t) => {
  const logged: string[] = []
  const { db, replicator } = alone(t, { logBytesMax, logger: { debug: ignore, info: ignore, warn: (line: string) => logged.push(line), error: ignore } })
  const folder = new MemoryFolder()
  await round(replicator, folder, () => db.put('a', '1'))
  await dropUpTo(replicator, replicator.stats().applied)
  let failures = 3
  folder.trouble = () => failures-- > 0 ? 'fail' : 'none'
  const gaps: string[] = []
  const clock = new HandClock()
  const kept = new Archive(replicator, folder, { onError: ({ message }) => { if (message.includes('gap')) gaps.push(message) } }, clock)
  await eventually(() => { clock.move(1000); return kept.stats().behindEntries === 0 })
  await kept.close()
  const [positions = 'none'] = /between positions \d+ and \d+/.exec((await verify(folder)).problems.join()) ?? []
  t.deepEqual([gaps, logged].map(lines => lines.map(line => line.includes(positions))), [[true], [true]])
})

test('no restart, erasure or restore is reported as a gap', { timeout }, async (t) => {
  const { a, nodes } = await cluster(t, { minConsensus: 1 })
  const folder = new MemoryFolder()
  const { codes, onError } = listener()
  for (let i = 0; i < 3; i++) {
    const archives = nodes.map(({ replicator }) => archive(replicator, folder, { onError }))
    await Promise.all(archives.map(each => each.flush()))
    await a.db.put('secret', 'value')
    await a.db.del('secret')
    t.ok((await a.replicator.erase({ gte: 'secret', lte: 'secret' })).complete)
    await a.db.put(`key ${i}`, 'value')
    await Promise.all(archives.map(each => each.close()))
  }
  const { db, replicator } = alone(t)
  await restore({ folder, into: replicator })
  await round(replicator, folder, () => db.put('later', '1'), { onError })
  t.deepEqual([codes, (await verify(folder)).problems], [[], []])
})

test('an erasure leaves no gap if entries without writes follow the last write', { timeout }, async (t) => {
  const [directory, folder] = [await tempDirectory(t), new MemoryFolder()]
  const { codes, onError } = listener()
  for (let i = 0; i < 3; i++) {
    // Each start adds such entries.
    const replicator = Replicator(new ClassicLevel(directory))
    const kept = archive(replicator, folder, { onError })
    await kept.flush()
    if (i === 1) t.ok((await replicator.erase({ gte: 'secret', lte: 'secret' })).complete)
    else await replicator.db.del('secret')
    await kept.close()
    await replicator.db.close()
  }
  t.deepEqual([codes, (await verify(folder)).problems, folder.names('state').length], [[], [], 1])
})

test('a snapshot that starts again is reported, on a store that keeps no log for it', { timeout }, async (t) => {
  const { db, replicator } = alone(t, { logBytesMax, logger: { debug: ignore, info: ignore, warn: ignore, error: ignore } })
  for (let i = 0; i < 10; i++) await db.put(`row ${i}`, '.'.repeat(FILE_BYTES / 8))
  const folder = new MemoryFolder()
  const create = folder.create.bind(folder)
  folder.create = async (name, bytes) => {
    if (folder.files.size === 0) await dropUpTo(replicator, replicator.stats().applied)
    await create(name, bytes)
  }
  const { codes, onError } = listener()
  const kept = archive(replicator, folder, { onError })
  await kept.flush()
  t.deepEqual([codes, kept.stats().error, (await verify(folder)).problems], [['LEVEL_TIMEOUT'], null, []])
  await kept.close()
})

test('a hold of the log outlasts another, and ends when the disk fills up', { timeout }, async (t) => {
  const db = new ClassicLevel(await tempDirectory(t))
  const replicator = Replicator(db, { logBytesMax })
  defer(t, () => db.close())
  await overtake(replicator)
  const [{ applied }, hold, other] = [replicator.stats(), new LogHold(db), new LogHold(db)]
  for (const each of [hold, other]) each.keep(applied, 2 ** 40)
  other.release()
  // A log is truncated only as far as it is applied durably.
  await eventually(() => overtake(replicator).then(() => replicator.stats().logStart > applied))
  await overtake(replicator)
  t.equal(replicator.stats().logStart, applied + 1, 'the log is kept')
  ;(nodeOf(replicator).directory?.room as DiskRoom).free = async () => 2 ** 26
  await dropUpTo(replicator, applied)
  t.notOk(hold.isHeld)
})

test('a pruning that fails stays an error until one succeeds, and fails no call or probe', { timeout }, async (t) => {
  const replicator = Replicator(new MemoryLevel())
  defer(t, () => replicator.close())
  const folder = new MemoryFolder()
  const read = folder.read.bind(folder)
  let prunings = 0
  folder.read = async () => {
    prunings++
    throw new Error('AccessDenied')
  }
  const clock = new HandClock()
  const { codes, onError } = listener()
  const kept = new Archive(replicator, folder, { keepMs: 1, onError }, clock)
  const address = await serve(t, monitor(replicator, { archive: kept }))
  const get = (path: string): Promise<Response> => fetch(`http://${address}/${path}`)
  await eventually(() => codes.length > 0)
  const before = prunings
  for (let i = 0; i < 5; i++) {
    clock.move(5000)
    await replicator.db.put('a', String(i))
    await kept.flush()
  }
  t.deepEqual([kept.stats().error, codes, prunings], ['Old files are not pruned: AccessDenied', ['AccessDenied'], before])
  t.match(await (await get('metrics')).text(), /^quorum_level_archive_failing 1$/m)
  const { health, remarks } = await (await get('status.json')).json() as any
  t.equal(remarks.find(({ text }: any) => /has an error: Old files are not pruned/.test(text)).health, 'fair')
  t.equal(health, 'good', 'so the command `status` exits with 0')
  t.deepEqual([(await get('readyz')).status, (await get('livez')).status], [200, 200])

  folder.read = read
  await eventually(() => { clock.move(10_000); return kept.stats().error === null })
  t.equal(folder.names('state').length, 1, 'it is repeated without another snapshot')
  await kept.close()

  const failing = new MemoryFolder()
  failing.read = async () => { throw new Error('AccessDenied') }
  const second = archive(replicator, failing, { keepMs: 1, onError: ignore })
  await eventually(() => second.stats().error !== null)
  await second.close()
})
