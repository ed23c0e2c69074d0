import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { dump, load } from '../../../../lib/add-ons/archive/index.ts'
import { acquire } from '../../../../lib/add-ons/lock/index.ts'
import { servedCluster } from '../../../support/served.ts'
import { rejection } from '../../replicator/trio.ts'

const timeout = 30_000

async function textOf (lines: AsyncIterable<string>): Promise<string> {
  let text = ''
  for await (const line of lines) text += line
  return text
}

test('a database as lines of JSON, and back', { timeout }, async (t) => {
  const db = new MemoryLevel<string, Uint8Array>({ valueEncoding: 'view' })
  const replicator = Replicator(db)
  t.teardown(async () => { await replicator.close(); await db.close() })
  await db.put('a', Buffer.from('\ufeffäöü "\n\\'))
  await db.put('b', new Uint8Array([0xff, 0, 1]))
  await db.put('c', new Uint8Array(0))
  const text = await textOf(dump(replicator))
  t.equal(text, '{"key":"a","value":"\ufeffäöü \\"\\n\\\\"}\n{"key":"b","value":{"base64":"/wAB"}}\n{"key":"c","value":""}\n')
  t.equal(await textOf(dump(db, { gt: 'a', lt: 'c' })), text.split('\n')[1] + '\n')

  const copy = new MemoryLevel<string, Uint8Array>({ valueEncoding: 'view' })
  const bytes = Buffer.from(text)
  t.equal(await load(copy, [bytes.subarray(0, 21), bytes.subarray(21, 60), bytes.subarray(60)]), 3, 'cut in the middle of a letter')
  t.deepEqual(await copy.iterator().all(), await db.iterator().all())
  for (const line of ['no', '{"key":"a"}', '{"key":1,"value":"1"}', 'null']) {
    t.match(String(await rejection(load(copy, [`{"key":"x","value":"1"}\n${line}`]))), /SyntaxError: line 2/)
  }
  const saved = Buffer.from('{"key":"a","value":"café"}\r\n{"key":"b","value":"ü"}', 'latin1')
  t.match(String(await rejection(load(copy, [saved.subarray(0, 22), saved.subarray(22)]))), /line 1 is not in UTF-8: save the file in UTF-8/)
  t.match(String(await rejection(load(copy, [Buffer.from('{"key":"ä","value":"1"}\r\n{"key":"b","'), saved.subarray(-10)]))), /line 2 is not in UTF-8/)
})

test('a file of another program keeps its text', { timeout }, async (t) => {
  const numbers = ['12345678901234567890', '1.10', '1e999', '-0', '{"id":9007199254740993,"2":[1.0,{}],"1":"a \\" , }\\\\"}', 'true', 'null']
  for (const number of numbers) {
    const db = new MemoryLevel()
    await load(db, `{"value":[1],"key":{"value":2},\n"v\\u0061lue" : ${number.replace(/,"/g, ' ,\t"')} , "key":"a"}`)
    t.equal(await db.get('a'), number)
  }
})

test('load: entries, or a file as a whole', { timeout }, async (t) => {
  const db = new MemoryLevel<string, string>()
  t.equal(await load(db, Buffer.from('{"key":"a","value":"1"}\n{"key":"b","value":"2"}')), 2)
  t.equal(await load(db, [{ key: 'c', value: '3' }, { key: Buffer.from('d'), value: Buffer.from('4') }, { key: 'e', value: { n: 5 } }]), 3)
  t.deepEqual(await db.iterator().all(), [['a', '1'], ['b', '2'], ['c', '3'], ['d', '4'], ['e', '{"n":5}']])
  t.match(String(await rejection(load(db, [{ key: 'f', value: '6' }, { key: 'g' } as never]))), /line 2 is not like/)
})

test('load: bytes as any program writes them, and none that are damaged', { timeout }, async (t) => {
  const db = new MemoryLevel<string, Uint8Array>({ valueEncoding: 'view' })
  for (const base64 of ['/wAB/w==', '/wAB/w', '_wAB_w', '/wAB\\r\\n/w==']) {
    await load(db, `{"key":"a","value":{"base64":"${base64}"}}`)
    t.deepEqual([...await db.get('a') ?? []], [255, 0, 1, 255], base64)
  }
  for (const base64 of ['not base64!', '/wAB/', '/w==/w==']) {
    t.match(String(await rejection(load(db, `{"key":"b","value":{"base64":"${base64}"}}`))), /line 1 has damaged base64/, base64)
  }
  t.equal(await db.get('b'), undefined)
})

test('what a replicator keeps for itself is not dumped', { timeout }, async (t) => {
  const db = new MemoryLevel<string, string>()
  const replicator = Replicator(db)
  await db.put('a', '1')
  await replicator.release()
  t.ok((await db.keys().all()).length > 1)
  t.equal(await textOf(dump(db)), '{"key":"a","value":"1"}\n')
})

test('more than one write may have is loaded in several', { timeout }, async (t) => {
  const db = new MemoryLevel<string, string>()
  const replicator = Replicator(db)
  t.teardown(async () => { await replicator.close(); await db.close() })
  const lines = Array.from({ length: 1000 }, (_, i) => `${JSON.stringify({ key: `${i}`, value: 'x'.repeat(18_000) })}\n`)
  t.equal(await load(db, lines), 1000)
  t.equal((await db.keys().all()).length, 1000)
})

test('a lock that is held is not dumped, and what looks like one is', { timeout }, async (t) => {
  const db = new MemoryLevel<string, string>()
  const replicator = Replicator(db, { level: 2 })
  t.teardown(async () => { await replicator.close(); await db.close() })
  await acquire(replicator, 'nightly/job')
  t.equal((await db.keys().all()).length, 1)
  await db.sublevel('locks').put('front door', 'shut')
  t.equal(await textOf(dump(replicator)), '{"key":"!locks!front door","value":"shut"}\n')
})

test('dump() exports only the sublevel in `db`, and refuses options that it would ignore', { timeout }, async (t) => {
  const db = new MemoryLevel<string, string>()
  const replicator = Replicator(db)
  t.teardown(async () => { await replicator.close(); await db.close() })
  const [ann, bob] = [db.sublevel('ann'), db.sublevel('bob')]
  await Promise.all([ann.put('a', '1'), ann.put('b', '2'), ann.sublevel('old').put('c', '3'), bob.put('a', '4')])
  const keysOf = async (lines: AsyncIterable<string>): Promise<string> => [...(await textOf(lines)).matchAll(/"key":"(.*?)"/g)].map(([, key]) => key).join()
  for (const source of [replicator, db]) {
    t.equal(await keysOf(dump(source, { db: ann })), '!old!c,a,b')
    t.equal(await keysOf(dump(source, { db: ann, gt: 'a' })), 'b')
    t.equal(await keysOf(dump(source, { db: ann.sublevel('old') })), 'c')
    t.equal(await keysOf(dump(source, { reverse: true, limit: 1 } as object)), '!bob!a')
    for (const wrong of [{ db: new MemoryLevel().sublevel('ann') }, { db: 'ann' }, { db: null }, { sublevel: ann }, { prefix: 'a' }, ann, 'ann']) {
      t.match(String(await rejection(textOf(dump(source, wrong as object)))), /^TypeError: .*option/)
    }
  }
  t.match(String(await rejection(textOf(dump(ann, { db: bob })))), /a sublevel of it/)
})

test("the dump of a client's sublevel has the TTLs of that sublevel", { timeout }, async (t) => {
  const db = (await servedCluster(t)).client()
  const outer = db.sublevel('outer')
  const inner = outer.sublevel('inner')
  // Each level has the same keys, with other TTLs.
  for (const [i, level] of [db, outer, inner].entries()) {
    await level.put('expires', '1', { ttlMs: (i + 1) * 3_600_000 } as object)
    await level.put('stays', '1', level === db ? { ttlMs: 3_600_000 } as object : {})
  }
  const hoursOf = async (lines: AsyncIterable<string>) => (await textOf(lines)).trim().split('\n')
    .map(line => JSON.parse(line)).map(({ key, ttlMs }) => [key, ttlMs && Math.round(ttlMs / 3_600_000)])
  t.deepEqual(await hoursOf(dump(inner, { ttl: true })), [['expires', 3], ['stays', undefined]], 'a nested sublevel keeps its TTLs')
  t.deepEqual(await hoursOf(dump(db, { db: outer, gte: 'a', ttl: true })), [['expires', 2], ['stays', undefined]], 'so does the sublevel in `db`')
})
