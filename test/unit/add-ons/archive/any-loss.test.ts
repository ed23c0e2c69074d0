/** Whichever files an archive loses, a restore is exact or rejects, and verify() says which. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { branches, prune, restore, verify } from '../../../../lib/add-ons/archive/index.ts'
import type { Branch, Restored } from '../../../../lib/add-ons/archive/index.ts'
import type { ArchiveFile, Point } from '../../../../lib/add-ons/archive/names.ts'
import { readName } from '../../../../lib/add-ons/archive/names.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { hasDefaultSeeds, seedsOr } from '../../../support/seeds.ts'
import { scaled } from '../../../support/tier.ts'
import { MemoryFolder } from './memory-folder.ts'
import type { RandomArchive, Recorded, Step } from './random-archive.ts'
import { DAY, randomArchive, textOf } from './random-archive.ts'

const timeout = 600_000
const seeds = seedsOr(6, 5 + scaled(8))
const rare = ['container', 'fork', 'view', 'clock'] as const

type Loss = readonly ['remove' | 'damage', string]
interface Wish { to?: Date | number | string, branch?: string }

function copyOf (folder: MemoryFolder, losses: readonly Loss[] = []): MemoryFolder {
  const copy = new MemoryFolder()
  for (const [name, bytes] of folder.files) copy.files.set(name, bytes)
  for (const [how, name] of losses) {
    if (how === 'remove') copy.files.delete(name)
    else copy.files.set(name, (folder.files.get(name) as Uint8Array).map((byte, i) => i === 7 ? byte ^ 1 : byte))
  }
  return copy
}

/** Null if it rejects as it should, with nothing written. */
async function attempt (folder: MemoryFolder, wish: Wish): Promise<Restored & { text: string } | null> {
  const into = new MemoryLevel<string, string>()
  try {
    return { ...await restore({ folder, into, ...wish }), text: textOf(await into.iterator().all()) }
  } catch (error) {
    if (!/^LEVEL_ARCHIVE_/.test((error as { code: string }).code) || (await into.keys().all()).length > 0) throw error
    return null
  }
}

function recordAt ({ paths }: RandomArchive, { line, number }: Point): Recorded | undefined {
  return paths.get(line)?.filter(({ position }) => position <= number).at(-1)
}

const idIn = (text: string): number => Number(/id=(\d+)/.exec(text)?.[1] ?? 0)
const has = ({ moments }: Branch, position: number): boolean => moments.some(({ fromPosition, toPosition }) => fromPosition <= position && position <= toPosition)

/** The points that the names of the files refer to, but for those of files that prune() has marked. */
function pointsIn (folder: MemoryFolder): Point[] {
  return [...folder.files.keys()].map(name => readName(name) as ArchiveFile)
    .filter(({ kind, isLast }) => kind !== 'gone' && (kind !== 'state' || isLast))
    .map(({ kind, after, end }) => kind === 'origin' ? after : end)
}

async function faultsAfter (made: RandomArchive, losses: readonly Loss[], before: readonly Branch[], random: Random): Promise<string[]> {
  const folder = copyOf(made.folder, losses)
  const faults: string[] = []
  if (folder.files.size === 0) return faults
  const verified = await verify(folder)
  const isListed = (name: string): boolean => verified.damaged.some(({ file }) => file === name)
  if (verified.whole && verified.damaged.length > 0) faults.push('whole with damage')
  if (losses.length === 0 && !verified.whole) faults.push(`not whole: ${verified.problems.join('; ')}`)
  if (!made.steps.includes('prune') && losses.some(([how, name]) => how === 'damage' && !isListed(name))) faults.push('damage is not listed')

  // An older state passes for the newest only if no file that is left refers to a later one.
  const newest = await attempt(folder, {})
  const referred = Math.max(...pointsIn(folder).map(point => idIn(recordAt(made, point)?.text ?? '')))
  if (newest !== null && idIn(newest.text) < referred) faults.push(`the newest is ${newest.text}, and there was write ${referred}`)
  if (newest === null && verified.whole && !verified.forked) faults.push('whole, and the newest cannot be restored')
  if (newest !== null && verified.forked) faults.push('forked, and restore() chooses')
  if (newest !== null && newest.text !== recordAt(made, { line: newest.branch, number: newest.position })?.text) faults.push(`the newest never was: ${newest.text}`)

  for (const branch of verified.branches) {
    const path = made.paths.get(branch.branch) ?? []
    const end = await attempt(folder, { branch: branch.branch })
    if ((end !== null) !== has(branch, branch.newest)) faults.push(`verify() and restore() differ on the end of ${branch.branch}`)
    if (end !== null && end.text !== recordAt(made, { line: branch.branch, number: branch.newest })?.text) faults.push(`the end of ${branch.branch} is ${end.text}`)
    if (verified.whole && end === null) faults.push(`whole without the end of ${branch.branch}`)

    const { position, time, text } = random.pick(path)
    const there = await attempt(folder, { branch: branch.branch, to: position })
    if ((there !== null) !== has(branch, position)) faults.push(`verify() and restore() differ on position ${position} of ${branch.branch}`)
    if (there !== null && there.text !== text) faults.push(`position ${position} is ${there.text}, and was ${text}`)

    const then = await attempt(folder, { to: new Date(time) })
    const records = made.paths.get(then?.branch ?? '') ?? []
    const fits = (record: Recorded, i: number): boolean => record.text === then?.text && then.time.getTime() <= time && (records.slice(i + 1).find(({ text }) => text !== record.text)?.time ?? Infinity) >= time
    if (then !== null && !records.some(fits)) faults.push(`time ${time} is ${then.text}`)
  }

  for (const { checkpoint, text } of new Set([...made.paths.values()].flat())) {
    if (checkpoint === undefined) continue
    const found = await attempt(folder, { to: checkpoint })
    const isOffered = verified.branches.some(({ checkpoints }) => checkpoints.some(({ name }) => name === checkpoint))
    if (found === null ? isOffered : found.text !== text) faults.push(`${checkpoint} is ${found?.text}, and was ${text}`)
    const at = before.flatMap(({ checkpoints }) => checkpoints).find(({ name }) => name === checkpoint)?.position ?? -1
    const isCovered = verified.branches.some(branch => has(branch, at) && made.paths.get(branch.branch)?.some(record => record.checkpoint === checkpoint))
    if (found === null && verified.whole && isCovered) faults.push(`whole without ${checkpoint}`)
  }

  // A file that is left of a whole archive leads to a point that can be restored.
  if (verified.whole && !made.steps.includes('prune')) {
    for (const { line, number } of pointsIn(folder)) {
      const record = recordAt(made, { line, number })
      const isThere = verified.branches.some(branch => has(branch, number) && (record === undefined || made.paths.get(branch.branch)?.includes(record)))
      if (!isThere) faults.push(`whole without position ${number} of ${line}`)
    }
  }
  return faults.map(fault => `${fault}, after ${losses.map(loss => loss.join(' ')).join(' and ')}`)
}

/** What prune() must keep of the last history: its end, and each write that is less than a day older. */
async function faultsOfPruning (made: RandomArchive, late: readonly string[]): Promise<string[]> {
  const last = made.present.at(-1) as Recorded
  const isPresent = ({ branch }: Branch): boolean => made.paths.get(branch) === made.present
  const present = (await branches(made.folder)).find(isPresent) as Branch
  const retained = made.present.filter(({ time, position }) => time > last.time - DAY && has(present, position))
  const wasChosen = await attempt(made.folder, {}) !== null
  const folder = copyOf(made.folder)
  for (const name of late) folder.late.add(name)
  await prune(folder, { keepMs: DAY })
  await prune(folder, { keepMs: DAY })
  folder.late.clear()
  const faults: string[] = []
  for (const { position, text } of new Set([...retained, last])) {
    if ((await attempt(folder, { branch: present.branch, to: position }))?.text !== text) faults.push(`position ${position} is lost`)
  }
  if ((await attempt(folder, { branch: present.branch }))?.text !== last.text) faults.push('the end is lost')
  // An old file whose neighbours are marked looks like a history of its own, until it is pruned too.
  await prune(folder, { keepMs: DAY })
  if (wasChosen && (await attempt(folder, {}))?.text !== last.text) faults.push('the newest is lost')
  const { whole, problems } = await verify(folder)
  if (!whole) faults.push(problems.join('; '))
  return faults.map(fault => `${fault}, after pruning${late.map(name => ` without ${name}`).join('')}`)
}

test('any one or two files are lost, or come late for prune()', { timeout }, async (t) => {
  const seen = new Set<string>()
  for (const seed of seeds) {
    const random = new Random(seed)
    const made = await randomArchive(random, 10, rare[seed % rare.length] as Step)
    const names = [...made.folder.files.keys()]
    const before = await branches(made.folder)
    const anyLoss = (): Loss => [random.pick(['remove', 'damage'] as const), random.pick(names)]
    const cases: Loss[][] = [
      [],
      ...names.flatMap((name): Loss[][] => [[['remove', name]], [['damage', name]]]),
      ...names.map(() => [anyLoss(), anyLoss()]).filter(([a, b]) => a?.[1] !== b?.[1])
    ]
    const faults: string[] = []
    for (const losses of cases) faults.push(...await faultsAfter(made, losses, before, random))
    for (const late of [[], ...names.map(name => [name])]) faults.push(...await faultsOfPruning(made, late))
    t.deepEqual(faults.slice(0, 3), [], `seed ${seed}: ${names.length} files, ${made.steps.join(' ')}`)
    for (const word of [...made.steps, ...names.map(name => name.split('.')[1] as string)]) seen.add(word)
  }
  if (!hasDefaultSeeds || seeds.length < 8) return
  for (const word of ['restart', 'view', 'fork', 'clock', 'container', 'mark', 'origin', 'gone']) t.ok(seen.has(word), `some archive had: ${word}`)
})
