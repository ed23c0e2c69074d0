import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator, ReplicatorError } from '../../../index.ts'
import { compareBytes } from '../../../lib/base/bytes.ts'
import { expiryStart } from '../../../lib/store/layout.ts'
import { allReady, createMember, createTrio, next, rejection, Switchboard, verdict } from './trio.ts'

const timeout = 30_000

test('a replicator is made with and without new', { timeout }, async (t) => {
  for (const make of [(db: MemoryLevel) => Replicator(db), (db: MemoryLevel) => new Replicator(db)]) {
    const db = new MemoryLevel()
    const replicator = make(db)
    t.ok(replicator instanceof Replicator, 'instanceof')
    t.equal(Object.getPrototypeOf(replicator), Replicator.prototype, 'prototype')
    t.equal(replicator.db, db)
    await replicator.ready()
    await db.put('a', '1')
    t.equal(await db.get('a'), '1')
    await replicator.close()
    await db.close()
  }
})

test('ready() rejects when the database cannot open', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const level = db as unknown as { _open (): Promise<void> }
  level._open = async () => { throw new Error('no such disk') }
  const replicator = Replicator(db)
  const error = await rejection(replicator.ready())
  t.equal(error?.code, 'LEVEL_STORE_FAILED')
  t.match(error?.message ?? '', /^The database could not be opened: no such disk\. /)
  t.equal(replicator.status, 'failed')
  for (const call of [() => replicator.leave(), () => replicator.removePeer('b'), () => replicator.recover(['a'])]) {
    t.equal(await rejection(call()), error, 'what changes a cluster rejects with the same')
  }
  await replicator.close()
  t.equal(replicator.status, 'closed')
})

test('that a database could not be opened is told also if it was wrapped meanwhile', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const level = db as unknown as { _open (): Promise<void> }
  let refuse = (): void => {}
  const begun = new Promise<void>(resolve => {
    level._open = async () => {
      await new Promise((_resolve, reject) => {
        refuse = () => { reject(new Error('another process has it')) }
        resolve()
      })
    }
  })
  await begun
  const replicator = Replicator(db)
  const errors: string[] = []
  replicator.on('error', error => { errors.push((error as ReplicatorError).code) })
  refuse()
  t.equal(await verdict(replicator.ready()), 'LEVEL_STORE_FAILED -')
  t.deepEqual([errors, replicator.status], [['LEVEL_STORE_FAILED'], 'failed'])
  await replicator.close()
})

test('a database that could not be opened keeps no port, and listens again when it is', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const level = db as unknown as { _open (options: object): Promise<void> }
  const { _open: open } = level
  let isFree = false
  level._open = async (options) => {
    if (!isFree) throw new Error('another process has it')
    await open.call(db, options)
  }
  const replicator = Replicator(db)
  const folder = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const path = join(folder, 'port')
  await replicator.listen({ path })
  t.equal(await verdict(replicator.ready()), 'LEVEL_STORE_FAILED -')
  await db.close()
  const other = createServer().listen(path)
  await once(other, 'listening')
  t.pass('its port is free')
  await new Promise(resolve => { other.close(resolve) })

  isFree = true
  await db.open()
  await replicator.ready()
  const socket = connect(path)
  await once(socket, 'connect')
  socket.destroy()
  await replicator.close()
})

test('a database that was never open is closed', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const replicator = Replicator(db)
  await db.close()
  t.equal(replicator.status, 'closed')
  await db.open()
  await replicator.ready()
  await replicator.close()
})

test('ready() rejects after close, and so does all that needs connections', { timeout }, async (t) => {
  const db = new MemoryLevel()
  const replicator = Replicator(db)
  await replicator.ready()
  await replicator.close()
  t.equal(await verdict(replicator.ready()), 'LEVEL_REPLICATOR_CLOSED -')
  t.equal(await verdict(replicator.listen(0)), 'LEVEL_REPLICATOR_CLOSED -')
  t.throws(() => { replicator.addPeer({ host: 'localhost', port: 3000 }) }, ReplicatorError)
  await db.close()
})

test('ready() rejects when the replicator fails, and tells why', { timeout }, async (t) => {
  const member = createMember(t, new Switchboard(), 1, [])
  member.disk.fail(new Error('disk full'))
  const error = await rejection(member.replicator.ready())
  t.equal(error?.code, 'LEVEL_STORE_FAILED')
  t.match(error?.message ?? '', /disk full/)
  t.equal(member.replicator.status, 'failed')
  t.equal(await verdict(member.replicator.ready()), 'LEVEL_STORE_FAILED -', 'a later call, too')
  t.equal(await verdict(member.db.put('a', '1')), 'LEVEL_STORE_FAILED aborted')
})

test('the statuses of a life, in order', { timeout }, async (t) => {
  const board = new Switchboard()
  const member = createMember(t, board, 1, [2])
  t.equal(member.replicator.status, 'opening')
  await next(member.replicator, 'reconnect')
  t.equal(member.replicator.status, 'notready')
  createMember(t, board, 2, [1])
  await member.replicator.ready()
  t.equal(member.replicator.status, 'ready')
  await member.replicator.close()
  t.equal(member.replicator.status, 'closed')
})

test('when the database closes, the replicator closes, and opens with it again', { timeout }, async (t) => {
  const trio = createTrio(t)
  const [a, b, c] = trio
  await allReady(trio)
  await a.db.put('before', '1')

  const events: string[] = []
  a.replicator.on('notready', () => { events.push('notready') })
  a.replicator.on('closed', () => { events.push('closed') })
  a.replicator.on('ready', () => { events.push('ready') })
  const others = [next(b.replicator, 'notready'), next(c.replicator, 'notready')]
  await a.db.close()
  t.deepEqual(events, ['notready', 'closed'])
  t.equal(a.replicator.status, 'closed')
  await Promise.all(others)
  t.pass('the others are not ready without it')

  // It waits until the member is back.
  const write = b.db.put('between', '2')
  await a.db.open()
  await allReady(trio)
  await write
  t.deepEqual(events, ['notready', 'closed', 'ready'])
  t.equal(a.replicator.status, 'ready')
  for (const { db } of trio) t.deepEqual(await db.getMany(['before', 'between']), ['1', '2'])
  await a.db.put('after', '3')
  t.equal(await c.db.get('after'), '3')
})

test('a closed database opens and closes again and again', { timeout }, async (t) => {
  const { db, replicator } = createMember(t, new Switchboard(), 1, [])
  for (let i = 0; i < 5; i++) {
    await db.open()
    await replicator.ready()
    await db.put(`key-${i}`, 'x')
    await db.close()
    t.equal(replicator.status, 'closed')
  }
  // Before it has recovered.
  await db.open()
  await db.close()
  await db.open()
  t.equal((await db.keys().all()).length, 5)
})

test('consistent reads of a closed database open again are consistent', { timeout }, async (t) => {
  const trio = createTrio(t)
  const [a, b] = trio
  await allReady(trio)
  await a.db.close()
  await a.db.open()
  await allReady(trio)
  for (let i = 0; i < 20; i++) {
    await b.db.put('k', String(i))
    t.equal(await a.db.get('k'), String(i))
  }
})

test('when the database closes while the node reads it, earlier writes settle', { timeout }, async (t) => {
  const db = new MemoryLevel<string, string>()
  const before = Replicator(db)
  await db.put('session', '1', { ttlMs: 1_000_000 })
  await before.release()

  // The node looks for such keys when it starts. Here, that takes until the database closes.
  const closing = once(db, 'closing')
  const level = db as unknown as { _iterator (options: { gte?: Uint8Array }): { _nextv (size: number): Promise<unknown[]> } }
  const { _iterator: open } = level
  level._iterator = options => {
    const iterator = open.call(db, options)
    const { _nextv: nextv } = iterator
    iterator._nextv = async size => {
      if (options.gte !== undefined && compareBytes(options.gte, expiryStart) === 0) await closing
      return await nextv.call(iterator, size)
    }
    return iterator
  }
  const replicator = Replicator(db)
  await replicator.ready()
  const write = verdict(db.put('a', '1'))
  await db.close()
  t.equal(await write, 'resolved')
})

test('a database closes at once, also while a chained batch of a sublevel waits for others', { timeout }, async (t) => {
  // If close() waited for the write to time out, the test would time out first.
  const { db, replicator } = createMember(t, new Switchboard(), 1, [2], { writeTimeoutMs: 2 * timeout })
  const sublevel = db.sublevel('s')
  await sublevel.open()
  const write = verdict(sublevel.batch().put('a', '1').write())
  await db.close()
  t.equal(await write, 'LEVEL_REPLICATOR_CLOSED aborted')
  t.equal(replicator.status, 'closed')
})

test('while a hook of its opening runs, a database is open', { timeout }, async (t) => {
  const db = new MemoryLevel<string, string>()
  const replicator = Replicator(db)
  let during: string[] = []
  db.hooks.postopen.add(async () => {
    await db.put('a', '1')
    during = await Promise.all([replicator.ready(), replicator.sync(), replicator.digest(), replicator.consistentSnapshot()].map(verdict))
  })
  await db.open()
  t.deepEqual(during, Array(4).fill('resolved'))
  await replicator.close()
  await db.close()
})
