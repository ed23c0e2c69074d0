import { mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'tape'
import { DirectoryFolder } from '../../../../lib/add-ons/folders/folder.ts'
import { LARGE, RecentNames } from '../../../../lib/add-ons/folders/recent-names.ts'
import { Random } from '../../../support/check/random.ts'

test('an old directory is listed whole only after a change that its hint does not explain', { timeout: 120_000 }, async (t) => {
  const path = mkdtempSync(join(tmpdir(), 'quorum-level-'))
  t.teardown(() => { rmSync(path, { recursive: true }) })
  const nameOf = (number: number): string => `${String(number).padStart(6, '0')}.qla`
  let count = 0
  while (count < LARGE) writeFileSync(join(path, nameOf(count++)), '')
  const first = nameOf(count - 5)
  const writers = [new DirectoryFolder(path), new DirectoryFolder(path)]
  const recent = new RecentNames(path)
  let listings = 0
  const list = async (): Promise<string[]> => {
    listings++
    const names = readdirSync(path)
    recent.onListed(names)
    return names
  }
  const there = new Set(Array.from({ length: 5 }, (_, i) => nameOf(count - 5 + i)))
  const create = async (writer: DirectoryFolder): Promise<void> => {
    there.add(nameOf(count))
    await writer.create(nameOf(count++), new Uint8Array(1))
  }
  const random = new Random(1)
  const steps: Record<string, [step: () => unknown, listings: number]> = {
    nothing: [() => {}, 0],
    'new files': [async () => { for (let i = random.integer(1, 3); i > 0; i--) await create(random.pick(writers)) }, 0],
    'a file vanishes behind a new one': [async () => {
      const name = random.pick([...there])
      there.delete(name)
      rmSync(join(path, name))
      await create(writers[0]!)
    }, 1],
    'a writer that leaves no hint': [() => {
      there.add(nameOf(count))
      writeFileSync(join(path, nameOf(count++)), '')
      // However coarse the clock of this file system is.
      utimesSync(path, count, count)
    }, 1],
    'a torn hint': [async () => {
      writeFileSync(join(path, '.recent'), '../elsewhere\n0100')
      await create(writers[1]!)
      utimesSync(path, count, count)
    }, 1]
  }
  await create(writers[0]!)
  for (let i = 0; i < 2; i++) await recent.from(first, list)
  for (let i = 0; i < 40; i++) {
    const [name, [step, expected]] = random.pick(Object.entries(steps))
    await step()
    listings = 0
    t.deepEqual([(await recent.from(first, list)).sort(), listings], [[...there].sort(), expected], name)
  }
  t.deepEqual((await writers[0]!.listFrom(first)).sort(), [...there].sort())
})
