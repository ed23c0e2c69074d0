import { setTimeout as delay } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { ReadAccount } from '../../../../lib/add-ons/serve/read-budget.ts'
import { defer, eventually } from '../../../support/toolkit.ts'

const timeout = 120_000

test('a secret keeps one share of the read budget across update()', { timeout }, async t => {
  // On a busy machine, slow turns would throttle connections, and so shift the shares.
  const { throttle } = ReadAccount.prototype
  ReadAccount.prototype.throttle = () => {}
  defer(t, () => { ReadAccount.prototype.throttle = throttle })
  const store: any = new MemoryLevel()
  const get = store._get.bind(store)
  const held: Array<{ tenant: string, release: () => void }> = []
  let mode: 'plain' | 'held' | 'empty' = 'plain'
  store._get = async (key: Uint8Array, options: object) => {
    const tenant = /^!(\w+)!large$/.exec(Buffer.from(key).toString())?.[1]
    if (mode === 'plain' || tenant === undefined) return await get(key, options)
    if (mode === 'held') await new Promise<void>(resolve => { held.push({ tenant, release: resolve }) })
  }
  const node = Replicator(store, { secret: 'the secret of the members' })
  defer(t, () => node.close())
  const grantOf = (sublevel: string) => ({ secret: `the secret of the tenant ${sublevel}`, sublevel })
  const clients = ['lone', 'many'].map(grantOf)
  const server = serve(node, { clients })
  const dbs = []
  for (const tenant of ['lone', 'many', 'many', 'many', 'many']) {
    const db = connect({ secret: grantOf(tenant).secret, transport: () => node.createServer(), timeoutMs: 100_000 })
    defer(t, () => db.close())
    // After a large answer, the node reserves as much for each read of that connection.
    if (dbs.push(db) <= 2) await db.put('large', 'x'.repeat(4 * 2 ** 20))
    await db.getMany(['large'])
    server.update(clients)
  }

  mode = 'held'
  const reads = dbs.flatMap(db => Array.from({ length: 150 }, () => db.getMany(['large'])))
  await eventually(() => server.stats().pending === reads.length)
  for (let i = 0; i < 150; i++) {
    (await eventually(() => held[i])).release()
    await delay(1)
  }
  mode = 'empty'
  for (const { release } of held) release()
  await Promise.all(reads)
  const share = held.slice(50, 150).filter(({ tenant }) => tenant === 'lone').length
  t.ok(share >= 40, `the tenant with one connection of five gets ${share} of 100 reads`)
})
