/** What an archive does when its folder, its key or its database is not as it should be. */
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'tape'
import { Archive } from '../../../../lib/add-ons/archive/archive.ts'
import { DirectoryFolder } from '../../../../lib/add-ons/folders/folder.ts'
import { archive } from '../../../../lib/add-ons/archive/index.ts'
import { nameFile } from '../../../../lib/add-ons/archive/names.ts'
import { FILE_BYTES, Spool } from '../../../../lib/add-ons/archive/spool.ts'
import { createMember, Switchboard, verdict } from '../../replicator/trio.ts'
import { Kernel } from '../../../../lib/replicator/kernel/kernel.ts'
import { fastClock, HandClock } from './clocks.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone, restored, round } from './one-node.ts'

const timeout = 30_000

const turn = async (): Promise<void> => { await new Promise<void>(resolve => { setImmediate(resolve) }) }

/** The first error that an archive tells. */
function trouble (): { readonly onError: (error: Error) => void, readonly first: Promise<Error> } {
  let onError: (error: Error) => void = () => {}
  const first = new Promise<Error>(resolve => { onError = resolve })
  return { onError: error => { onError(error) }, first }
}

test('an archive with another key waits, and says why', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  const [key, other] = ['1'.repeat(64), '2'.repeat(64)]
  await round(replicator, folder, () => db.put('a', '1'), { key })
  for (const wrong of [other, undefined]) {
    const { onError, first } = trouble()
    const kept = archive(replicator, folder, { ...wrong && { key: wrong }, onError })
    t.match((await first).message, /another key|no key/)
    t.equal(await verdict(kept.close()), 'LEVEL_ARCHIVE_BEHIND -')
  }
  await round(replicator, folder, () => db.put('b', '1'), { key })
  t.equal(await restored(folder, { key }), 'a=1 b=1')
})

test('an archive that cannot see its folder is behind, until it can', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await round(replicator, folder, () => db.put('a', '1'))
  const list = folder.list.bind(folder)
  folder.list = async () => { throw new Error('no right to list') }
  const clock = new HandClock()
  const { onError, first } = trouble()
  const kept = new Archive(replicator, folder, { onError }, clock)
  await first
  clock.move(900)
  t.deepEqual([kept.stats().behindMs, kept.stats().error], [900, 'no right to list'])
  folder.list = list
  while (kept.stats().error !== null) {
    clock.move(100)
    await turn()
  }
  t.equal(kept.stats().behindMs, 0)
  await kept.close()
})

test('an archive does not begin anew while its folder lists files and reads none', { timeout }, async (t) => {
  for (const writes of [0, 9]) {
    const { db, replicator } = alone(t)
    const folder = new MemoryFolder()
    for (let i = 0; i <= writes; i++) await round(replicator, folder, () => db.put('a', String(i)))
    const read = folder.read.bind(folder)
    let reads = 0
    folder.read = async () => {
      reads++
      throw Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' })
    }
    const { onError, first } = trouble()
    const kept = new Archive(replicator, folder, { onError }, fastClock())
    t.match((await first).message, /the disk cannot read it/)
    t.ok(reads <= 3, 'it does not try them all')
    folder.read = read
    await db.put('b', '1')
    await kept.flush()
    await kept.close()
    t.equal(folder.names('state').length, 1)
    t.equal(await restored(folder), `a=${writes} b=1`)
  }
})

test('close() does not wait for a folder that does not answer', { timeout }, async (t) => {
  for (const method of ['create', 'list', 'read'] as const) {
    const { db, replicator } = alone(t)
    const folder = new MemoryFolder()
    await round(replicator, folder, () => db.put('a', '1'))
    const called = new Promise<void>(resolve => {
      folder[method] = async () => {
        resolve()
        return await new Promise<never>(() => {})
      }
    })
    const clock = new HandClock()
    const kept = new Archive(replicator, folder, { delayMs: 1, onError: () => {} }, clock)
    await db.put('a', '2')
    const flushed = verdict(kept.flush())
    await called
    const closed = verdict(kept.close())
    while (!await Promise.race([closed, turn()])) clock.move(1000)
    t.deepEqual([await flushed, await closed], ['LEVEL_REPLICATOR_CLOSED -', 'LEVEL_ARCHIVE_BEHIND -'], method)
  }
})

test('a folder whose parent is missing is away, and not empty', { timeout }, async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  t.teardown(async () => { await rm(directory, { recursive: true }) })
  const folder = new DirectoryFolder(join(directory, 'disk', 'shop'))
  t.match(await verdict(folder.list()), /ENOENT/)
  await mkdir(join(directory, 'disk'))
  t.deepEqual(await folder.list(), [])
})

test('a copy of all data that fails is told, and made soon', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await round(replicator, folder, () => db.put('a', '1'))
  const { follow } = Kernel.prototype
  const calls: unknown[] = []
  t.teardown(() => { Kernel.prototype.follow = follow })
  Kernel.prototype.follow = function (...args) {
    if (calls.push(args) === 1) throw new Error('the disk cannot be read')
    return follow.apply(this, args)
  }
  const { onError, first } = trouble()
  const kept = new Archive(replicator, folder, { delayMs: 1, stateEveryMs: 1, onError }, fastClock())
  const write = async (): Promise<void> => { await db.put('a', '2'); await turn() }
  while (calls.length === 0) await write()
  t.equal((await first).message, 'the disk cannot be read')
  while (folder.names('state').length < 2) await write()
  await kept.close()
  t.equal(await restored(folder), 'a=2')
})

test('where old files cannot be deleted, new copies are made all the same', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  folder.read = async () => { throw new Error('no right to read') }
  const { onError, first } = trouble()
  const kept = new Archive(replicator, folder, { delayMs: 1, stateEveryMs: 1, keepMs: 1, onError }, fastClock())
  while (folder.names('state').length < 3) {
    await db.put('a', '1')
    await turn()
  }
  t.equal((await first).message, 'no right to read')
  await kept.close()
})

test('after a success, the pauses between tries begin anew', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  const pauses: number[] = []
  const { setTimer } = fastClock()
  const notePause = (fn: () => void, ms: number) => {
    if (ms > 1e6) return { cancel () {} }
    pauses.push(ms)
    return setTimer(fn, ms)
  }
  const clock = { ...fastClock(), setTimer: notePause }
  const kept = new Archive(replicator, folder, { delayMs: 1e9, onError: () => {} }, clock)
  await kept.flush()
  pauses.length = 0
  for (let failures of [4, 2]) {
    folder.trouble = () => failures-- > 0 ? 'fail' : 'none'
    await db.put('a', '1')
    await kept.flush()
  }
  t.deepEqual(pauses, [1000, 2000, 4000, 8000, 1000, 2000])
  await kept.close()
})

test('while a copy of all data is under way, no others are ordered', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await round(replicator, folder, () => db.put('a', '1'))
  const create = folder.create.bind(folder)
  let begun = 0
  let release = (): void => {}
  const released = new Promise<void>(resolve => { release = resolve })
  folder.create = async (name, bytes) => {
    if (name.includes('.state.') && ++begun > 0) await released
    await create(name, bytes)
  }
  const kept = new Archive(replicator, folder, { delayMs: 1, stateEveryMs: 1 }, fastClock())
  for (let i = 0; i < 8; i++) {
    await db.put('a', `${i}`)
    await kept.flush()
    for (const now = Date.now(); Date.now() < now + 3;) await turn()
  }
  t.equal(begun, 1)
  release()
  while (folder.names('state').length < 3) await turn()
  for (let i = 0; i < 300; i++) await turn()
  t.equal(begun, 2, 'one more, for the writes since')
  await kept.close()
})

test('an onError that throws does not end the archive', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  const thrown = new Promise<Error>(resolve => { process.once('uncaughtException', resolve) })
  let tries = 0
  folder.trouble = () => ++tries === 1 ? 'fail' : 'none'
  const kept = new Archive(replicator, folder, { onError: error => { throw error } }, fastClock())
  await db.put('a', '1')
  await kept.flush()
  await kept.close()
  t.equal((await thrown).message, 'the folder is away')
  t.equal(await restored(folder), 'a=1')
})

test('whoever waits for an archive hears that the database closes, and can go on when it is open again', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await round(replicator, folder, () => db.put('a', '1'))
  const list = folder.list.bind(folder)
  folder.list = async () => { throw new Error('no right to list') }
  const { onError, first } = trouble()
  const kept = new Archive(replicator, folder, { onError }, fastClock())
  await first
  const waiting = verdict(kept.flush())
  await db.close()
  t.equal(await verdict(kept.flush()), 'LEVEL_REPLICATOR_CLOSED -')
  t.equal(await waiting, 'LEVEL_REPLICATOR_CLOSED -')

  folder.list = list
  await db.open()
  await kept.checkpoint('again')
  await db.put('a', '2')
  await kept.flush()
  t.equal(await restored(folder, { to: 'again' }), 'a=1')
  t.equal(await restored(folder), 'a=2')
  await kept.close()
})

test('an archive that waits for its cluster outlives a database that closes and opens', { timeout }, async (t) => {
  const board = new Switchboard()
  const { db, replicator } = createMember(t, board, 1, [2])
  await db.open()
  const folder = new MemoryFolder()
  const kept = new Archive(replicator, folder, {}, fastClock())
  await db.close()
  await db.open()
  await Promise.all([createMember(t, board, 2, [1]).db.put('a', '1'), kept.flush()])
  await kept.flush()
  t.equal(await restored(folder), 'a=1')
  await kept.close()
})

test('a checkpoint whose mark could not be written is marked by the next archive', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await round(replicator, folder, () => db.put('a', '1'))
  const kept = archive(replicator, folder)
  await kept.flush()
  let hasFailed = false
  folder.trouble = name => {
    if (hasFailed || !name.includes('.mark.')) return 'none'
    hasFailed = true
    return 'fail'
  }
  await kept.checkpoint('deploy')
  await db.put('a', '2')
  await kept.close()
  await round(replicator, folder, () => db.put('a', '3'))
  t.ok(hasFailed)
  t.equal((await restored(folder, { to: 'deploy' })).split(' ').at(-1), 'a=1')
})

test('a folder that is away costs no memory, also if somebody waits for it', { timeout }, async (t) => {
  const end = { line: 'a'.repeat(16), number: 1 }
  const last = nameFile({ kind: 'log', time: 1, end, id: end.line })
  const host = { store: () => new Promise<void>(() => {}), lineEnd: () => 0, isShared: () => false }
  const spool = new Spool(host, { since: '', last })
  let taken = 0
  for (let number = 2; number < 20; number++) {
    const writes = [{ number, key: '', body: Buffer.alloc(2 ** 20, number) }]
    if (spool.add({ line: end.line, number, time: 1, writes, position: () => '' }) !== null) break
    taken++
    void spool.flush()
  }
  t.ok(taken <= FILE_BYTES / 2 ** 20, `${taken} MiB`)
})
