import { cpSync, mkdirSync, readFileSync, renameSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import type { DatabaseOptions } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { TableChecker } from '../../../../lib/store/leveldb/checker.ts'
import { Damage } from '../../../../lib/store/leveldb/format.ts'
import { uncompress } from '../../../../lib/store/leveldb/snappy.ts'
import { scaled } from '../../../support/tier.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'
import { filesIn, flipBit, flush, MANIFEST, overwrite, TABLE, valueOf } from './files.ts'

const timeout = 120_000

async function open (t: Test, options: DatabaseOptions<string, string> = {}): Promise<ClassicLevel> {
  const db = new ClassicLevel(join(await tempDirectory(t), 'db'), options)
  defer(t, () => db.close())
  await db.open()
  return db
}

async function fill (db: ClassicLevel, prefix: string, count: number, value = valueOf): Promise<void> {
  await db.batch(Array.from({ length: count }, (_, i) => ({ type: 'put', key: prefix + i, value: value(prefix + i) })))
}

/** The number of tables that passed, null for an unknown store, or what is damaged. */
async function verdict (location: string, onRead: (bytes: number) => void = () => {}): Promise<number | string | null> {
  const checker = new TableChecker(location)
  try {
    const tables = await checker.survey()
    let passed = 0
    for (const table of tables ?? []) if (await checker.check(table, onRead)) passed++
    return tables === null ? null : passed
  } catch (error) {
    if (error instanceof Damage) return error.message
    throw error
  }
}

for (const compression of [true, false]) {
  test(`a flipped bit is found anywhere in a table, ${compression ? 'with' : 'without'} compression`, { timeout }, async t => {
    const db = await open(t, { compression, blockSize: 1024 })
    await fill(db, 'users/', 600, key => JSON.stringify({ key, name: valueOf(key, 8), padding: 'x'.repeat(40) }))
    await flush(db)
    await db.close()
    t.equal(await verdict(db.location), 1, 'the intact table passes')

    const [path = ''] = filesIn(db.location, TABLE)
    const { size } = statSync(path)
    const random = new Random(1)
    // The footer has 48 bytes: two block handles, padding that nothing reads, and 8 bytes of magic.
    const padding = size - 8 - readFileSync(path).subarray(-48, -8).reverse().findIndex(byte => byte !== 0)
    const positions = [
      ...Array.from({ length: scaled(200) }, () => random.below(size - 48)),
      // The Bloom filter and the indexes.
      ...Array.from({ length: scaled(200) }, () => size - 49 - random.below(2000)),
      ...Array.from({ length: 48 }, (_, i) => size - 48 + i).filter(at => at < padding || at >= size - 8)
    ]
    const missed: number[] = []
    for (const at of positions) {
      const bit = random.below(8)
      flipBit(path, at, bit)
      if (!/^\d+\.ldb: /.test(String(await verdict(db.location)))) missed.push(at)
      flipBit(path, at, bit)
    }
    t.deepEqual(missed, [], `of ${positions.length} flips`)
  })
}

test('zeroed, truncated and missing tables are named', { timeout }, async t => {
  const db = await open(t)
  await fill(db, 'k', 500)
  await flush(db)
  await db.close()
  const [path = ''] = filesIn(db.location, TABLE)
  renameSync(path, path.replace('.ldb', '.sst'))
  t.equal(await verdict(db.location), 1, 'a table may have the older extension')
  renameSync(path.replace('.ldb', '.sst'), path)
  overwrite(path, 8192, new Uint8Array(4096))
  t.match(String(await verdict(db.location)), /^\d{6}\.ldb: its block at byte \d+ fails its checksum$/)
  truncateSync(path, 10_000)
  t.match(String(await verdict(db.location)), /^\d{6}\.ldb: it is truncated$/)
  rmSync(path)
  t.match(String(await verdict(db.location)), /^\d{6}\.ldb is missing$/)
})

test('a large block is read in small steps, and damage at its end is found', { timeout }, async t => {
  const db = await open(t)
  const value = valueOf('large', 3_000_000)
  await db.put('large', value)
  await flush(db)
  const reads: number[] = []
  t.equal(await verdict(db.location, bytes => { reads.push(bytes) }), 1)
  t.ok(Math.max(...reads) <= 256 * 1024, 'no read is larger than 256 KiB')
  const total = reads.reduce((sum, bytes) => sum + bytes)
  t.ok(total >= value.length && total < 1.1 * value.length, `it reads each byte about once: ${total}`)
  flipBit(filesIn(db.location, TABLE)[0] as string, value.length - 10)
  t.match(String(await verdict(db.location)), /block at byte 0 fails/)
})

test('a database that writes and compacts meanwhile is never blamed', { timeout }, async t => {
  // Long keys make records of the MANIFEST that span its blocks.
  const db = await open(t, { writeBufferSize: 64 * 1024 })
  const long = 'k'.repeat(5000)
  const state = { isWriting: true }
  const writing = (async () => {
    for (let round = 0; round < 30 + scaled(200); round++) {
      await fill(db, `${long}${round % 7}/`, 20)
      if (round % 10 === 9) await db.compactRange('a', 'z')
    }
  })().finally(() => { state.isWriting = false })

  const follower = new TableChecker(db.location)
  const verdicts = new Set<string>()
  while (state.isWriting) {
    const found = await verdict(db.location)
    verdicts.add(typeof found === 'number' ? 'passed' : String(found))
    for (const table of await follower.tables() ?? []) await follower.check(table, () => {})
  }
  await writing
  t.deepEqual([...verdicts], ['passed'])

  await fill(db, 'last', 10)
  await flush(db)
  const before = await follower.tables() ?? []
  await fill(db, 'last', 10)
  await db.compactRange('a', 'z')
  await db.close()
  const results = await Promise.all(before.map(table => follower.check(table, () => {})))
  t.ok(results.includes(false), 'a table that a compaction has deleted is skipped')
  const listed = (await follower.tables() ?? []).map(({ number }) => number).sort()
  t.deepEqual(listed, (await new TableChecker(db.location).survey())?.map(({ number }) => number).sort())
})

test('with a damaged MANIFEST, the checker objects whenever LevelDB would lose data', { timeout }, async t => {
  const db = await open(t)
  for (const prefix of ['a', 'b', 'a', 'c']) {
    await fill(db, prefix, 20)
    await flush(db)
  }
  await db.close()
  const { size } = statSync(filesIn(db.location, MANIFEST)[0] as string)
  const random = new Random(2)
  const faults: Array<(path: string) => void> = [
    path => { truncateSync(path, random.below(size)) },
    path => { flipBit(path, random.below(size), random.below(8)) },
    path => { overwrite(path, random.below(size), new Uint8Array(size)) }
  ]
  const counts = { objected: 0, lost: 0 }
  for (let i = 0; i < scaled(150); i++) {
    const copy = `${db.location}-${i}`
    cpSync(db.location, copy, { recursive: true })
    faults[i % faults.length]?.(filesIn(copy, MANIFEST)[0] as string)
    if (typeof await verdict(copy) === 'string') {
      counts.objected++
      continue
    }
    const opened = new ClassicLevel(copy)
    const keys = await opened.open().then(() => opened.keys().all(), () => null)
    await opened.close()
    if (keys !== null && keys.length < 60) counts.lost++
  }
  t.equal(counts.lost, 0)
  t.ok(counts.objected > scaled(100), `it objected ${counts.objected} times`)
})

test('what a crash leaves is no damage', { timeout }, async t => {
  const db = await open(t)
  await fill(db, 'a', 20)
  await flush(db)
  await db.close()
  const [manifest = ''] = filesIn(db.location, MANIFEST)
  const whole = readFileSync(manifest)
  writeFileSync(join(db.location, '000099.ldb'), 'half a table')
  writeFileSync(join(db.location, '000098.log'), '')
  for (const tail of [whole.subarray(0, 3), whole.subarray(0, 12), Buffer.alloc(100)]) {
    writeFileSync(manifest, Buffer.concat([whole, tail]))
    t.equal(await verdict(db.location), 1, `an unlisted table, and ${tail.length} bytes of an unfinished record`)
  }
})

test('directories of other stores are skipped', { timeout }, async t => {
  const directory = await tempDirectory(t)
  t.equal(await verdict(join(directory, 'missing')), null)
  mkdirSync(join(directory, 'other'))
  writeFileSync(join(directory, 'data.mdb'), 'x')
  t.equal(await verdict(directory), null)
  for (const name of ['IDENTITY', '000004.sst', 'MANIFEST-000005']) writeFileSync(join(directory, name), 'of RocksDB')
  writeFileSync(join(directory, 'CURRENT'), 'MANIFEST-000005\n')
  t.equal(await verdict(directory), null)
})

test('Snappy: literals, overlapping copies of each width, and malformed input', { timeout }, async t => {
  const text = (...bytes: number[]): string => Buffer.from(uncompress(Uint8Array.from(bytes))).toString()
  const ab = [1 << 2, 97, 98]
  t.equal(text(7, ...ab, (1 << 2) | 1, 2), 'abababa')
  t.equal(text(5, ...ab, (2 << 2) | 2, 1, 0), 'abbbb')
  t.equal(text(3, ...ab, 3, 2, 0, 0, 0), 'aba')
  t.equal(text(70, 60 << 2, 69, ...Buffer.alloc(70, 'x')), 'x'.repeat(70))
  for (const bytes of [[3, ...ab], [1, ...ab], [6, ...ab, 1, 3], [6, ...ab, 1, 0], [6, ...ab, 1]]) {
    t.throws(() => text(...bytes), Damage)
  }
})
