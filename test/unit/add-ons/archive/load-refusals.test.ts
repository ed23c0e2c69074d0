import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { isDeepStrictEqual } from 'node:util'
import { gzipSync } from 'node:zlib'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { dump, load } from '../../../../lib/add-ons/archive/index.ts'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { deskOf, startNode } from '../../../support/admin.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { alone } from './one-node.ts'

const timeout = 60_000

test('load() refuses to change a queue that existed before, and no other', { timeout }, async (t) => {
  // Their keys come before and after those of the registry, in several batches.
  for (const name of ['mails', 'reports']) {
    const [from, { db }] = [alone(t), alone(t)]
    const add = (): Promise<unknown> => queue(from.replicator, name).add('x'.repeat(300_000))
    for (let i = 0; i < 3; i++) await add()
    const first = await text(dump(from.replicator))
    await add()
    const [all, own] = [await text(dump(from.replicator)), await text(dump(from.db.sublevel(name)))]
    for (const into of [db, db.sublevel('south')]) {
      t.equal(await load(into, first), await load(into, first), 'the same load can be repeated')
      const before = await db.iterator().all()
      t.match(await load(into, all).then(String, String), new RegExp(`write over the queue '(south > )?${name}'`))
      t.deepEqual(await db.iterator().all(), before)
    }
    t.equal(await errorCode(load(db.sublevel(name), own)), 'LEVEL_HAS_DATA')
    t.equal(await load(db, [{ key: '!orders!!done!1', value: '' }]), 1)
    await Promise.all([db.sublevel(name).clear(), db.sublevel('quorum-level.queues').del(name)])
    await load(db, all)
    t.deepEqual(await db.sublevel(name).iterator().all(), await from.db.sublevel(name).iterator().all(), 'once it is deleted')
  }
})

test('a load that was cut at any entry can be repeated, unless the queue has come into use', { timeout }, async (t) => {
  const { pipe } = await deskOf(t)
  const from = alone(t)
  // Their keys come before and after those of the registry, and each job fills a batch.
  for (const name of ['mails', 'reports', 'mails', 'reports']) await queue(from.replicator, name).add('x'.repeat(300_000))
  await from.db.put('user/1', 'ann')
  const lines = await Array.fromAsync(dump(from.replicator))
  const expected = await from.db.iterator().all()
  const { db, replicator, node } = await startNode(t)
  const ways: Record<string, (text: string) => Promise<boolean>> = {
    'load()': text => load(db, text).then(() => true, () => false),
    'the command': async text => (await pipe(text, `load ${node} - -y`)).code === 0
  }
  for (const [way, loads] of Object.entries(ways)) {
    const wrong: number[] = []
    for (const cut of lines.keys()) {
      await db.clear()
      const outcomes = [await loads(`${lines.slice(0, cut).join('')}{"key":`), await loads(lines.join(''))]
      if (!isDeepStrictEqual([outcomes, await db.iterator().all()], [[false, true], expected])) wrong.push(cut)
    }
    t.deepEqual(wrong, [], way)
    await db.clear()
    const jobs = lines.flatMap((line, i) => line.startsWith('{"key":"!reports!!due!') ? i : [])
    await loads(`${lines.slice(0, jobs[1]! + 1).join('')}{"key":`)
    t.equal((await db.sublevel(['reports', 'due']).keys().all()).length, 1, 'the cut is within the queue')
    await queue(replicator, 'reports').add('new')
    t.notOk(await loads(lines.join('')), 'a producer has used it since')
  }
})

test('the command finds a queue in a file before its first write', { timeout }, async (t) => {
  const [{ run, folder }, { db, replicator, node }] = await Promise.all([deskOf(t), startNode(t)])
  await queue(replicator, 'mails').add('hello')
  const entries = [...'abc'].map(key => ({ key, value: 'x'.repeat(400_000) })).concat({ key: '!mails!!due!x', value: '' })
  await writeFile(join(folder, 'dump'), JSON.stringify(entries))
  t.match((await run(`load ${node} ${join(folder, 'dump')} -y`)).stderr, /queue 'mails'.*LEVEL_HAS_DATA/)
  t.equal(await db.get('a'), undefined)
})

test('a load refuses an entry with an unknown member', { timeout }, async (t) => {
  const [{ pipe }, { db, node }] = await Promise.all([deskOf(t), startNode(t)])
  for (const value of ['RVVS', 'x'.repeat(300_000)]) {
    const entries = [{ key: 'a', flags: 0, value }]
    t.match(await load(db, entries).then(String, String), /^SyntaxError: line 1 has the unknown member 'flags'.*base64/)
    t.match((await pipe(JSON.stringify(entries), `load ${node} - -y`)).stderr, /unknown member 'flags'/)
  }
  t.deepEqual(await db.keys().all(), [])
})

test('load() names gzip', { timeout }, async (t) => {
  const bytes = gzipSync('{"key":"a","value":"1"}\n')
  for (const pieces of [bytes, bytes.toString(), [...bytes].map(byte => Uint8Array.of(byte))]) {
    t.match(await load(new MemoryLevel(), pieces).then(String, String), /^SyntaxError: .*gzip/)
  }
})
