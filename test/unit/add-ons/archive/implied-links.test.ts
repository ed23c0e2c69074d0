/** Folders in which one writer has ended a file in a line without writes, and another has skipped that line. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { ContentWriter } from '../../../../lib/add-ons/archive/content.ts'
import { restore, verify } from '../../../../lib/add-ons/archive/index.ts'
import type { Unnamed } from '../../../../lib/add-ons/archive/names.ts'
import { nameFile } from '../../../../lib/add-ons/archive/names.ts'
import { Reader } from '../../../../lib/add-ons/archive/reader.ts'
import { seal } from '../../../../lib/add-ons/folders/seal.ts'
import { replacedBy } from '../../../../lib/add-ons/archive/timelines.ts'
import { randomId } from '../../../../lib/add-ons/archive/uploader.ts'
import { Random } from '../../../../lib/tools/sim/index.ts'
import { encodeOperations } from '../../../../lib/wire/operations.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { MemoryFolder } from './memory-folder.ts'
import { seedsOr } from '../../../support/seeds.ts'

const timeout = 120_000

/** Each line has ten positions. `past` tells apart the lines that follow a rollback. */
const pointAt = (number: number, past = 0) => ({ line: `${number < 10 ? 0 : past}${Math.floor(number / 10)}`.padStart(16, 'a'), number })

async function store (folder: MemoryFolder, file: Omit<Unnamed, 'id' | 'time'>, writes: number[]): Promise<string> {
  const content = new ContentWriter()
  for (const number of writes) content.add(number, number, '', encodeOperations([{ type: 'put', key: Buffer.from(String(number)), value: Buffer.from('v') }]))
  const { name } = nameFile({ ...file, id: randomId(), time: file.end!.number })
  await folder.create(name, await seal(name, content.finish({ next: '' }), null))
  return name
}

/** Logs from position 5 on, which end at these positions. */
async function storeLogs (folder: MemoryFolder, ends: number[], writes: number[], past = 0): Promise<string[]> {
  return await Promise.all(ends.map((end, i) => {
    const after = ends[i - 1] ?? 5
    const until = Math.min(end, after - after % 10 + 9)
    return store(folder, { kind: 'log', after: pointAt(after, past), until, end: pointAt(end, past) }, writes.filter(n => n > after && n <= end))
  }))
}

async function begin (): Promise<MemoryFolder> {
  const folder = new MemoryFolder()
  await store(folder, { kind: 'state', end: pointAt(5), isLast: true }, [])
  return folder
}

async function restored (folder: MemoryFolder, options = {}): Promise<number[]> {
  const into = new MemoryLevel<string, string>()
  await restore({ folder, into, ...options })
  return (await into.keys().all()).map(Number).sort((a, b) => a - b)
}

test('the files of one log are one history, whichever lines its writers skip', { timeout }, async t => {
  for (const seed of seedsOr(1, 60)) {
    const [folder, random] = [await begin(), new Random(seed)]
    const lines = [10, 20, 30, 40, 50, 60]
    const writes = lines.filter(() => random.chance(0.3)).map(first => first + 1)
    let newest = 0
    for (let writers = 2 + random.below(3); writers > 0; writers--) {
      const [last, skips] = [random.pick(lines), random.chance(0.6)]
      const passed = lines.filter(first => first < last && (!skips || writes.includes(first + 1)))
      const end = last + 1 + random.below(8)
      await storeLogs(folder, [...passed.map(first => first + 9), end], writes)
      newest = Math.max(newest, end)
    }
    const { problems, forked, branches } = await verify(folder)
    const to = 6 + random.below(newest - 5)
    t.same(
      [problems, forked, branches.length, await restored(folder), await restored(folder, { to })],
      [[], false, 1, writes.filter(n => n <= newest), writes.filter(n => n <= to)],
      `seed ${seed}`
    )
  }
})

test('histories that differ in a write, or may, are a fork', { timeout }, async t => {
  const outcome = async (short: number[], long: number[], unreadable?: 0 | 1) => {
    const folder = await begin()
    const names = [await storeLogs(folder, [19, 25], short), await storeLogs(folder, [19, 35], long, 1)]
    if (unreadable !== undefined) folder.files.set(names[unreadable]![0]!, new Uint8Array(3))
    return [(await verify(folder)).forked, await errorCode(restored(folder)).catch(() => 'resolved')]
  }
  const forked = [true, 'LEVEL_ARCHIVE_FORKED']
  t.same(await outcome([21], [31]), forked, 'a write was rolled back')
  t.same(await outcome([11], [31]), forked, 'in an earlier line')
  t.same(await outcome([], [11]), forked, 'only the longer one has a write at a position of both')
  t.same([(await outcome([], [31], 0))[0], (await outcome([], [31], 1))[0]], [true, true], 'a log cannot be read')
  t.equal((await outcome([], [31]))[0], false)
})

test('the name of a linked end still selects its history, and a restore replaces both ends', { timeout }, async t => {
  const folder = await begin()
  await storeLogs(folder, [15], [])
  await storeLogs(folder, [25], [21])
  t.same(await restored(folder, { branch: pointAt(15).line }), [21])
  t.same(replacedBy(await new Reader(folder, null).catalog(), pointAt(25).line), [pointAt(15), pointAt(25)])
})
