import { createHash } from 'node:crypto'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { DatabaseReplicator } from '../../../../index.ts'
import { archive, branches, restore, verify } from '../../../../lib/add-ons/archive/index.ts'
import { Archive } from '../../../../lib/add-ons/archive/archive.ts'
import type { ArchiveOptions } from '../../../../lib/add-ons/archive/index.ts'
import { rejection, verdict } from '../../replicator/trio.ts'
import { fastClock } from './clocks.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone, contents, restored, round } from './one-node.ts'
import type { Texts } from './one-node.ts'

const timeout = 60_000

test('each position and each moment can be restored', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await db.batch([{ type: 'put', key: 'a', value: '0' }, { type: 'put', key: 'b', value: '0' }])
  const states: Array<{ position: number, text: string }> = []
  for (let i = 1; i <= 4; i++) {
    await round(replicator, folder, async () => {
      for (let j = 0; j < 5; j++) {
        await db.batch([{ type: 'put', key: `k${(i * 5 + j) % 7}`, value: `${i}.${j}` }, { type: 'del', key: `k${(i + j) % 3}` }])
        states.push({ position: replicator.stats().applied, text: await contents(db) })
      }
    })
  }
  t.equal(await restored(folder), states[states.length - 1]?.text)
  const [branch] = await branches(folder)
  const first = branch?.moments[0]?.fromPosition ?? Infinity
  const within = states.filter(({ position }) => position >= first)
  t.ok(within.length >= 15, `${within.length} states`)
  for (const { position, text } of within) t.equal(await restored(folder, { to: position }), text, `position ${position}`)
  const { whole, writes, damaged } = await verify(folder)
  t.deepEqual([whole, damaged], [true, []])
  t.ok(writes >= 20)
  t.equal(folder.names('state').length, 1, 'later archives went on from the first')
})

test('a state that is written to while it is copied', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await db.batch(Array.from({ length: 400 }, (_, i) => ({ type: 'put', key: `k${i + 100}`, value: 'x'.repeat(20_000) })))
  let kept: Archive | null = null
  const states = new Map<number, string>()
  for (let i = 0; kept === null || kept.stats().position === 0 || i < 20; i++) {
    if (i === 3) kept = archive(replicator, folder)
    await db.batch([{ type: 'put', key: 'k100', value: `${i}` }, { type: 'put', key: `k${499 - i}`, value: `${i}` }, { type: 'del', key: `k${101 + i}` }])
    states.set(replicator.stats().applied, digestOf(await contents(db)))
  }
  await kept.flush()
  await kept.close()
  const [branch] = await branches(folder)
  const first = branch?.moments[0]?.fromPosition ?? 0
  t.ok(states.has(first) && first > Math.min(...states.keys()), 'the state was complete when some of that was written')
  for (const [position, digest] of [...states].filter(([position]) => position >= first).slice(0, 4)) t.equal(digestOf(await restored(folder, { to: position })), digest)
})

test('to a time, and to a checkpoint', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  const kept = archive(replicator, folder)
  await db.put('a', '1')
  await kept.checkpoint('before the migration')
  await kept.checkpoint('again')
  await db.put('a', '2')
  const { time } = await lastWrite(replicator)
  while (Date.now() <= time) await new Promise(setImmediate)
  await db.put('a', '3')
  await kept.checkpoint('again')
  await db.put('a', '4')
  await kept.close()
  t.match(await restored(folder, { to: 'before the migration' }), /a=1$/)
  t.match(await restored(folder, { to: 'again' }), /a=3$/, 'the newest of that name')
  t.match(await restored(folder, { to: new Date(time) }), /a=2$/)
  t.match(await restored(folder), /a=4$/)
  t.equal(await verdict(restored(folder, { to: 'other' })), 'LEVEL_ARCHIVE_GAP -')
  t.match((await rejection(restored(folder, { to: new Date(time + 3_600_000) })) as Error).message, /does not have that moment. It has: 20.* to 20.*\(positions \d+ to \d+, branch [0-9a-f]{16}\)$/)
  t.ok(await rejection(restored(folder, { to: -1 })) instanceof TypeError)
})

test('what cannot be kept at once is kept later, and nothing is missing', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  const errors: string[] = []
  let tries = 0
  folder.trouble = () => ['fail', 'half', 'none'][tries++ % 3] as 'none'
  const clock = fastClock()
  const kept = new Archive(replicator, folder, { delayMs: 1, onError: error => { errors.push(error.message) } }, clock)
  for (let i = 0; i < 30; i++) await db.put(`k${i % 7}`, `${i}`)
  while (kept.stats().behindEntries > 0 || kept.stats().position === 0) await new Promise(setImmediate)
  const { coveredMs, ...stats } = kept.stats()
  t.deepEqual(stats, { folder: 'memory', position: replicator.stats().applied, behindMs: 0, behindEntries: 0, running: true, error: null, conflict: null })
  t.ok(coveredMs >= 0 && coveredMs < timeout, `the log has the last ${coveredMs} ms`)
  await kept.close()
  t.ok(errors.length >= 1 && errors.every(message => message === 'the folder is away'), `${errors.length} errors`)
  t.equal(await restored(folder), await contents(db))
})

test('whoever comes after one that has died in the middle leaves no gap', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await round(replicator, folder, () => db.put('a', '1'))
  await round(replicator, folder, () => db.put('b', '1'))
  const [last = ''] = folder.names('log').slice(-1)
  folder.files.set(last, (folder.files.get(last) as Uint8Array).subarray(0, 50))
  await round(replicator, folder, () => db.put('c', '1'))
  t.equal(await restored(folder), 'a=1 b=1 c=1')
  const { whole, damaged } = await verify(folder)
  t.deepEqual([whole, damaged.map(({ file }) => file)], [false, [last]])
})

test('a folder that shows files late gets some twice', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  for (let i = 0; i < 4; i++) {
    await round(replicator, folder, () => db.put(`k${i}`, '1'))
    for (const name of folder.names('log')) folder.late.add(name)
  }
  t.equal(await restored(folder), '', 'what is there')
  folder.late.clear()
  t.equal(await restored(folder), 'k0=1 k1=1 k2=1 k3=1')
  t.ok((await verify(folder)).whole)
})

test('if the log is gone before the folder is back, the gap is named', { timeout }, async (t) => {
  const { db, replicator } = alone(t, { logBytesMax: 65_536 })
  const folder = new MemoryFolder()
  await round(replicator, folder, () => db.put('a', '1'))
  const { logStart, applied } = replicator.stats()
  const value = 'x'.repeat(5000)
  for (let i = 0; replicator.stats().logStart <= applied; i++) await db.put('b', `${i}${value}`)
  t.ok(replicator.stats().logStart > logStart)
  await round(replicator, folder, () => db.batch([{ type: 'put', key: 'b', value: '1' }, { type: 'put', key: 'c', value: '1' }]))
  t.equal(await restored(folder), 'a=1 b=1 c=1')
  const [branch, ...others] = await branches(folder)
  t.deepEqual([branch?.moments.length, others], [2, []])
  t.match((await rejection(restored(folder, { to: applied + 3 })) as Error).message, /positions.*positions/)
  t.equal(await restored(folder, { to: applied }), 'a=1')
  t.notOk((await verify(folder)).whole)
})

test('an archive that may take its time goes on before the log leaves it behind', { timeout }, async (t) => {
  const { db, replicator } = alone(t, { logBytesMax: 2 ** 20 })
  const folder = new MemoryFolder()
  const kept = archive(replicator, folder, { delayMs: 1e9 })
  await db.put('a', '1')
  await kept.flush()
  const { applied } = replicator.stats()
  const value = 'x'.repeat(5000)
  for (let i = 0; replicator.stats().logStart <= applied + 1000; i++) await db.put('b', `${i}${value}`)
  await db.put('b', '1')
  t.ok(kept.stats().behindEntries > 0, 'it takes its time')
  await kept.close()
  t.equal((await branches(folder))[0]?.moments.length, 1)
  t.equal(await restored(folder), 'a=1 b=1')
  t.equal(await restored(folder, { to: applied }), 'a=1')
})

test('what is damaged is named before anything is changed', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await round(replicator, folder, () => db.put('a', '1'))
  await round(replicator, folder, () => db.put('b', '1'))
  await round(replicator, folder, () => db.put('c', '1'))
  const damaged = folder.names('log')[0] as string
  const bytes = folder.files.get(damaged) as Uint8Array
  folder.files.set(damaged, bytes.map((byte, i) => i === 20 ? byte ^ 1 : byte))
  const into: Texts = new MemoryLevel()
  const error = await rejection(restore({ folder, into, to: replicator.stats().applied })) as Error & { code: string }
  t.equal(error.code, 'LEVEL_ARCHIVE_DAMAGED')
  t.ok(error.message.includes(damaged), error.message)
  t.equal(await contents(into), '')
  const [last = ''] = folder.names('log').slice(-1)
  const swapped = folder.names('log')[1] as string
  folder.files.set(damaged, bytes)
  folder.files.set(swapped, folder.files.get(last) as Uint8Array)
  t.equal(await verdict(restore({ folder, into, to: replicator.stats().applied })), 'LEVEL_ARCHIVE_DAMAGED -', 'one under the name of another')
})

test('an interrupted restore goes on', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  for (let i = 0; i < 5; i++) await round(replicator, folder, () => db.batch([{ type: 'put', key: `k${i}`, value: `${i}` }, { type: 'del', key: `k${i - 2}` }]))
  const expected = await contents(db)
  const into: Texts = new MemoryLevel()
  for (let i = 1; i <= 5; i++) {
    const read: string[] = []
    const interrupted = restore({
      folder,
      into,
      onProgress: ({ files, of }) => {
        read.push(`${files} of ${of}`)
        if (files === of / 2 + i) throw new Error('the power is gone')
      }
    })
    t.equal((await rejection(interrupted) as Error).message, 'the power is gone', read.join(', '))
    // Meanwhile, the archive goes on.
    await round(replicator, folder, () => db.put(`z${i}`, '1'))
  }
  t.equal(await verdict(restore({ folder, into, to: 5 })), 'LEVEL_HAS_DATA -')
  await restore({ folder, into })
  t.equal(await contents(into), expected, 'what was there when it was called first')
  t.equal(await verdict(restore({ folder, into })), 'LEVEL_HAS_DATA -')
})

test('an archive whose last entries are no writes is whole', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  const kept = archive(replicator, folder, { delayMs: 1, stateEveryMs: 1 })
  await db.put('x', '1', { idempotencyKey: 'k' })
  await kept.flush()
  while (folder.names('state').length < 2) {
    // It is not carried out again.
    await db.put('x', '1', { idempotencyKey: 'k' })
    await kept.flush()
  }
  while (!(await verify(folder)).whole) await new Promise(setImmediate)
  t.pass()
  await kept.close()
})

test('encrypted files need their key', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  const key = '0123456789abcdef'.repeat(4)
  await round(replicator, folder, () => db.put('secret', 'nobody knows'), { key })
  for (const bytes of folder.files.values()) t.notOk(Buffer.from(bytes).includes('nobody'))
  t.match((await rejection(restored(folder)) as Error).message, /encrypted, and there is no key: give the right one/)
  t.match((await rejection(restored(folder, { key: 'f'.repeat(64) })) as Error).message, /another key: give the right one/)
  t.equal(await restored(folder, { key }), 'secret=nobody knows')
  t.throws(() => archive(replicator, folder, { key: 'short' }), /32 bytes/)
})

test('a new cluster gets back for how long keys last, and what may be repeated', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  await round(replicator, folder, async () => {
    await db.put('later', '1', { ttlMs: 100_000 })
    await db.put('mine', '1', { ephemeral: true })
    await db.put('once', '1', { idempotencyKey: 'x' })
    await db.put('once', '2')
  })
  const other = alone(t)
  await restore({ folder, into: other.replicator })
  t.equal(await contents(other.db), 'later=1 once=2')
  const left = await other.replicator.timeLeft('later') ?? 0
  t.ok(left > 50_000 && left <= 100_000, `${left} ms`)
  await other.db.put('once', '1', { idempotencyKey: 'x' })
  t.equal(await other.db.get('once'), '2', 'that write was there before')
})

test('wrong options and folders', { timeout }, async (t) => {
  const { replicator } = alone(t)
  const list = async (): Promise<string[]> => []
  const folder = { list, read: async () => undefined, create: async () => true, delete: async () => {} }
  for (const [wrong, options, expected] of [
    [{ list }, {}, /TypeError: .*list\(\), read\(\), create\(\) and delete\(\)/],
    [folder, {}, /TypeError: .*toString\(\)/],
    [new MemoryFolder(), { delayMs: 0 }, /RangeError: .*'delayMs'/],
    [new MemoryFolder(), { delay: 1 }, /TypeError: There is no option 'delay'/]
  ] as const) t.match(String(thrown(() => archive(replicator, wrong as never, options as ArchiveOptions))), expected)
  const misspelt = { folder: new MemoryFolder(), into: replicator, at: 'noon' }
  t.match(String(await rejection(restore(misspelt))), /There is no option 'at'/)
})

function thrown (call: () => unknown): unknown {
  try {
    return call()
  } catch (error) {
    return error
  }
}

function digestOf (text: string): string {
  return createHash('sha256').update(text).digest('hex')
}

async function lastWrite (replicator: DatabaseReplicator<Texts>): Promise<{ time: number }> {
  let time = 0
  for await (const item of replicator.changes({ live: false })) time = item.time
  return { time }
}

test('where a file is missing or damaged, an older moment is not taken for the newest', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  for (const key of ['a', 'b', 'c', 'd']) await round(replicator, folder, () => db.put(key, '1'))
  const whole = new Map(folder.files)
  const [middle = '', last = ''] = folder.names('log').slice(-2)
  const reset = (): void => {
    folder.files.clear()
    for (const [name, bytes] of whole) folder.files.set(name, bytes)
  }
  folder.files.delete(middle)
  folder.files.set(middle.replace('.qla', ' (1).qla'), new Uint8Array(9))
  t.equal((await verify(folder)).whole, false)
  t.equal(await verdict(restored(folder)), 'LEVEL_ARCHIVE_GAP -')
  const [{ moments: [moment] = [], newest = 0 } = {}] = await branches(folder)
  t.ok(newest > (moment?.toPosition ?? 0), 'there is more')
  t.equal(await restored(folder, { to: moment?.toPosition ?? 0 }), 'a=1 b=1')
  await round(replicator, folder, () => db.put('e', '1'))
  t.ok((await verify(folder)).whole, 'the next archive closes the gap')
  t.equal(await restored(folder), 'a=1 b=1 c=1 d=1 e=1')

  reset()
  folder.files.set(last, new Uint8Array(9))
  t.equal((await verify(folder)).whole, false)
  t.equal(await verdict(restored(folder)), 'LEVEL_ARCHIVE_DAMAGED -')
})

test('a wrapper of a replicator that lacks task() is archived', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  const wrapper = new Proxy(replicator, {
    get (target, name) {
      const value = name === 'task' ? undefined : Reflect.get(target, name)
      return typeof value === 'function' ? value.bind(target) : value
    }
  })
  const backup = archive(wrapper, folder)
  await db.put('a', '1')
  await backup.flush()
  await db.put('b', '2')
  await backup.close()
  t.equal(await restored(folder), await contents(db))
})
