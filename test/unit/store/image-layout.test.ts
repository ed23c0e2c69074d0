/** No change to the offer of an image makes a read wrong. `SEEDS` chooses the data and the flipped bits. */
import fs from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import { decode, encode } from '../../../lib/node/images/messages.ts'
import { nameOf } from '../../../lib/store/leveldb/checker.ts'
import { Damage } from '../../../lib/store/leveldb/format.ts'
import { Manifest } from '../../../lib/store/leveldb/manifest.ts'
import type { ImageLayout, ImageTable } from '../../../lib/store/leveldb/manifest-writer.ts'
import type { LevelDbClass } from '../../../lib/store/leveldb/staged-image.ts'
import { StagedImage } from '../../../lib/store/leveldb/staged-image.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { WireError } from '../../../lib/wire/bytes.ts'
import { oneSeed } from '../../support/seeds.ts'
import { sampler } from '../../support/tier.ts'
import { tempDirectory } from '../../support/toolkit.ts'

const seed = oneSeed(1)
const timeout = 180_000
const keys = ['a', 'b'].flatMap(range => Array.from({ length: 40 }, (_, i) => `${range}${i}`))

interface Image {
  layout: ImageLayout
  files: Uint8Array[]
  /** By key, in their order. */
  entries: Array<[string, string]>
}

/** Tables at levels 0 to 2, with overwritten and deleted keys, and one block that is larger than a read. */
async function imageOf (t: Test, random: Random): Promise<Image> {
  const directory = await tempDirectory(t)
  const model = new Map<string, string>()
  for (const [round, range] of ['a', 'b', 'a', 'b', 'a', ''].entries()) {
    const db = new ClassicLevel(directory, { blockSize: 1024, compression: round !== 0 })
    const own = keys.filter(key => key.startsWith(range))
    for (const key of [`${range || 'a'}2`, ...Array.from({ length: 50 }, () => random.pick(own))]) {
      if (random.chance(0.2)) {
        model.delete(key)
        await db.del(key)
      } else {
        model.set(key, String(random.next()).repeat(5))
        await db.put(key, model.get(key)!)
      }
    }
    if (round === 0) await db.put('a~', model.set('a~', 'x'.repeat(300_000)).get('a~')!)
    // A flush puts its table as deep as it can, down to level 2.
    await db.compactRange('z', 'z')
    await db.close()
  }
  const manifest = new Manifest(directory)
  await manifest.update()
  const tables = [...manifest.tables.values()].sort((a, b) => a.number - b.number)
  t.deepEqual(tables.map(({ level }) => level), [2, 2, 1, 1, 0, 0], `the levels, with SEEDS=${seed}`)
  return {
    layout: { tables, sequence: manifest.sequence },
    files: await Promise.all(tables.map(({ number }) => fs.readFile(join(directory, nameOf(number))))),
    entries: [...model].sort(([a], [b]) => a < b ? -1 : 1)
  }
}

/** 'right' or 'wrong', by what LevelDB reads from the staged image; or why it was given up. */
async function stage (location: string, { layout, files, entries }: Image): Promise<string> {
  const staged = await StagedImage.create(location, ClassicLevel as unknown as LevelDbClass, layout)
  try {
    for (const [i, { size }] of layout.tables.entries()) await staged.append(i, files[i]!.subarray(0, size), true)
    await staged.writeManifest(() => {})
    const images = join(location, 'quorum-level-images')
    const db = new ClassicLevel(join(images, (await fs.readdir(images))[0]!), { createIfMissing: false })
    const model = new Map(entries)
    const isRight = async (): Promise<boolean> => isDeepStrictEqual(
      [await db.getMany(keys), await db.iterator().all()],
      [keys.map(key => model.get(key)), entries]
    )
    const wasRight = await isRight()
    await db.compactRange('a', 'z')
    const outcome = wasRight && await isRight() ? 'right' : 'wrong'
    await db.close()
    return outcome
  } catch (error) {
    if (!(error instanceof Damage)) throw error
    return error.message
  } finally {
    await staged.remove(true)
  }
}

test('an offer with a flipped bit in any byte is given up, or reads right', { timeout }, async t => {
  const [random, location, isSampled] = [new Random(seed), await tempDirectory(t), sampler()]
  const image = await imageOf(t, random)
  const offer = encode({ type: 'offer', id: 1, isUnconfirmed: false, layout: image.layout })
  const factsOf = ({ tables }: ImageLayout): string =>
    tables.map(({ size, bounds }) => [size, ...bounds].join(' ')).join()
  const missed: string[] = []
  let refused = 0
  for (let at = 0; at < offer.length; at++) {
    const [flipped, bit] = [Uint8Array.from(offer), random.below(8)]
    if (!isSampled()) continue
    flipped[at]! ^= 1 << bit
    let message
    try {
      message = decode(flipped)
    } catch (error) {
      if (!(error instanceof WireError)) throw error
    }
    if (message?.type !== 'offer') continue
    const outcome = await stage(location, { ...image, layout: message.layout })
    if (outcome !== 'right') refused++
    const isFalse = factsOf(message.layout) !== factsOf(image.layout)
    if (outcome === 'wrong' || (outcome === 'right' && isFalse)) missed.push(`bit ${bit} of byte ${at}: ${outcome}`)
  }
  t.deepEqual(missed, [], 'no wrong size or bound is accepted, and no read is wrong')
  t.ok(refused > 0, `${refused} offers were decoded, and then given up`)
})

test('levels, the order of level 0 and the sequence number are checked against the tables', { timeout }, async t => {
  const [location, isSampled] = [await tempDirectory(t), sampler()]
  const image = await imageOf(t, new Random(seed))
  const { tables, sequence } = image.layout
  const withLayout = (change: Partial<ImageLayout>, files = image.files): Promise<string> =>
    stage(location, { ...image, files, layout: { ...image.layout, ...change } })
  const withLevel = (index: number, level: number): Promise<string> =>
    withLayout({ tables: tables.map((table, i): ImageTable => i === index ? { ...table, level } : table) })
  const swapped = <T>(list: readonly T[]): T[] => [...list.slice(0, 4), list[5]!, list[4]!]

  t.equal(await withLayout({}), 'right', 'the true offer')
  t.match(await withLayout({ sequence: sequence - 1 }), /after the last sequence number/)
  t.equal(await withLayout({ sequence: Number.MAX_SAFE_INTEGER }), 'right', 'a higher one does no harm')
  t.match(await withLevel(0, 1), /at level 1 overlap/)
  t.match(await withLevel(2, 3), /older version of a key above/, 'a table below its older versions')
  t.match(await withLayout({ tables: swapped(tables) }, swapped(image.files)), /older version of a key above/, 'level 0')
  t.equal(await withLevel(0, 6), 'right', 'a level that changes no order does no harm')
  for (const index of tables.keys()) {
    for (let level = 0; level < 7; level++) {
      if (isSampled()) t.notEqual(await withLevel(index, level), 'wrong', `table ${index} at level ${level}`)
    }
  }
})

test('an image in which a compaction has moved a newer version below an older one is given up', { timeout }, async t => {
  const location = await tempDirectory(t)
  const directory = await tempDirectory(t)
  // Each value fills a table of the least size, and the snapshot keeps both.
  const db = new ClassicLevel(directory, { maxFileSize: 2 ** 20, compression: false })
  await db.put('a1', 'o'.repeat(2 ** 20))
  await db.compactRange('z', 'z')
  const snapshot = db.snapshot()
  await db.put('a1', 'n'.repeat(2 ** 20))
  await db.compactRange('a', 'z')
  await snapshot.close()
  await db.close()
  const manifest = new Manifest(directory)
  await manifest.update()
  const tables = [...manifest.tables.values()].sort((a, b) => a.number - b.number)
  const files = await Promise.all(tables.map(({ number }) => fs.readFile(join(directory, nameOf(number)))))
  const withLevels = (...levels: number[]): Promise<string> => stage(location, {
    files,
    entries: [['a1', 'n'.repeat(2 ** 20)]],
    layout: { sequence: manifest.sequence, tables: tables.map((table, i) => ({ ...table, level: levels[i]! })) }
  })
  t.equal(tables.length, 2, 'the versions are in two tables')
  t.equal(await withLevels(2, 2), 'right', 'which is no overlap')
  t.match(await withLevels(3, 2), /older version of a key above/)
})
