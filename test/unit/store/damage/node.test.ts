/** One node on a real LevelDB directory, whose files are damaged before it starts or while it runs. */
import { cpSync, existsSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import type { DatabaseReplicator, ReplicatorError, ReplicatorOptions } from '../../../../index.ts'
import { intercept } from '../../../../lib/database/intercept.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { readChunk } from '../../../../lib/store/copy.ts'
import { acceptedKey, viewKey, promiseKey } from '../../../../lib/store/layout.ts'
import { crc32c } from '../../../../lib/wire/crc32c.ts'
import { defer, errorCode, tempDirectory } from '../../../support/toolkit.ts'
import { DelayingGate } from '../../database/delaying-gate.ts'
import {
  filesIn, fingerprint, flipBit, flipInside, flush, MANIFEST, overwrite, TABLE, valueOf, WRITE_AHEAD_LOG
} from './files.ts'

const timeout = 120_000
const keys = Array.from({ length: 300 }, (_, i) => `k${String(i).padStart(3, '0')}`)
const puts = keys.map(key => ({ type: 'put' as const, key, value: valueOf(key) }))

interface Running {
  readonly db: ClassicLevel
  readonly replicator: DatabaseReplicator<ClassicLevel>
  readonly errors: ReplicatorError[]
  readonly warnings: string[]
}

function wrap (t: Test, db: ClassicLevel, options: ReplicatorOptions = {}): Running {
  const errors: ReplicatorError[] = []
  const warnings: string[] = []
  const ignore = (): void => {}
  const logger = { debug: ignore, info: ignore, error: ignore, warn: (...args: unknown[]) => warnings.push(JSON.stringify(args)) }
  const replicator = Replicator(db, { logger, ...options })
  replicator.on('error', error => { errors.push(error as ReplicatorError) })
  defer(t, () => db.close())
  return { db, replicator, errors, warnings }
}

function start (t: Test, location: string, options?: ReplicatorOptions): Running {
  return wrap(t, new ClassicLevel(location, { compression: false }), options)
}

async function startLate (t: Test, location: string): Promise<Running> {
  const db = new ClassicLevel(location)
  await db.open()
  return wrap(t, db)
}

/** A running node that has `keys` in a table. */
async function filled (t: Test, options?: ReplicatorOptions): Promise<Running & { location: string }> {
  const location = join(await tempDirectory(t), 'db')
  const node = start(t, location, options)
  await node.db.batch(puts)
  await node.db.get('k000')
  await flush(node.db)
  return { ...node, location }
}

async function stopped (t: Test, options?: ReplicatorOptions): Promise<string> {
  const { db, location } = await filled(t, options)
  await db.close()
  return location
}

async function failureOf ({ replicator }: Running): Promise<string> {
  return await replicator.ready().then(() => 'ready', (error: ReplicatorError) => `${error.code}: ${error.message}`)
}

/** Gives the block that holds a key an unknown compression type, so that LevelDB itself cannot read it. */
function spoilBlock (location: string, key: string): void {
  const [path = ''] = filesIn(location, TABLE)
  const table = readFileSync(path)
  // The blocks end with the restart points 0, n and m, their count, and then the type.
  overwrite(path, table.indexOf(Buffer.of(3, 0, 0, 0, 0), table.indexOf(valueOf(key))) + 4, Uint8Array.of(9))
}

const faults: Array<[what: string, message: RegExp, damage: (location: string) => void]> = [
  ['a flipped bit in a table', /\d+\.ldb: its block at byte \d+ fails its checksum/, location => {
    flipInside(location, TABLE, valueOf('k007'))
  }],
  ['a missing CURRENT', /CURRENT is missing/, location => { rmSync(join(location, 'CURRENT')) }],
  ['a MANIFEST without its last byte', /MANIFEST-\d+ is truncated/, location => {
    const [path = ''] = filesIn(location, MANIFEST)
    truncateSync(path, statSync(path).size - 1)
  }]
]

for (const [what, message, damage] of faults) {
  test(`${what}: the database is not opened, and its files stay as they are`, { timeout }, async t => {
    const location = await stopped(t)
    damage(location)
    const before = fingerprint(location)
    for (const attempt of ['first', 'second']) {
      const node = start(t, location)
      const failure = await failureOf(node)
      t.match(failure, /^LEVEL_CORRUPTION: The store is damaged: /, `the ${attempt} start fails`)
      t.match(failure, message)
      t.deepEqual([node.replicator.status, node.db.status], ['failed', 'closed'])
      await node.replicator.close()
    }
    t.deepEqual(fingerprint(location), before)
  })
}

test('CURRENT is missing, and the database opens before it is wrapped: the error says what happened', { timeout }, async t => {
  const location = await stopped(t)
  const log = filesIn(join(location, 'quorum-level'), /\.log$/)
  rmSync(join(location, 'CURRENT'))
  for (const attempt of ['first', 'second']) {
    const node = await startLate(t, location)
    const failure = await failureOf(node)
    t.match(failure, /^LEVEL_CORRUPTION: .*LevelDB has made a new database and deleted the old tables/, attempt)
    t.doesNotMatch(failure, /Nothing was changed/)
    await node.db.close()
  }
  t.ok(log.length > 0 && log.every(path => existsSync(path)), "the node's own log is kept")
})

test('the MANIFEST is truncated, and the database opens before it is wrapped: the error says what happened', { timeout }, async t => {
  const { db, location } = await filled(t)
  await db.put('k007', 'newer')
  await flush(db)
  await db.close()
  const [path = ''] = filesIn(location, MANIFEST)
  truncateSync(path, statSync(path).size - 1)
  t.match(await failureOf(await startLate(t, location)), /^LEVEL_CORRUPTION: .*the MANIFEST was truncated, so LevelDB has deleted tables/)
})

test('tables that LevelDB deletes in the ordinary way, before it is wrapped, are no loss', { timeout }, async t => {
  const db = new ClassicLevel(await tempDirectory(t), { writeBufferSize: 64 * 1024 })
  defer(t, () => db.close())
  const random = new Random(1)
  const steps = [
    () => db.batch(puts),
    () => db.batch(puts),
    () => flush(db),
    () => db.compactRange('a', 'z'),
    // An iterator keeps tables that a compaction has replaced, so the next opening deletes them.
    () => db.iterator().next()
  ]
  const outcomes = new Set<string>()
  for (let opening = 0; opening < 15; opening++) {
    await db.open()
    for (let i = opening === 0 ? 20 : random.below(3); i > 0; i--) await random.pick(steps)()
    const node = wrap(t, db)
    outcomes.add(await failureOf(node))
    await node.replicator.release()
    for (let i = random.below(8); i > 0; i--) await random.pick(steps)()
    await db.close()
  }
  t.deepEqual([...outcomes], ['ready'])
})

test('damage stays known after a compaction has given it a valid checksum', { timeout }, async t => {
  const location = await stopped(t)
  flipInside(location, TABLE, valueOf('k007'))
  const first = await startLate(t, location)
  t.match(await failureOf(first), /^LEVEL_CORRUPTION/)
  await first.replicator.release()
  await first.db.put('k008', 'overlaps')
  await first.db.compactRange('a', 'z')
  await first.db.close()

  const second = start(t, location)
  t.match(await failureOf(second), /fails its checksum \(found earlier, and noted in .*damaged\)/)
  await second.replicator.close()

  await ClassicLevel.destroy(location)
  t.equal(await failureOf(await startLate(t, location)), 'ready', 'a new database in that place starts')
})

test('damage stays known without the old LOCK, until another database takes the place', { timeout }, async t => {
  const { db, location } = await filled(t)
  spoilBlock(location, 'k150')
  t.equal(await errorCode(db.get('k150')), 'LEVEL_CORRUPTION')
  await db.close()
  const isMarked = async (node: Running): Promise<boolean> => {
    const failure = await failureOf(node)
    await node.replicator.close()
    await node.db.close()
    return failure.includes('found earlier')
  }
  rmSync(join(location, 'LOCK'))
  t.ok(await isMarked(start(t, location)), 'LOCK is missing')
  t.ok(await isMarked(await startLate(t, location)), 'LOCK is new')

  const copy = join(await tempDirectory(t), 'copy')
  cpSync(location, copy, { recursive: true, filter: path => basename(path) !== 'LOCK' })
  t.ok(await isMarked(await startLate(t, copy)), 'a copy')
  await ClassicLevel.destroy(copy)
  t.equal(await failureOf(start(t, copy)), 'ready', 'no database')

  await ClassicLevel.destroy(location)
  const restored = new ClassicLevel(location)
  await restored.put('k', 'restored')
  await restored.close()
  t.equal(await failureOf(start(t, location)), 'ready', 'a younger database')
})

test('a power cut that takes the end of the info log is no damage', { timeout }, async t => {
  const { db, location } = await filled(t)
  // The iterator keeps the inputs of the compaction, so the next opening deletes them.
  await db.put('k007', 'newer')
  await flush(db)
  await db.iterator().next()
  await db.compactRange('a', 'z')
  await db.close()
  const log = readFileSync(join(location, 'LOG'), 'latin1')
  for (const line of [' Compacted ', ' Compacting ']) {
    const copy = join(await tempDirectory(t), 'copy')
    cpSync(location, copy, { recursive: true })
    truncateSync(join(copy, 'LOG'), log.indexOf(line))
    const node = await startLate(t, copy)
    t.match(readFileSync(join(copy, 'LOG'), 'latin1'), / Delete type=2 /)
    t.equal(await failureOf(node), 'ready', `LOG ends before${line}`)
  }
})

test('the manual has a way to start on a file that was put back', { timeout }, async t => {
  const { db, location, replicator } = await filled(t)
  const [path = ''] = filesIn(location, TABLE)
  const intact = readFileSync(path)
  spoilBlock(location, 'k150')
  t.equal(await errorCode(db.get('k150')), 'LEVEL_CORRUPTION')
  await db.close()
  writeFileSync(path, intact)
  t.equal(await errorCode(db.open()), 'LEVEL_DATABASE_NOT_OPEN')
  rmSync(join(location, 'quorum-level', 'damaged'))
  await db.open()
  await replicator.ready()
  t.equal(await db.get('k150'), valueOf('k150'))
})

test('after an early crash, a start checks more than the first tables', { timeout }, async t => {
  const location = await tempDirectory(t)
  const plain = new ClassicLevel(location, { compression: false })
  const large = 'x'.repeat(4 * 1024 * 1024)
  // Within a level, a start checks the newest tables first.
  await plain.batch(puts)
  await flush(plain)
  for (let i = 0; i < 2; i++) {
    await plain.batch(Array.from({ length: 4 }, (_, n) => ({ type: 'put', key: `z${i}${n}`, value: large })))
    await flush(plain)
  }
  await plain.close()
  flipInside(location, TABLE, valueOf('k007'))

  const db = new ClassicLevel(location)
  const { replicator } = wrap(t, db)
  t.equal(await errorCode(db.open()), 'resolved', 'an ordinary start leaves the rest to the scrub')
  await replicator.close()
  await db.close()
  rmSync(join(location, 'quorum-level', 'damaged'), { force: true })
  writeFileSync(join(location, 'quorum-level', '0123456789abcdef.run'), '')
  const node = start(t, location)
  t.equal(await errorCode(node.db.open()), 'LEVEL_DATABASE_NOT_OPEN')
  t.match(await failureOf(node), /^LEVEL_CORRUPTION/)
  await node.replicator.close()
  t.ok(existsSync(join(location, 'quorum-level', 'damaged')), 'and the next start knows')
})

for (const [name, key] of Object.entries({ vow: promiseKey, accepted: acceptedKey, view: viewKey })) {
  test(`a missing record '${name}' is noticed`, { timeout }, async t => {
    const location = await stopped(t)
    const plain = new ClassicLevel<Uint8Array>(location, { keyEncoding: 'view' })
    t.ok(await plain.has(key))
    await plain.del(key)
    await plain.close()
    t.match(await failureOf(start(t, location)), new RegExp(`^LEVEL_LOG_CORRUPT: .* record '${name}' is missing`))
  })
}

test("a start that LevelDB's log has lost is noticed", { timeout }, async t => {
  const location = await stopped(t)
  const { db, replicator } = start(t, location)
  await replicator.ready()
  await db.close()
  truncateSync(filesIn(location, WRITE_AHEAD_LOG)[0] as string, 0)
  t.match(await failureOf(start(t, location)), /^LEVEL_LOG_CORRUPT: .* record 'identity' is missing, or older/)
})

test('a damaged watermark, or that of an earlier database, stops nothing', { timeout }, async t => {
  const location = await stopped(t)
  const path = join(location, 'quorum-level', 'watermark')
  flipBit(path, readFileSync(path).indexOf('"start":') + 8, 3)
  const first = start(t, location)
  t.equal(await failureOf(first), 'ready')
  await first.db.close()
  await ClassicLevel.destroy(location)
  t.equal(await failureOf(start(t, location)), 'ready')
})

for (const release of ['this release', '0.4.0']) {
  test(`a restored copy of LevelDB's files opens beside a watermark of ${release}`, { timeout }, async t => {
    const [location, copy] = [await stopped(t, { log: 'store' }), await tempDirectory(t)]
    cpSync(location, copy, { recursive: true, filter: path => basename(path) !== 'quorum-level' })
    const later = start(t, location, { log: 'store' })
    await later.db.put('k007', 'later')
    await later.db.close()
    if (release === '0.4.0') {
      const path = join(location, 'quorum-level', 'watermark')
      const { origin, hasPeers, ...mark } = JSON.parse(readFileSync(path, 'utf8').split('\n')[0] as string)
      const json = JSON.stringify(mark)
      writeFileSync(path, `${json}\n${crc32c(Buffer.from(json)).toString(16).padStart(8, '0')}\n`)
      // The times of files are coarse.
      await sleep(20)
    }
    await ClassicLevel.destroy(location)
    cpSync(copy, location, { recursive: true, preserveTimestamps: true })
    const restored = start(t, location, { log: 'store' })
    t.equal(await restored.db.get('k007'), valueOf('k007'))
    t.match(restored.warnings.join(), /replaced by an older copy/)
    await restored.db.close()
    truncateSync(filesIn(location, WRITE_AHEAD_LOG)[0] as string, 0)
    t.match(await failureOf(start(t, location, { log: 'store' })), /^LEVEL_LOG_CORRUPT/, 'and is protected again')
  })
}

test('a watermark that was copied with its store still protects it', { timeout }, async t => {
  const [location, copy] = [await stopped(t), await tempDirectory(t)]
  const { db, replicator } = start(t, location)
  await replicator.ready()
  await db.close()
  cpSync(location, copy, { recursive: true })
  truncateSync(filesIn(copy, WRITE_AHEAD_LOG)[0] as string, 0)
  t.match(await failureOf(start(t, copy)), /^LEVEL_LOG_CORRUPT: .* record 'identity' is missing, or older/)
})

test("writes that LevelDB's log has lost are repeated, with a warning", { timeout }, async t => {
  const { db, location } = await filled(t)
  await db.put('late', valueOf('late'))
  await db.close()
  flipInside(location, WRITE_AHEAD_LOG, valueOf('late'))
  const node = start(t, location)
  t.equal(await node.db.get('late'), valueOf('late'))
  t.match(node.warnings.join(), /LevelDB skipped \d+ damaged bytes of its write-ahead log/)
})

test("a founder's data do not depend on LevelDB's log", { timeout }, async t => {
  const db = new ClassicLevel(await tempDirectory(t), { compression: false })
  await db.batch(puts)
  await wrap(t, db).replicator.ready()
  t.ok(filesIn(db.location, TABLE).some(path => readFileSync(path).includes(valueOf('k299'))))
})

const reads: Record<string, (node: Running) => unknown> = {
  get: ({ db }) => db.get('k150'),
  getSync: ({ db }) => db.getSync('k150'),
  getMany: ({ db }) => db.getMany(['k001', 'k150']),
  all: ({ db }) => db.iterator().all(),
  next: async ({ db }) => { for await (const key of db.keys()) if (key === 'k150') break },
  clear: ({ db }) => db.clear({ limit: 200 }),
  transaction: ({ replicator }) => replicator.transaction(tx => tx.get('k150')),
  digest: ({ replicator }) => replicator.digest()
}

for (const [name, read] of Object.entries(reads)) {
  test(`corruption that ${name} meets fails the node`, { timeout }, async t => {
    const node = await filled(t)
    spoilBlock(node.location, 'k150')
    t.notEqual(await errorCode(() => read(node)), 'resolved')
    t.equal(node.replicator.status, 'failed')
    t.deepEqual(node.errors.map(({ code }) => code), ['LEVEL_CORRUPTION'])
    t.match(node.errors[0]?.message ?? '', /^The store is damaged: Corruption: bad block type\. This node has stopped/)
  })
}

test('a node with a damaged store refuses even the reads that wait for nothing', { timeout }, async t => {
  const { db, location } = await filled(t, { reads: 'local' })
  spoilBlock(location, 'k150')
  await errorCode(db.get('k150'))
  for (const read of [() => db.get('k001'), () => db.getSync('k001'), () => db.keys({ limit: 1 }).all()]) {
    t.equal(await errorCode(read), 'LEVEL_CORRUPTION', String(read))
  }
})

test('reads in the turn of the wrapping honour the mark of damage', { timeout }, async t => {
  const finder = await filled(t)
  flipInside(finder.location, TABLE, valueOf('k007'))
  t.equal(await errorCode(finder.replicator.scrub()), 'LEVEL_CORRUPTION')
  await finder.db.close()

  const db = new ClassicLevel(finder.location)
  await db.open()
  t.notEqual(db.getSync('k007'), valueOf('k007'), 'LevelDB itself serves the damaged value')
  wrap(t, db)
  const early = [errorCode(() => db.getSync('k007')), errorCode(() => db.snapshot())]
  t.deepEqual(await Promise.all(early), ['LEVEL_CORRUPTION', 'LEVEL_CORRUPTION'])
})

test('a read that ends early still reports the block that LevelDB has skipped', { timeout }, async t => {
  const db = new ClassicLevel(await tempDirectory(t), { compression: false })
  const gate = new DelayingGate()
  const { store } = intercept(db, gate)
  gate.store = store
  defer(t, () => db.close())
  await db.open()
  const more = Array.from({ length: 2000 }, (_, i) => `m${i}`)
  await store.batch([...keys, ...more].map(key => ({ type: 'put', key: Buffer.from(key), value: Buffer.from(valueOf(key)) })), { sync: false })
  await store.flush()
  const count = async (limit: number): Promise<number> => {
    let found = 0
    for await (const chunk of store.keys({}, { limit }, 64)) found += chunk.length
    return found
  }
  t.deepEqual([await count(0), await count(200), await count(5000)], [0, 200, 2300], 'limits hold')

  spoilBlock(db.location, 'k150')
  t.equal(await count(20), 20, 'a read before the block succeeds')
  t.equal(await errorCode(count(200)), 'LEVEL_CORRUPTION', 'at a limit')
  t.equal(await errorCode(readChunk(store, new Uint8Array(0), 25_000)), 'LEVEL_CORRUPTION', 'when its caller leaves')
})
