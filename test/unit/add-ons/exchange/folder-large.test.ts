/** Deltas of several pieces, in directories and buckets. In real time: large files are compressed in other threads. */
import { mkdir, mkdtemp, readdir, rename, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import { seal } from '../../../../lib/add-ons/folders/seal.ts'
import { FILE_BYTES_MAX } from '../../../../lib/add-ons/exchange/folder/files.ts'
import type { Exchange, ExchangeOptions } from '../../../../lib/add-ons/exchange/index.ts'
import { exchange, s3 } from '../../../../lib/add-ons/exchange/index.ts'
import { credentials, serveBucket, strictBucketOf } from '../archive/s3-server.ts'
import { rejection } from '../../replicator/trio.ts'
import type { CodedError } from './folder-sites.ts'
import { linkErrorOf, systemError, WatchedFolder } from './folder-sites.ts'

const timeout = 60_000
const NAME = '0123456789abcdef.qlx'
/** Enough for three pieces or more. */
const large = Array.from({ length: 10 }, (_, i): [string, string] => [`k${i + 10}`, String(i % 10).repeat(300_000)])

class Site {
  readonly db = new MemoryLevel<string, string>()
  readonly errors: CodedError[] = []
  readonly #replicator = Replicator(this.db)
  readonly #site: string
  #sync: Exchange | null = null

  constructor (t: Test, site: string) {
    this.#site = site
    t.teardown(async () => {
      await this.#sync?.close()
      await this.#replicator.close()
      await this.db.close()
    })
  }

  async fill (): Promise<this> {
    await this.db.batch(large.map(([key, value]) => ({ type: 'put', key, value })))
    return this
  }

  join (folder: ExchangeOptions['folder'], options: Partial<ExchangeOptions> = {}): Exchange {
    const onError = (error: Error): void => { this.errors.push(error) }
    return (this.#sync = exchange(this.#replicator, { db: this.#replicator.db, name: 'test', site: this.#site, folder, intervalMs: 10, onError, ...options }))
  }

  async hasAll (): Promise<boolean> {
    return JSON.stringify(await this.db.iterator().all()) === JSON.stringify(large)
  }
}

async function until (condition: () => boolean): Promise<void> {
  while (!condition()) await sleep(5)
}

async function directoryOf (t: Test): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  t.teardown(async () => { await rm(directory, { recursive: true, maxRetries: 5 }) })
  return directory
}

/** A folder with one large delta, whose writer is gone. */
async function filledFolder (t: Test): Promise<WatchedFolder> {
  const folder = new WatchedFolder()
  const sync = (await new Site(t, 'writer').fill()).join(folder)
  await sync.flush()
  await sync.close()
  return folder
}

test('a large delta counts only when all its files are there, and its head is written last', { timeout }, async (t) => {
  const folder = await filledFolder(t)
  const parts = folder.namesOf('create').map(name => name.slice(16))
  t.ok(parts.length > 3)
  t.deepEqual(parts, [...parts.slice(1).map((_, i) => `-${i}.qlx`), '.qlx'])
  folder.late.add(folder.all[1] as string)
  folder.calls.length = 0
  const b = new Site(t, 'b')
  const sync = b.join(folder)
  await until(() => folder.namesOf('list').length > 2)
  t.match(String(await rejection(sync.flush({ timeoutMs: 100 }))), /cannot be imported yet/)
  t.deepEqual([await b.db.keys().all(), folder.namesOf('read')], [[], folder.all.slice(-1)])
  folder.late.clear()
  await sync.flush()
  t.ok(await b.hasAll())
})

test('an interrupted import goes on with its next piece', { timeout }, async (t) => {
  const folder = await filledFolder(t)
  folder.before = (call, name) => { if (call === 'read' && name.endsWith('-2.qlx')) throw systemError('ETIMEDOUT') }
  const b = new Site(t, 'b')
  const first = b.join(folder)
  await until(() => b.errors.length > 0)
  await first.close()
  t.deepEqual(await b.db.keys().all(), [])
  folder.before = () => {}
  folder.calls.length = 0
  // With a short interval, the site would also read pieces to scrub them.
  await b.join(folder, { intervalMs: 60_000 }).flush()
  t.deepEqual(folder.namesOf('read').filter(name => name.includes('-')), folder.all.slice(2, -1))
  t.ok(await b.hasAll())
})

for (const fate of ['torn', 'lost']) {
  test(`a piece is ${fate}: the delta is sent again, and its files go`, { timeout }, async (t) => {
    const folder = new WatchedFolder()
    const writer = (await new Site(t, 'a').fill()).join(folder, { intervalMs: 60_000 })
    await writer.flush()
    await writer.flush()
    const old = folder.all
    if (fate === 'torn') folder.tear(old[2] as string)
    else folder.files.delete(old[2] as string)
    const b = new Site(t, 'b')
    const reader = b.join(folder)
    await until(() => b.errors.length > 0)
    t.deepEqual(await b.db.keys().all(), [], 'nothing has changed')
    t.equal(b.errors.some(({ message }) => message.includes(old[2] as string)), fate === 'torn')
    while (folder.all.some(name => old.includes(name))) await writer.flush()
    await reader.flush()
    t.deepEqual([await b.hasAll(), linkErrorOf(reader)], [true, null])
  })
}

test('an upload survives a failed piece, and leaves nothing on a full disk', { timeout }, async (t) => {
  const folder = new WatchedFolder()
  folder.trouble = name => name.endsWith('-2.qlx') ? 'fail' : 'none'
  const a = await new Site(t, 'a').fill()
  const sync = a.join(folder)
  await until(() => a.errors.length > 0)
  t.deepEqual(folder.namesOf('delete').slice(0, 2), folder.namesOf('create').slice(0, 2))
  let failures = 2
  folder.trouble = name => name.endsWith('-2.qlx') && failures-- > 0 ? 'fail' : 'none'
  await sync.flush()
  t.equal(new Set(folder.all.map(name => name.slice(0, 16))).size, 1)
  t.ok(folder.namesOf('create').filter(name => name === folder.all[2]).length > 1, 'the same piece was tried again')
})

/** Opens the application, and closes it once the folder has taken two files. The third is left half-written. */
async function useBriefly (db: MemoryLevel, folder: WatchedFolder, write: () => Promise<void>, key?: string) {
  const replicator = Replicator(db)
  await write()
  let [created, isCut] = [0, false]
  folder.before = (call, name) => {
    if (call === 'create' && ++created > 2 && !isCut) {
      isCut = true
      folder.files.set(name, Uint8Array.of(1))
    }
    if (isCut) throw systemError('ENOTCONN')
  }
  const sync = exchange(replicator, { db: replicator.db, name: 'test', site: 'a', folder, ...key && { key }, intervalMs: 10, onError: () => {} })
  let isFlushed = null as boolean | null
  const flushed = sync.flush({ timeoutMs: 10_000 }).then(() => { isFlushed = true }, () => { isFlushed = false })
  await until(() => isFlushed !== null || (isCut && linkErrorOf(sync) !== null))
  await sync.close()
  await flushed
  await replicator.release()
  folder.before = () => {}
  return isFlushed === true
}

for (const change of ['nothing', 'the data', 'the key']) {
  test(`an upload continues after each restart, while ${change} changes`, { timeout }, async (t) => {
    const [db, folder] = [new MemoryLevel(), new WatchedFolder()]
    t.teardown(() => db.close())
    const photos = Array.from({ length: 18 }, (_, i) => `photo ${i + 10}`)
    const keyOf = (start: number): string | undefined => change === 'the key' && start > 1 ? 'ab'.repeat(32) : undefined
    const write = async (start: number): Promise<void> => {
      if (start === 0) await db.batch(photos.map(key => ({ type: 'put', key, value: key.repeat(40_000) })))
      if (start === 0 || change !== 'the data') return
      await db.put(photos[0] as string, `edit ${start}`)
      await db.del(photos[start] as string)
      await db.del(photos.at(-start) as string)
      await db.put(`note ${start}`, '')
    }
    let start = 0
    while (start < 8 && !await useBriefly(db, folder, () => write(start), keyOf(start))) start++
    t.ok(start > 2 && start < 8, `finished in start ${start}`)
    const b = new Site(t, 'b')
    const key = keyOf(start)
    await b.join(folder, key === undefined ? {} : { key }).flush()
    // The released database shows the replicator's records, too.
    const written = await db.iterator({ lt: 'z' }).all()
    t.ok(written.length > 9 && JSON.stringify(await b.db.iterator().all()) === JSON.stringify(written), 'all has arrived')
    t.deepEqual(b.errors, [])
  })
}

test('a large delta waits for one that is arriving, but not for ever', { timeout }, async (t) => {
  const folder = new WatchedFolder()
  let pieces = 0
  folder.before = call => { if (call === 'list' && pieces < 30) folder.files.set(NAME.replace('.', `-${pieces++}.`), Uint8Array.of(1)) }
  const a = await new Site(t, 'a').fill()
  a.join(folder)
  await until(() => pieces >= 5)
  pieces = 30
  t.deepEqual(folder.namesOf('create'), [])
  await until(() => folder.namesOf('create').some(name => !name.includes('-')))
  t.deepEqual(a.errors, [])
})

test('a directory on a disk that is unmounted for a while', { timeout }, async (t) => {
  const [a, b] = [await new Site(t, 'a').fill(), new Site(t, 'b')]
  const directory = await directoryOf(t)
  const [disk, away] = [join(directory, 'disk'), join(directory, 'away')]
  await mkdir(disk)
  const sync = a.join(join(disk, 'exchange'))
  await sync.flush()
  const names = await readdir(join(disk, 'exchange'))
  await rename(disk, away)
  await until(() => linkErrorOf(sync) !== null)
  t.match(linkErrorOf(sync) ?? '', /mount its disk/)
  await rename(away, disk)
  await sync.flush()
  await b.join(join(disk, 'exchange')).flush()
  t.deepEqual([await b.hasAll(), linkErrorOf(sync), await readdir(join(disk, 'exchange'))], [true, null, names])
})

test('a directory that has vanished is an error until it is back, and is not made again', { timeout }, async (t) => {
  const site = new Site(t, 'a')
  const directory = await directoryOf(t)
  const [folder, away] = [join(directory, 'exchange'), join(directory, 'away')]
  const sync = site.join(folder)
  await site.db.put('1', '')
  await sync.flush()
  await rename(folder, away)
  await site.db.put('2', '')
  await until(() => /has vanished: bring it back/.test(linkErrorOf(sync) ?? ''))
  t.equal((await rejection(sync.flush({ timeoutMs: 300 })))?.code, 'LEVEL_TIMEOUT')
  t.deepEqual(await readdir(directory), ['away'])
  await rename(away, folder)
  await sync.flush()
  t.deepEqual([linkErrorOf(sync), (await readdir(folder)).length], [null, 2])
})

test('a file that is too large, or expands too far, is refused', { timeout }, async (t) => {
  const sites = [new Site(t, 'a'), new Site(t, 'b')] as const
  const [huge, packed] = [await directoryOf(t), await directoryOf(t)]
  await writeFile(join(huge, NAME), '')
  await truncate(join(huge, NAME), 2 ** 32)
  await writeFile(join(packed, NAME), await seal(NAME, new Uint8Array(FILE_BYTES_MAX), null))
  for (const [site, directory] of [[sites[0], huge], [sites[1], packed]] as const) {
    const error = await rejection(site.join(directory).flush())
    t.deepEqual([error?.code, error?.message.includes(NAME), await readdir(directory)], ['LEVEL_TOO_LARGE', true, [NAME]])
  }
})

test('two sites and a bucket', { timeout }, async (t) => {
  const [a, b] = [await new Site(t, 'a').fill(), new Site(t, 'b')]
  const folder = s3({ bucket: 'backups', prefix: 'exchange/', endpoint: await serveBucket(t), credentials })
  const options = { key: 'ab'.repeat(32), intervalMs: 60_000 }
  const writer = a.join(folder, options)
  await writer.flush()
  const torn = (await folder.list()).find(name => name.endsWith('-0.qlx')) as string
  await folder.create(torn, (await folder.read(torn)).subarray(1))
  const reader = b.join(folder, { ...options, intervalMs: 10 })
  await until(() => b.errors.some(({ code }) => code === 'LEVEL_EXCHANGE_DAMAGED'))
  for (const sync of [writer, reader]) await sync.flush()
  t.deepEqual([await b.hasAll(), (await folder.list()).includes(torn)], [true, false])
  await b.db.clear({ gt: 'k10' })
  for (const sync of [reader, writer]) await sync.flush()
  t.deepEqual(await a.db.keys().all(), ['k10'])
  await folder.create(NAME, new Uint8Array(FILE_BYTES_MAX + 1))
  t.match(String(await rejection(reader.flush())), /gives more than \d+ bytes/)
})

test('two sites and a bucket that refuses overwrites, and loses each reply', { timeout }, async (t) => {
  const [a, b] = [await new Site(t, 'a').fill(), new Site(t, 'b')]
  const bucket = await strictBucketOf(t, await serveBucket(t), () => true)
  const folder = s3({ bucket: 'backups', endpoint: bucket.endpoint, credentials })
  for (const site of [a, b]) await site.join(folder, { key: 'ab'.repeat(32), intervalMs: 60_000 }).flush()
  t.deepEqual([await b.hasAll(), a.errors, b.errors, bucket.refused > 1], [true, [], [], true])
})

test('invalid options are refused at once', { timeout }, async (t) => {
  const site = new Site(t, 'a')
  const folder = new WatchedFolder()
  t.throws(() => site.join({} as never), /'folder' must be/)
  t.throws(() => site.join(folder, { key: 'short' }), /'key' must be 32 bytes/)
  t.throws(() => site.join(folder, { intervalMs: '1' as never }), TypeError)
  for (const intervalMs of [0, NaN, Infinity]) t.throws(() => site.join(folder, { intervalMs }), RangeError)
  t.deepEqual(folder.calls, [])
  await site.join(folder).flush()
})
