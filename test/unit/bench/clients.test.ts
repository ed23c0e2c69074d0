import { Duplex } from 'node:stream'
import test from 'tape'
import { numberedKey } from '../../bench/processes/entries.ts'
import { Load } from '../../bench/processes/load.ts'
import { bytesField, readField } from '../../bench/processes/protobuf.ts'
import { RedisConnection } from '../../bench/processes/redis-connection.ts'
import { zipf } from '../../bench/processes/zipf.ts'

const timeout = 30_000

const outcome = (promise: Promise<unknown>): Promise<string> => promise.then(() => 'done', (error: Error) => error.message)

/** It answers each request with `reply`, a byte at a time. Null: it hangs up. */
function redis (reply: string | null): { connection: RedisConnection, requests: string[] } {
  const requests: string[] = []
  const socket = new Duplex({
    read () {},
    write (chunk: Buffer, _encoding, done) {
      requests.push(chunk.toString())
      if (reply === null) this.destroy()
      for (const character of reply ?? '') setImmediate(() => this.push(character))
      done()
    }
  })
  return { connection: new RedisConnection(socket), requests }
}

test('a write to Redis is one pipeline, with WAIT before WAITAOF', { timeout }, async (t) => {
  const { connection, requests } = redis('+OK\r\n:2\r\n*2\r\n:1\r\n:2\r\n')
  await connection.write(['SET', 'k', 'value'])
  await connection.write(['SET', 'k', 'value'])
  t.equal(requests.length, 2)
  t.ok(requests[0]!.startsWith('*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nvalue\r\n'))
  t.match(requests[0]!.replace(/[*$]\d+\r\n/g, '').replaceAll('\r\n', ' '), /^SET k value WAIT 2 \d+ WAITAOF 1 2 \d+ $/)
})

test('a write that Redis has not synced everywhere fails', { timeout }, async (t) => {
  const write = (reply: string | null): Promise<string> => outcome(redis(reply).connection.write(['SET', 'k', 'v']))
  t.match(await write('+OK\r\n:1\r\n*2\r\n:1\r\n:2\r\n'), /not synced/)
  t.match(await write('+OK\r\n:2\r\n*2\r\n:0\r\n:2\r\n'), /not synced/)
  t.match(await write('+OK\r\n:2\r\n*2\r\n:1\r\n:1\r\n'), /not synced/)
  t.match(await write('+OK\r\n:2\r\n-ERR unknown command\r\n'), /Redis answered: ERR unknown command/)
  t.match(await write(null), /closed/)
})

test('fields of Protocol Buffers, short and long', { timeout }, async (t) => {
  t.equal(bytesField(2, Buffer.from('a')).toString('hex'), '120161')
  t.equal(bytesField(1, Buffer.alloc(300)).toString('hex', 0, 3), '0aac02')
  const message = Buffer.concat([bytesField(1, Buffer.alloc(20_000)), Buffer.of(4 << 3, 0x96, 1), bytesField(5, Buffer.from('value'))])
  t.same([readField(message, 4), readField(message, 5)?.toString(), readField(message, 2)], [150, 'value', undefined])
})

test('keys are drawn in a Zipf distribution', { timeout }, async (t) => {
  const [keys, draws] = [100, 100_000]
  const pick = zipf(keys)
  const counts = new Array<number>(keys).fill(0)
  for (let i = 0; i < draws; i++) counts[pick(i / draws)]!++
  const ranked = [...counts].sort((a, b) => b - a)
  t.equal(counts.length, keys)
  t.ok(ranked.every((count, rank) => Math.abs(count - ranked[0]! / (rank + 1) ** 0.99) < 2))
  t.notSame(counts, ranked, 'the popular ones are not neighbours')
})

test('a load by count makes exactly so many operations, and counts only new entries', { timeout }, async (t) => {
  const store = new Map<string, string>()
  let reads = 0
  const { runLoad, fill } = new Load({
    put: async (key, value) => store.set(key, value),
    batch: async (entries) => { for (const { key, value } of entries) store.set(key, value) },
    async get (key) {
      reads++
      return store.get(key)
    }
  }).methods
  const spec = { concurrency: 16, valueBytes: 10 }
  t.same([await runLoad(spec, 50), await runLoad(spec, 0), store.size], [50, 0, 50])
  await fill({ entries: 20, valueBytes: 10, numbered: true })
  t.same([await runLoad({ ...spec, mix: { keys: 20, readShare: 0 } }, 100), reads, store.size], [0, 0, 70])
  t.same([await runLoad({ ...spec, mix: { keys: 20, readShare: 1 } }, 100), reads], [0, 100])
  store.delete(numberedKey(0))
  t.match(await outcome(runLoad({ ...spec, mix: { keys: 1, readShare: 1 } }, 1)), /was read as undefined/, 'a read that finds nothing fails')
})
