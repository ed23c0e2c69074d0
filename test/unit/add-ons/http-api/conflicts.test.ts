/** What the monitor and the HTTP API say about transactions that conflict. */
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { TOKEN_HEADER } from '../../../../lib/add-ons/http-api/protocol.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { serve, startNode } from '../../../support/admin.ts'

const timeout = 60_000
const [all, shop] = ['the-token-of-all-data', 'the-token-of-the-shop']

test('a conflict names its key relative to the sublevel of the token', { timeout }, async t => {
  const { db, replicator } = await startNode(t, { writeTimeoutMs: 1000 })
  const node = await serve(t, monitor(replicator, { dataTokens: [{ token: all }, { token: shop, sublevel: 'shop' }] }))
  const key = '!shop!!stock!apples'
  // Each attempt of a request's transaction takes a while, and its key changes meanwhile.
  const transaction = replicator.transaction.bind(replicator)
  replicator.transaction = ((fn: (tx: unknown) => unknown, options: object) => transaction(async tx => {
    const result = await fn(tx)
    await (tx.attempt === 1 ? db.put(key, '1') : delay(60_000, null, { signal: tx.signal }))
    return result
  }, options)) as never
  async function put (token: string, sublevel: string[]): Promise<unknown[]> {
    await db.put(key, '1')
    const body = JSON.stringify({ sublevel, entries: [{ key: 'apples', value: '2', ifValue: '1' }] })
    const response = await fetch(`http://${node}/admin/put?reply=json`, { method: 'POST', headers: { [TOKEN_HEADER]: token }, body })
    const { error } = await response.json()
    return [error.code, error.key, error.message.includes('apples')]
  }
  t.deepEqual(await put(shop, ['stock']), ['LEVEL_CONFLICT', '!stock!apples', false])
  t.deepEqual(await put(all, ['shop', 'stock']), ['LEVEL_CONFLICT', key, false])
})

test('the metrics and the status page count transactions and their retries', { timeout }, async t => {
  const { db, replicator, node } = await startNode(t)
  for (const attempts of [1, 1, 3]) {
    await replicator.transaction(async tx => {
      await tx.put('n', await tx.get('n') ?? '')
      if (tx.attempt < attempts) await db.put('n', '')
    })
  }
  const textOf = async (path: string): Promise<string> => await (await fetch(`http://${node}${path}`)).text()
  t.deepEqual((await textOf('/metrics')).match(/^quorum_level_transaction.*/gm),
    ['quorum_level_transactions_total 3', 'quorum_level_transaction_retries_total 2'])
  t.match((await textOf('/')).replace(/(<[^>]+>)+/g, ' '), /transactions 3 retries 2/)
})
