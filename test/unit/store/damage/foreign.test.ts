/** Directories that no node has used: they may be somebody's only copy, whatever is wrong with them. */
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import { join } from 'node:path'
import { mock } from 'node:test'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import type { ReplicatorError, ReplicatorOptions } from '../../../../index.ts'
import { diagnoseDirectory } from '../../../../lib/store/leveldb/diagnosis.ts'
import { masked } from '../../../../lib/store/leveldb/format.ts'
import { crc32c } from '../../../../lib/wire/crc32c.ts'
import { runCommand } from '../../../support/run-command.ts'
import { cluster, defer, tempDirectory } from '../../../support/toolkit.ts'
import { filesIn, fingerprint, flipInside, flush, MANIFEST, overwrite, TABLE, valueOf, WRITE_AHEAD_LOG } from './files.ts'

const timeout = 120_000
const KEEP = /Keep this directory: it may be the only copy/
const keys = Array.from({ length: 1000 }, (_, i) => `k${String(i).padStart(3, '0')}`)

/** A plain database with 300 keys in a table, and 700 in three blocks of its write-ahead log. */
async function plain (t: Test, location?: string): Promise<string> {
  const db = new ClassicLevel(location ?? join(await tempDirectory(t), 'db'), { compression: false })
  await db.batch(keys.slice(0, 300).map(key => ({ type: 'put', key, value: valueOf(key) })))
  await flush(db)
  for (const key of keys.slice(300)) await db.put(key, valueOf(key))
  await db.close()
  return db.location
}

async function start (t: Test, db: ClassicLevel, options: ReplicatorOptions = {}) {
  const warnings: string[] = []
  const logger = { debug () {}, info () {}, error () {}, warn: (text: string) => warnings.push(text) }
  const replicator = Replicator(db, { logger, ...options }).on('error', () => {})
  defer(t, () => db.close())
  const outcome = await replicator.ready().then(() => 'ready', (error: ReplicatorError) => `${error.code}: ${error.message}`)
  if (outcome !== 'ready') await db.close()
  return { db, outcome, warnings: warnings.join('\n') }
}

/** Gives the first block of the table another compression type, with a valid checksum. */
function recompress (location: string, type: number): void {
  const [path = ''] = filesIn(location, TABLE)
  const table = readFileSync(path)
  let end = 4096
  while (table.readUint32LE(end + 1) !== masked(crc32c(table.subarray(0, end + 1)))) end++
  table[end] = type
  table.writeUint32LE(masked(crc32c(table.subarray(0, end + 1))), end + 1)
  writeFileSync(path, table)
}

const current = (location: string): string => join(location, 'CURRENT')

const cases: Array<[what: string, kind: string, cause: RegExp, change: (location: string) => void]> = [
  ['zlib', 'compression', /another compression than Snappy \(type 4/, location => { recompress(location, 4) }],
  ['Zstandard', 'compression', /another compression than Snappy \(type 2/, location => { recompress(location, 2) }],
  ['CRLF', 'line-ending', /ends with CRLF/, location => {
    writeFileSync(current(location), readFileSync(current(location), 'utf8').replace('\n', '\r\n'))
  }],
  ['RocksDB', 'engine', /holds a RocksDB/, location => {
    writeFileSync(join(location, 'OPTIONS-000007'), '[Version]\n  rocksdb_version=9.10.0\n')
  }],
  ['Pebble', 'engine', /of Pebble/, location => {
    rmSync(current(location))
    writeFileSync(join(location, 'OPTIONS-000003'), '[Version]\n  pebble_version=0.1\n')
  }],
  ['Pebble without tables', 'engine', /of Pebble/, location => {
    for (const path of [current(location), ...filesIn(location, TABLE)]) rmSync(path)
    writeFileSync(join(location, 'marker.manifest.000001.MANIFEST-000001'), '')
  }],
  ...['OPTIONS-000003', 'IDENTITY', 'notes.txt'].map((name): typeof cases[number] => [
    `${name} and no CURRENT`, 'damage', /CURRENT is missing/, location => {
      rmSync(current(location))
      writeFileSync(join(location, name), 'of another store')
    }
  ]),
  ['a flipped bit', 'damage', /fails its checksum/, location => { flipInside(location, TABLE, valueOf('k007')) }],
  ['a missing MANIFEST', 'damage', /MANIFEST-\d+ is missing/, location => { rmSync(filesIn(location, MANIFEST)[0]!) }]
]

const roles: Record<string, ReplicatorOptions> = {
  member: {},
  autopilot: { name: 'a', autopilot: { members: 3 }, secret: 'the secret of this test' },
  observer: { role: 'observer', secret: 'the secret of this test' }
}

for (const [what, kind, cause, change] of cases) {
  test(`${what}: a node names the cause, says to keep the directory, and changes none of its files`, { timeout }, async t => {
    const location = await plain(t)
    change(location)
    const before = fingerprint(location)
    const findings = await diagnoseDirectory(location)
    t.same(findings.map(({ kind }) => kind), [kind])
    t.match(findings[0]!.message, cause)
    for (const [role, options] of Object.entries(roles)) {
      const { outcome } = await start(t, new ClassicLevel(location), options)
      t.match(outcome, /^LEVEL_CORRUPTION: /, role)
      t.match(outcome, cause)
      t.match(outcome, KEEP)
      t.doesNotMatch(outcome, kind === 'damage' ? /Delete/ : /Delete|damaged/)
    }
    if (kind !== 'damage') {
      const { code, stderr } = await runCommand(['dump', location])
      t.notEqual(code, 0, 'a dump fails')
      t.match(stderr, cause)
    }
    t.same(fingerprint(location), before)
    t.notOk(existsSync(join(location, 'quorum-level')), 'nothing bars a later start')
  })
}

test('a sound directory has no finding, even with a stray file or an unfinished record', { timeout }, async t => {
  const location = await plain(t)
  t.same(await diagnoseDirectory(join(location, 'missing')), [])
  t.same(await diagnoseDirectory(location), [])
  const [log = ''] = filesIn(location, WRITE_AHEAD_LOG)
  truncateSync(log, statSync(log).size - 20)
  writeFileSync(join(location, 'OPTIONS-1'), 'of the program')
  t.same(await diagnoseDirectory(location), [])
  const { outcome, warnings } = await start(t, new ClassicLevel(location))
  t.same([outcome, warnings], ['ready', ''])
})

test('a directory is not condemned either if it opens before it is wrapped', { timeout }, async t => {
  const [compressed, unopenable] = [await plain(t), await plain(t)]
  recompress(compressed, 4)
  const db = new ClassicLevel(compressed)
  await db.open()
  t.match((await start(t, db)).outcome, /another compression.*Keep this directory/)
  t.notOk(existsSync(join(compressed, 'quorum-level', 'damaged')))

  writeFileSync(current(unopenable), 'no newline')
  const opening = new ClassicLevel(unopenable)
  await Promise.resolve()
  t.match((await start(t, opening)).outcome, /This node has stopped, and keeps its data/)
})

test('a founder keeps that advice until it has a cluster', { timeout }, async t => {
  for (const [isAlone, advice] of [[false, KEEP], [true, /Delete the database of this node/]] as const) {
    const location = await plain(t)
    const db = new ClassicLevel(location)
    const replicator = Replicator(db, isAlone ? {} : { minConsensus: 1, secret: 'the secret of this test' })
    await (isAlone ? replicator.ready() : db.open())
    await db.close()
    rmSync(current(location))
    t.match((await start(t, new ClassicLevel(location))).outcome, advice)
  }
})

test('autopilot and observers do not set such a directory aside, even beside a working cluster', { timeout }, async t => {
  const logger = { debug () {}, info () {}, warn () {}, error () {} }
  const { a, start } = await cluster(t, { store: 'disk', minConsensus: 1, logger })
  const { cluster: id } = a.replicator.stats()
  for (const [name, options] of Object.entries({ d: { autopilot: { members: 3 }, cluster: id }, e: { role: 'observer' } } as const)) {
    const location = await plain(t, join(a.directory!, '..', name))
    flipInside(location, TABLE, valueOf('k007'))
    const before = fingerprint(location)
    const { replicator } = start(name, { minConsensus: undefined, ...options })
    t.match(await replicator.on('error', () => {}).ready().then(() => 'ready', String), KEEP)
    t.same(fingerprint(location), before)
  }
})

test("a hole in LevelDB's log is reported as a loss, which no node can repeat", { timeout }, async t => {
  const holes: Record<string, (location: string) => void> = {
    'a flipped bit': location => { flipInside(location, WRITE_AHEAD_LOG, valueOf('k400')) },
    'a block of zeros': location => { overwrite(filesIn(location, WRITE_AHEAD_LOG)[0]!, 0, new Uint8Array(32_768)) }
  }
  for (const [what, make] of Object.entries(holes)) {
    for (const isOpenFirst of [false, true]) {
      const location = await plain(t)
      make(location)
      t.same((await diagnoseDirectory(location)).map(({ kind }) => kind), ['log-hole'], what)
      t.match((await runCommand(['dump', location])).stderr, /lost for good/)
      const db = new ClassicLevel(location)
      if (isOpenFirst) await db.open()
      const { outcome, warnings } = await start(t, db)
      t.same([outcome, await db.get('k400'), await db.get('k999')], ['ready', undefined, valueOf('k999')])
      t.match(warnings, /lost for good/)
      t.doesNotMatch(warnings, /repeats/)
    }
  }
})

test('a read-only file system is named', { timeout }, async t => {
  const location = await plain(t)
  // As on Linux, where a recursive mkdir() reports ENOENT.
  const refuse = (code: string): never => { throw Object.assign(new Error(`${code}: mkdir`), { code }) }
  const mocks = [
    mock.method(fs, 'mkdir', async (path: string, options?: object) => existsSync(path)
      ? undefined
      : refuse(options === undefined ? 'EROFS' : 'ENOENT')),
    mock.method(fs, 'access', async () => refuse('EROFS'))
  ]
  defer(t, () => { for (const each of mocks) each.mock.restore() })
  t.same((await diagnoseDirectory(location)).map(({ kind }) => kind), ['read-only'])
  t.match((await start(t, new ClassicLevel(location))).outcome, /^LEVEL_STORE_FAILED: .*The file system is read-only/)
})

test('the commands that open a directory name the cause too', { timeout }, async t => {
  const archive = join(await tempDirectory(t), 'archive')
  mkdirSync(archive)
  for (const [what, kind, cause, change] of cases.filter(([, kind]) => kind === 'engine' || kind === 'line-ending')) {
    const location = await plain(t)
    change(location)
    const before = fingerprint(location)
    const { code, stderr } = await runCommand(['restore', archive, location])
    t.equal(code, 2, `${what}: ${kind}`)
    t.match(stderr, cause)
    t.same(fingerprint(location), before)
  }
})

test('a store that is not classic-level starts on files that LevelDB cannot read', { timeout }, async t => {
  const location = await tempDirectory(t)
  for (const name of ['IDENTITY', 'OPTIONS-000007', '000004.sst', 'MANIFEST-000005']) {
    writeFileSync(join(location, name), 'of RocksDB')
  }
  writeFileSync(current(location), 'MANIFEST-000005\n')
  // Like a binding of RocksDB for abstract-level 3, which needs no compatLevel().
  const db = Object.assign(new MemoryLevel(), { location, async compactRange () {} })
  db.supports.additionalMethods['compactRange'] = true
  t.equal((await start(t, db as never)).outcome, 'ready')
})
