import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { clients, secrets } from '../../../support/served.ts'
import { defer } from '../../../support/toolkit.ts'

test("a transaction's writes emit their events in order, whichever of them read first", { timeout: 120_000 }, async t => {
  const db = new MemoryLevel()
  const node = Replicator(db, { name: 'a', peers: [], minConsensus: 0, consistency: 'strong', writeTimeoutMs: 60_000 })
  defer(t, () => db.close())
  let emitted = ''
  db.on('write', ([{ value }]: any) => { emitted += value })
  const wrong: string[] = []
  // For each of four writes, one bit decides whether it reads, and one whether it has ended well before the next begins.
  for (let bits = 0; bits < 256; bits++) {
    emitted = ''
    await node.transaction(async tx => {
      for (let i = 0; i < 4; i++) {
        const written = tx.put('key', String(i), bits & (1 << i) ? { keepTtl: true } : {})
        if (bits & (16 << i)) await written.then(() => tx.get('key'))
      }
    })
    if (emitted !== '0123') wrong.push(`${bits}: ${emitted}`)
  }
  t.deepEqual(wrong, [])
})

test('transactions that share a commit emit their events in order', { timeout: 120_000 }, async t => {
  const db = new MemoryLevel()
  const node = Replicator(db, { name: 'a', peers: [], minConsensus: 0, consistency: 'strong', writeTimeoutMs: 60_000 })
  defer(t, () => db.close())
  const emitted: number[] = []
  db.on('write', ([{ key, value }]: any) => { if (key === 'count') emitted.push(Number(value)) })
  // For each of three transactions, one bit decides whether its first write reads, and one whether its second does.
  for (let bits = 0; bits < 64; bits++) {
    await Promise.all([0, 1, 2].map(i => node.transaction(async tx => {
      const count = Number(await tx.get('count') ?? 0)
      await tx.put(`${bits}/${i}`, '', bits & (1 << i) ? { ifAbsent: true } : {})
      await tx.get('count')
      await tx.put('count', String(count + 1), bits & (8 << i) ? { keepTtl: true } : {})
    })))
  }
  t.deepEqual(emitted, Array.from({ length: 3 * 64 }, (_, i) => i + 1))
})

test('writes that read outside a transaction emit their events in commit order', { timeout: 120_000 }, async t => {
  const db = new MemoryLevel()
  const node = Replicator(db, { name: 'a', peers: [], minConsensus: 0, consistency: 'strong', writeTimeoutMs: 60_000 })
  defer(t, () => db.close())
  await db.put('key', '0')
  let emitted = ''
  db.on('write', ([{ value }]: any) => { emitted = value })
  const wrong: string[] = []
  // For each of four concurrent calls, one bit decides whether it is a put or a transaction.
  for (let bits = 0; bits < 16; bits++) {
    await Promise.all([0, 1, 2, 3].map(i =>
      bits & (1 << i) ? db.put('key', String(1000 * bits + 100 * i), { keepTtl: true } as object) : node.increment('key')))
    const stored = await db.get('key')
    if (emitted !== stored) wrong.push(`${bits}: ${emitted}, but ${stored} is stored`)
  }
  t.deepEqual(wrong, [])
})

for (const place of ['node', 'wrapped sublevel', 'client']) {
  test(`${place}: the events of clears keep their place among those of writes`, { timeout: 120_000 }, async t => {
    const root = new MemoryLevel()
    defer(t, () => root.close())
    const node = Replicator<any>(place === 'wrapped sublevel' ? root.sublevel('whole') : root, { secret: secrets.members })
    serve(node, { clients })
    const client: any = place === 'client' ? connect({ secret: secrets.all, transport: () => node.createServer() }) : null
    defer(t, () => client?.close())
    const [owner, whole] = [client ?? node, client ?? node.db]
    const wrong: string[] = []
    for (const db of [whole, whole.sublevel('a'), whole.sublevel('b').sublevel('c').sublevel('d')]) {
      let emitted = ''
      db.on('write', () => { emitted += 'w' }).on('clear', () => { emitted += 'c' })
      await db.open()
      // Each of three calls is a clear, a plain put, or a put that reads. One more bit decides whether they are awaited.
      for (let digits = 0; digits < 54; digits++) {
        const kinds = [1, 3, 9].map(unit => Math.floor(digits / unit) % 3)
        emitted = ''
        await owner.transaction(async (tx: any) => {
          for (const kind of kinds) {
            const call = kind === 0 ? tx.clear({ db }) : tx.put('key', '', { db, keepTtl: kind === 2 })
            if (digits >= 27) await call
          }
        })
        if (emitted !== kinds.map(kind => kind === 0 ? 'c' : 'w').join('')) wrong.push(`${db.prefix} ${digits}: ${emitted}`)
      }
      db.removeAllListeners()
    }
    t.deepEqual(wrong, [])
  })
}
