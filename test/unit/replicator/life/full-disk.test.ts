import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import test from 'tape'
import type { ReplicatorOptions } from '../../../../index.ts'
import { Replicator } from '../../../../index.ts'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import type { Environment } from '../../../../lib/base/env.ts'
import { isFullDisk } from '../../../../lib/base/shortage.ts'
import { RoomWatcher } from '../../../../lib/replicator/life/room-watcher.ts'
import { defer, errorCode, eventually, manual, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 60_000
const MIB = 2 ** 20
const silent = { debug () {}, info () {}, warn () {}, error () {} }
const options = { log: 'store', logger: silent } as const

type Method = (...args: unknown[]) => Promise<unknown>

/** A LevelDB that neither opens nor writes while `disk.isFull`. */
function database (t: Test, location: string, storeOptions = {}) {
  const disk = { isFull: false }
  const db = new ClassicLevel<string, string>(location, storeOptions)
  const refuseWhenFull = (object: object, name: string): void => {
    const method = Reflect.get(object, name) as Method
    Reflect.set(object, name, async (...args: unknown[]) => {
      if (disk.isFull) throw new Error('IO error: 000003.log: No space left on device')
      return await method.apply(object, args)
    })
  }
  for (const name of ['_open', '_batch']) refuseWhenFull(db, name)
  const chain = Reflect.get(db, '_chainedBatch') as () => object
  Reflect.set(db, '_chainedBatch', () => {
    const batch = chain.call(db)
    refuseWhenFull(batch, '_write')
    return batch
  })
  defer(t, () => db.close())
  return { db, disk }
}

async function node (t: Test, more: ReplicatorOptions = {}, storeOptions = {}) {
  const { db, disk } = database(t, await tempDirectory(t), storeOptions)
  const replicator = Replicator(db, { ...options, ...more })
  await db.put('key', 'value')
  return { db, disk, replicator }
}

test('calls and feeds outlast a full disk, and iterators and snapshots are closed', { timeout }, async t => {
  const { db, disk, replicator } = await node(t, { writeTimeoutMs: 30_000, readTimeoutMs: 30_000 })
  replicator.on('error', error => { t.error(error) })
  const [iterator, snapshot] = [db.iterator(), db.snapshot()]
  await iterator.next()
  const feed = replicator.changes()[Symbol.asyncIterator]()
  await feed.next()
  const change = feed.next()

  disk.isFull = true
  t.equal(await errorCode(db.put('refused', 'value')), 'LEVEL_STORE_FAILED')
  t.equal(replicator.status, 'notready')
  t.match(replicator.stats().waitingFor, /^the disk is full.*No space left/)
  t.equal(db.getSync('key'), 'value', 'local reads go on')
  const waiting = db.put('later', 'value')
  disk.isFull = false
  await waiting
  t.deepEqual(await db.getMany(['key', 'later']), ['value', 'value'])
  t.match(JSON.stringify((await change).value), /"later"/, 'the feed goes on')
  await feed.return?.()
  t.equal(await errorCode(iterator.next()), 'LEVEL_ITERATOR_NOT_OPEN')
  t.equal(await errorCode(db.get('key', { snapshot })), 'LEVEL_SNAPSHOT_NOT_OPEN')
})

test('a start on a full disk waits for room', { timeout }, async t => {
  const { db, disk } = database(t, await tempDirectory(t))
  disk.isFull = true
  const replicator = Replicator(db, { ...options, writeTimeoutMs: 30_000 })
  await db.open()
  await eventually(() => replicator.stats().waitingFor.includes('the disk is full'))
  disk.isFull = false
  await replicator.ready()
  await db.put('key', 'value')
  t.equal(await db.get('key'), 'value')
})

test('a program that makes room only after a failure, and reopens the database, gets its event', { timeout }, async t => {
  const { db, disk, replicator } = await node(t, { writeTimeoutMs: 300 })
  let failures = 0
  const recovered = new Promise<void>(resolve => {
    replicator.on('error', async (error: Error & { code?: string }) => {
      if (error.code !== 'LEVEL_STORE_FAILED' || replicator.status !== 'failed') return
      // The first attempt is in vain.
      const hasRoom = ++failures === 2
      await db.close()
      disk.isFull = !hasRoom
      await db.open()
      if (hasRoom) resolve()
    })
  })
  disk.isFull = true
  await errorCode(db.put('refused', 'value'))
  await recovered
  t.equal(await db.get('key'), 'value')
})

test('a store that is shared stays failed', { timeout }, async t => {
  const { db, disk, replicator } = await node(t, {}, { multithreading: true })
  replicator.on('error', () => {})
  disk.isFull = true
  t.equal(await errorCode(db.put('refused', 'value')), 'LEVEL_STORE_FAILED')
  t.equal(replicator.status, 'failed')
  t.doesNotMatch(replicator.stats().waitingFor, /by itself/)
})

test('with little room, restarts become rare; with new room, the next comes at once', async t => {
  let [now, free] = [0, 0]
  const room = { free: async () => free, isFull: async () => free < MIB, takesWrites: async () => free >= MIB, async deleteSpares () {} }
  const watcher = new RoomWatcher({ now: () => now } as Environment, () => room)
  /** Each restart finds the disk full at once. */
  async function restartsIn (ms: number): Promise<number> {
    let count = 0
    for (const end = now + ms; now < end; now += 500) {
      if (!await watcher.hasRoom()) continue
      count++
      watcher.onFull()
    }
    return count
  }
  watcher.onFull()
  t.equal(await restartsIn(600_000), 0, 'none without room')
  free = 2 * MIB
  t.equal(await restartsIn(70_000), 8)
  t.equal(await restartsIn(600_000), 10)
  t.notOk(await watcher.hasRoom())
  free = 12 * MIB
  t.ok(await watcher.hasRoom())
})

test('a full disk is told by the reason of an error, and never by an fsync', t => {
  for (const reason of ['No space left on device', 'Disk quota exceeded', 'Disc quota exceeded', 'Quota exceeded']) {
    t.ok(isFullDisk(new Error('wrapped', { cause: new Error(`IO error: /db/000005.ldb: ${reason}`) })), reason)
  }
  t.notOk(isFullDisk(new Error('IO error: /No space left on device/000005.log: Input/output error')))
  t.ok(isFullDisk(Object.assign(new Error(), { code: 'EDQUOT', syscall: 'write' })))
  t.notOk(isFullDisk(Object.assign(new Error(), { code: 'ENOSPC', syscall: 'fdatasync' })))
  t.end()
})

/** A failed node with a sublevel, a worker and the recipe that reopens it, whose disk has just got room again. */
async function failedWithRecipe (t: Test, storeOptions = {}) {
  const { db, disk, replicator } = await node(t, { writeTimeoutMs: 3000 }, storeOptions)
  const pauses: Array<() => void> = []
  const setTimeout = (resume: () => void): void => { pauses.push(resume) }
  await manual('docs/reference/replicator.md').run('reopen', { r: replicator, db, setTimeout })
  const [users, mails] = [db.sublevel('users'), queue(replicator, 'mails')]
  const workers: string[] = []
  const work = (name: string): unknown => mails.work(async () => { workers.push(name) }, { onError () {} })
  work('first')
  await users.put('ann', '1')
  disk.isFull = true
  await errorCode(db.put('refused', 'value'))
  await eventually(() => pauses.length > 0)
  disk.isFull = false

  async function endPause (): Promise<void> {
    for (const resume of pauses) resume()
    await new Promise(setImmediate)
    await eventually(() => replicator.status === 'ready')
  }
  async function workerOfNewJob (): Promise<string> {
    await mails.add({})
    return await eventually(() => workers[0])
  }
  return { replicator, users, work, endPause, workerOfNewJob }
}

test('the recipe for a failed disk leaves a healed node alone', { timeout }, async t => {
  const { replicator, users, endPause, workerOfNewJob } = await failedWithRecipe(t)
  await eventually(() => replicator.status === 'ready')
  await endPause()
  t.equal(await workerOfNewJob(), 'first')
  t.equal(await users.get('ann'), '1')
})

test('after that recipe has reopened a node, sublevels and workers need a new start', { timeout }, async t => {
  const { users, work, endPause, workerOfNewJob } = await failedWithRecipe(t, { multithreading: true })
  await endPause()
  t.equal(await errorCode(users.get('ann')), 'LEVEL_DATABASE_NOT_OPEN')
  await users.open()
  t.equal(await users.get('ann'), '1')
  work('second')
  t.equal(await workerOfNewJob(), 'second')
})

test('while the node restarts, reads and writes each keep their own timeout', { timeout }, async t => {
  const { db, disk } = await node(t, { writeTimeoutMs: 30_000, readTimeoutMs: 50 })
  disk.isFull = true
  t.equal(await errorCode(db.put('refused', 'value')), 'LEVEL_STORE_FAILED')
  const calls = [errorCode(db.put('later', 'value')), errorCode(db.get('key'))]
  await Promise.race(calls)
  disk.isFull = false
  t.deepEqual(await Promise.all(calls), ['resolved', 'LEVEL_TIMEOUT'])
})
