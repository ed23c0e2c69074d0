/** Writers that outlive their process, on real stores and in the real shared memory. */
import { cp, readdir, readlink, rm, symlink, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import type { ExchangeOptions } from '../../../../lib/add-ons/exchange/index.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { sharedMemoryTickets } from '../../../../lib/replicator/shared-memory-tickets.ts'
import { Random } from '../../../../lib/tools/sim/index.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'
import { seedsOr } from '../../../support/seeds.ts'

const timeout = 120_000
const isLinux = process.platform === 'linux'

/** A site that stays, and a job that writes one new key in each run. */
async function setUp (t: Test, courier: 'folder' | 'streams') {
  const top = await tempDirectory(t)
  const [hubDb, folder, path] = [new MemoryLevel<string, string>(), join(top, 'folder'), join(top, 'db')]
  const problems: string[] = []
  const onError = ({ message }: Error) => { problems.push(message) }
  const hub = exchange(Replicator(hubDb), { db: hubDb, onError, ...courier === 'folder' && { folder } })
  const tickets = sharedMemoryTickets(path)!
  defer(t, async () => { await Promise.all([hubDb.close(), tickets.redeem('default')]) })
  const route: ExchangeOptions = courier === 'folder' ? { folder } : { peers: [(await hub.listen({ host: '127.0.0.1', port: 0 })).address!] }
  const written: string[] = []
  const run = async ({ writes = true, isOnline = true, db = new ClassicLevel<string, string>(path) } = {}) => {
    await db.open()
    const replicator = Replicator(db)
    const sync = exchange(replicator, { db: replicator.db, onError, ...isOnline && route })
    if (writes) await db.put(written[written.push(`key ${written.length + 100}`) - 1]!, 'v')
    if (isOnline) for (const each of [sync, hub, sync]) await each.flush()
    // Listing the conflicts gives the writes their versions, and needs no link.
    else await Array.fromAsync(sync.conflicts())
    const result = { writers: sync.stats().writers, keys: await db.keys().all() }
    await replicator.release()
    await db.close()
    return result
  }
  /** `withMemory`: the ticket comes back too, and no clock shows it. */
  const snapshot = async (withMemory: boolean) => {
    const [image, ticket] = [join(await tempDirectory(t), 'image'), await tickets.redeem('default')]
    if (ticket !== null) await tickets.issue('default', ticket.text)
    await cp(path, image, { recursive: true })
    return async () => {
      await rm(path, { recursive: true })
      await cp(image, path, { recursive: true })
      if (withMemory && ticket !== null) await tickets.issue('default', ticket.text)
    }
  }
  return { run, snapshot, written, problems, hubDb, path }
}

for (const courier of ['folder', 'streams'] as const) {
  test(`${courier}: a job keeps its writer while the other side confirms it`, { timeout }, async t => {
    if (!isLinux) return t.equal(sharedMemoryTickets('db'), null)
    const { run, problems } = await setUp(t, courier)
    const writers: number[] = []
    for (const how of [{}, {}, { writes: false }, {}, { isOnline: false }, {}, {}]) writers.push((await run(how)).writers)
    t.same([writers, problems], [[1, 1, 1, 1, 2, 3, 3], []])
  })

  test(`${courier}: no write is lost when a stopped job's machine is rolled back`, { timeout }, async t => {
    if (!isLinux) return t.equal(sharedMemoryTickets('db'), null)
    for (const seed of seedsOr(1, 1)) {
      const { run, snapshot, written, problems, hubDb } = await setUp(t, courier)
      const random = new Random(seed)
      await run()
      for (const [withMemory, isOnline] of [[true, true], [true, false], [false, true]] as const) {
        const rollBack = await snapshot(withMemory)
        for (let left = 1 + random.below(2); left > 0; left--) await run()
        await rollBack()
        for (let left = 1 + random.below(2); left > 0; left--) await run({ isOnline })
        t.same([(await run()).keys, await hubDb.keys().all(), problems], [written, written, []], `seed ${seed}`)
      }
    }
  })
}

test('a database object does not keep a writer that another process has resumed', { timeout }, async t => {
  if (!isLinux) return t.equal(sharedMemoryTickets('db'), null)
  const { run, snapshot, written, hubDb, path } = await setUp(t, 'folder')
  const db = new ClassicLevel<string, string>(path)
  await run({ db })
  t.equal((await run({ db, isOnline: false })).writers, 1, 'otherwise it does, and asks nobody')
  await run({ db })
  const rollBack = await snapshot(false)
  await run()
  await rollBack()
  await run({ db, isOnline: false })
  t.same([(await run({ db })).keys, await hubDb.keys().all()], [written, written])
})

test('one caller gets a ticket, which is fresh only if the clocks agree with it', { timeout }, async t => {
  if (!isLinux) return t.equal(sharedMemoryTickets('db'), null)
  const store = await tempDirectory(t)
  const tickets = sharedMemoryTickets('db', store)!
  await tickets.issue('x', 'old')
  await tickets.issue('x', 'a b')
  t.equal(await sharedMemoryTickets('clone', store)!.redeem('x'), null)
  t.same((await Promise.all([tickets.redeem('x'), tickets.redeem('x')])).filter(Boolean), [{ text: 'a b', isFresh: true }])
  const cases = { 'the wall clock was set': [0, 5000], 'the link was restored': [5000, 5000] } as const
  for (const [name, [wallMs, monotonicMs]] of Object.entries(cases)) {
    await tickets.issue('x', 'text')
    const link = join(store, (await readdir(store))[0]!)
    const [wall, monotonic] = (await readlink(link)).split(' ').map(Number)
    await unlink(link)
    await symlink(`${wall! - wallMs} ${monotonic! - monotonicMs} text`, link)
    t.same(await tickets.redeem('x'), { text: 'text', isFresh: false }, name)
  }
  t.equal(await sharedMemoryTickets('db', join(store, 'missing'))!.issue('x', 'text'), false)
})
