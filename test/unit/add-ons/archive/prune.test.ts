import test from 'tape'
import { Catalog } from '../../../../lib/add-ons/archive/catalog.ts'
import { choose } from '../../../../lib/add-ons/archive/choice.ts'
import { ContentWriter } from '../../../../lib/add-ons/archive/content.ts'
import { branches, prune, verify } from '../../../../lib/add-ons/archive/index.ts'
import type { ArchiveFile, Point } from '../../../../lib/add-ons/archive/names.ts'
import { nameFile, ZERO_POINT } from '../../../../lib/add-ons/archive/names.ts'
import type { Plan } from '../../../../lib/add-ons/archive/plan.ts'
import { pruneBeside } from '../../../../lib/add-ons/archive/prune.ts'
import { seal } from '../../../../lib/add-ons/folders/seal.ts'
import { rejection, verdict } from '../../replicator/trio.ts'
import { MemoryFolder } from './memory-folder.ts'

const timeout = 30_000
const HOUR = 3_600_000
const DAY = 24 * HOUR
const start = Date.parse('2026-01-01T00:00:00Z')
const lineA = 'a'.repeat(16)
const lineB = 'b'.repeat(16)
let ids = 0

async function add (folder: MemoryFolder, file: Pick<ArchiveFile, 'kind' | 'time' | 'after' | 'end'> & Partial<ArchiveFile>, key: Uint8Array | null = null): Promise<void> {
  const { name } = nameFile({ until: file.after.number, id: String(++ids).padStart(16, '0'), part: 0, isLast: file.kind === 'state', ...file })
  folder.files.set(name, await seal(name, new ContentWriter().finish({ next: '' }), key))
}

/** A log each hour, which is a hundred positions, and a state each day. */
async function fill (folder: MemoryFolder, line: string, first: number, last: number, after: Point = { line, number: first * 100 }, key: Uint8Array | null = null): Promise<void> {
  for (let hour = first; hour < last; hour++) {
    const end = { line, number: hour * 100 + 100 }
    const time = start + hour * HOUR
    if (hour % 24 === 0) await add(folder, { kind: 'state', time, after: ZERO_POINT, end: { line, number: hour * 100 + 50 } }, key)
    await add(folder, { kind: 'log', time: time + HOUR - 1, after, end }, key)
    after = end
  }
}

const textOf = ([{ state, logs }]: [Plan, ...Plan[]]): string => [...state.parts, ...logs].map(({ name }) => name).join()

test('what is kept can be restored as before; the rest goes a day later', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  await fill(folder, lineA, 0, 240)
  const moments = Array.from({ length: 45 }, (_, i) => start + (240 - i) * HOUR - 5)
  const whole = new Catalog(await folder.list())
  const before = moments.map(time => textOf(choose(whole, { time })))
  const options = { keepMs: 3 * DAY - HOUR }
  const { marked, deleted } = await prune(folder, options)
  t.ok(marked > 140 && marked < 200, `${marked} marked`)
  t.equal(deleted, 0)
  const count = folder.files.size
  t.deepEqual(await prune(folder, options), { marked: 0, deleted: 0 })
  const [branch] = await branches(folder)
  t.equal(branch?.moments[0]?.from.getTime(), start + 7 * DAY, 'what is marked is not offered any more')
  await fill(folder, lineA, 240, 265)
  const later = await prune(folder, options)
  t.equal(later.deleted, marked)
  t.ok(folder.files.size < count)
  const left = new Catalog(await folder.list())
  t.deepEqual(moments.map(time => textOf(choose(left, { time }))), before)
})

test('a bucket that locks its files for a week is pruned on time, and without an error', { timeout }, async (t) => {
  const [free, locked] = [new MemoryFolder(), new MemoryFolder()]
  const born = new Map<string, number>()
  const deletions = new Map<string, number>()
  let day = 0
  locked.delete = async name => {
    if (day - (born.get(name) ?? day) < 7) throw new Error('locked')
    deletions.set(name, (deletions.get(name) ?? 0) + 1)
    locked.files.delete(name)
  }
  for (; day < 20; day++) {
    const results = []
    for (const folder of [free, locked]) {
      await fill(folder, lineA, day * 24, day * 24 + 24)
      results.push(await prune(folder, { keepMs: 8 * DAY }))
    }
    t.deepEqual(results[1], results[0])
    for (const name of locked.files.keys()) born.set(name, born.get(name) ?? day)
  }
  t.deepEqual([locked.names('log').length, locked.names('gone').length], [free.names('log').length, 7])
  t.equal(Math.max(...deletions.values()), 2, 'a file is deleted when it is due, and with its list, but not in between')
  t.ok((await verify(locked)).whole)
  locked.delete = () => Promise.reject(new Error('AccessDenied'))
  await fill(locked, lineA, 480, 504)
  t.match(String(await rejection(prune(locked, { keepMs: 8 * DAY }))), /AccessDenied/, 'a file that stays is an error')
})

test('a copy that took long stays whole: writes went on while its parts were made', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  await fill(folder, lineA, 0, 240)
  for (const name of folder.names('state').slice(1)) folder.files.delete(name)
  const copy = { kind: 'state', time: start + 150 * HOUR, after: ZERO_POINT, id: 'c'.repeat(16) } as const
  for (const part of [0, 1, 2]) await add(folder, { ...copy, end: { line: lineA, number: 15_010 + part * 150 }, part, isLast: part === 2 })
  await prune(folder, { keepMs: 3 * DAY })
  t.equal((await branches(folder))[0]?.moments[0]?.fromPosition, 15_310)
})

test('a damaged copy is not relied on, and so many copies stay as are asked for', { timeout }, async (t) => {
  for (const damage of [true, false]) {
    const folder = new MemoryFolder()
    await fill(folder, lineA, 0, 240)
    const state = folder.names('state')[7] as string
    if (damage) folder.files.set(state, new Uint8Array(3))
    await prune(folder, damage ? { keepMs: 3 * DAY - HOUR } : { keepMs: DAY, keepStates: 5 })
    const [branch] = await branches(folder)
    t.equal(branch?.moments[0]?.from.getTime(), start + (damage ? 6 : 5) * DAY)
  }
  for (const options of [{ keepMs: -1 }, { keepMs: 1, keepStates: 0 }]) t.ok(await rejection(prune(new MemoryFolder(), options)) instanceof RangeError)
})

test('a history that was given up long ago goes, and what it shares with another stays', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  await fill(folder, lineA, 0, 60)
  await fill(folder, lineB, 48, 60, { line: lineA, number: 4800 })
  t.equal((await branches(folder)).length, 2)
  await prune(folder, { keepMs: 2 * DAY })
  t.equal((await branches(folder)).length, 2)
  await fill(folder, lineB, 60, 240)
  await prune(folder, { keepMs: 5 * DAY })
  t.deepEqual((await branches(folder)).map(({ branch }) => branch), [lineB])
})

test('a history that was given up does not end another, however far its clock was ahead', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  const first = Math.floor((Date.now() - start) / DAY) * 24 - 240
  await fill(folder, lineA, first, first + 240)
  const before = await branches(folder)
  await fill(folder, lineB, first + 9600, first + 9610)
  await prune(folder, { keepMs: 20 * DAY })
  t.deepEqual((await branches(folder))[0], before[0])
  t.ok((await prune(folder, { keepMs: 5 * DAY })).marked > 0)
  const left = await branches(folder)
  t.equal((await prune(folder, { keepMs: 5 * DAY })).marked, 0, 'a list of files to delete has the time of the other clock')
  t.deepEqual(await branches(folder), left)
})

test('what was written before the clocks were ahead for a moment is not old for that', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  const first = Math.floor((Date.now() - start) / DAY) * 24 - 240
  await fill(folder, lineA, first, first + 240)
  // The time of the log never goes back: it stands still from then on.
  await fill(folder, lineA, first + 9600, first + 9601, { line: lineA, number: (first + 240) * 100 })
  const before = await branches(folder)
  t.deepEqual(await prune(folder, { keepMs: 20 * DAY }), { marked: 0, deleted: 0 })
  await prune(folder, { keepMs: 5 * DAY })
  const [branch] = await branches(folder)
  t.deepEqual(branch?.moments[0]?.from.getTime(), (before[0]?.moments[0]?.from.getTime() ?? 0) + 5 * DAY, 'the leap counts as no time')
})

test('the only copy stays, also if files behind it are missing, or its history ended long ago', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  await fill(folder, lineA, 0, 100)
  for (const name of [...folder.names('state').slice(1), folder.names('log')[10] as string]) folder.files.delete(name)
  const before = await branches(folder)
  t.deepEqual(await prune(folder, { keepMs: DAY }), { marked: 0, deleted: 0 })
  // Of another history, only logs have come so far.
  await add(folder, { kind: 'log', time: start + 200 * HOUR, after: { line: lineB, number: 5 }, end: { line: lineB, number: 6 } })
  await prune(folder, { keepMs: DAY })
  t.deepEqual((await branches(folder)).filter(({ moments }) => moments.length > 0), before)
})

test('with another key, nothing is marked', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  const key = Buffer.alloc(32, 1)
  await add(folder, { kind: 'state', time: start - 9 * DAY, after: ZERO_POINT, end: { line: lineB, number: 1 } }, key)
  await fill(folder, lineA, 0, 30, { line: lineA, number: 0 }, key)
  const count = folder.files.size
  for (const other of [undefined, Buffer.alloc(32, 2)]) t.equal(await verdict(prune(folder, { keepMs: DAY, ...other && { key: other } })), 'LEVEL_ARCHIVE_DAMAGED -')
  t.equal(folder.files.size, count)
  t.deepEqual(await prune(folder, { keepMs: DAY, key }), { marked: 1, deleted: 0 })
})

test('a damaged list of files to delete is no obstacle, and goes like what is not needed', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  await fill(folder, lineA, 0, 240)
  const { name } = nameFile({ kind: 'gone', time: start + 100 * HOUR, id: 'f'.repeat(16) })
  folder.files.set(name, new Uint8Array(0))
  t.equal((await branches(folder)).length, 1)
  await prune(folder, { keepMs: 3 * DAY })
  await fill(folder, lineA, 240, 265)
  await prune(folder, { keepMs: 3 * DAY })
  t.notOk(folder.files.has(name))
})

test('a branch keeps its name when its log gets another one', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  await fill(folder, lineA, 0, 30)
  const before = textOf(choose(new Catalog(await folder.list()), { number: 2000, branch: lineA }))
  await fill(folder, lineB, 30, 40, { line: lineA, number: 3000 })
  const after = new Catalog(await folder.list())
  t.equal(textOf(choose(after, { number: 2000, branch: lineA })), before)
  t.equal(choose(after, { branch: lineA })[0].timeline.branch, lineB)
  t.throws(() => choose(after, { branch: 'c'.repeat(16) }), /does not have that moment|missing/)
})

test('a link that is listed late costs no snapshot', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  // The only snapshot ends in a line without writes: nothing but the link ties it to the logs.
  const end = { line: lineA, number: 100 }
  await add(folder, { kind: 'state', time: start, after: ZERO_POINT, end })
  await add(folder, { kind: 'link', time: start, after: end, end: { line: lineB, number: 200 } })
  await fill(folder, lineB, 1, 72, { line: 'c'.repeat(16), number: 99 })
  for (const name of folder.names('state').slice(1)) folder.files.delete(name)
  const before = await branches(folder)
  t.deepEqual(before.map(({ moments }) => moments.map(({ toPosition }) => toPosition)), [[7200]])
  folder.late.add(folder.names('link')[0] as string)
  t.deepEqual(await prune(folder, { keepMs: DAY }), { marked: 0, deleted: 0 })
  folder.late.clear()
  t.deepEqual(await branches(folder), before)
})

test('marked files that turn out to be needed are unmarked, unless their deletion has begun', { timeout }, async (t) => {
  for (const hasBegun of [false, true]) {
    const folder = new MemoryFolder()
    await fill(folder, lineA, 0, 120)
    await prune(folder, { keepMs: DAY })
    if (hasBegun) folder.files.delete(folder.names('log')[30] as string)
    await fill(folder, lineA, 120, 150)
    const { deleted } = await prune(folder, { keepMs: 30 * DAY })
    const { whole, branches: [branch] } = await verify(folder)
    t.deepEqual([whole, deleted > 0, branch?.moments[0]?.fromPosition], [true, hasBegun, hasBegun ? 7250 : 50])
  }
})

test('a lost history with a fast clock does not hold up deleting', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  const first = Math.floor((Date.now() - start) / DAY) * 24 - 240
  await fill(folder, lineA, first, first + 120)
  await fill(folder, lineB, first + 9600, first + 9610)
  const [oldest = ''] = folder.names('log')
  // As an earlier release marked it, with the newest time of all.
  const { name } = nameFile({ kind: 'gone', time: start + (first + 9610) * HOUR, id: 'f'.repeat(16) })
  folder.files.set(name, await seal(name, new ContentWriter().finish({ files: [oldest] }), null))
  const { marked } = await prune(folder, { keepMs: DAY })
  await fill(folder, lineA, first + 120, first + 150)
  t.ok(marked > 50)
  t.equal((await prune(folder, { keepMs: DAY })).deleted, marked)
  t.deepEqual([folder.files.has(oldest), folder.files.has(name)], [false, false])
})

test('the history of the writer that prunes stays, however slow its clock is', { timeout }, async (t) => {
  const folder = new MemoryFolder()
  await fill(folder, lineA, 0, 10)
  await fill(folder, lineB, 240, 300)
  await pruneBeside(new Map([[lineA, Infinity]]), folder, { keepMs: DAY })
  t.deepEqual((await branches(folder)).map(({ branch }) => branch), [lineA, lineB])
})

test('verify() beside a pruning gives no false alarm, and hides no loss', { timeout }, async (t) => {
  const source = new MemoryFolder()
  const at = (number: number): Point => ({ line: lineA, number })
  const deletions: string[] = []
  // Two prunings mark files within one day, so that the third deletes two lists.
  for (const [i, day] of [0, 0.5, 1, 1.5, 2, 4].entries()) {
    const time = start + day * DAY
    await add(source, { kind: 'state', time, after: ZERO_POINT, end: at(i * 100 + 50) })
    await add(source, { kind: 'log', time: time + HOUR, after: at(i * 100), end: at(i * 100 + 100) })
    if (day === 4) source.delete = async name => { deletions.push(name) }
    if (day >= 1.5) await prune(source, { keepMs: DAY })
  }
  t.equal(deletions.filter(name => name.includes('.gone.')).length, 2)
  const logs = source.names('log')

  for (const loss of ['none', 'a log vanishes', 'the newest log is unavailable', 'a list is unavailable']) {
    const verdicts = new Set<boolean>()
    const unavailable = loss.includes('list') ? source.names('gone').filter(name => !deletions.includes(name)) : []
    if (loss.includes('newest')) unavailable.push(logs.at(-1) as string)
    for (const deletionsPerRead of [0.3, 0.5, 1, 100]) {
      for (let firstRead = 0; firstRead < 10; firstRead++) {
        const folder = new MemoryFolder()
        for (const [name, bytes] of source.files) folder.files.set(name, bytes)
        const read = folder.read.bind(folder)
        let reads = 0
        folder.read = async name => {
          const count = Math.max(0, ++reads - firstRead) * deletionsPerRead
          for (const deleted of deletions.slice(0, count)) folder.files.delete(deleted)
          if (loss === 'a log vanishes') folder.files.delete(logs.at(-2) as string)
          if (unavailable.includes(name)) throw new Error('in cold storage')
          return await read(name)
        }
        verdicts.add((await verify(folder, { concurrency: 1 })).whole)
      }
    }
    t.deepEqual([...verdicts], [loss === 'none'], `loss: ${loss}`)
  }
})
