/** The HTTP API of a cluster that has nodes of a release and of this version. Needs the git history. */
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import test from 'tape'
import { startCluster } from '../../support/mixed-cluster.ts'
import { serve } from '../../support/serve-http.ts'
import { versionPairs } from '../../support/packages.ts'
import { defer } from '../../support/toolkit.ts'

const [writer, reader] = ['the-token-that-writes-all-the-data', 'the-token-that-only-reads-the-users']
const dataTokens = [{ token: writer }, { token: reader, sublevel: 'users', readOnly: true }]
const bytes = { base64: '/wA=' }
const order = { idempotencyKey: 'order', entries: [{ key: 'order', value: 'paid', ifValue: null }] }

/** The two versions answer these in turn. Of an error, the reply here has only the code, if that is documented. */
const requests: Array<[route: string, body: object, status: number, reply?: object | string | undefined, token?: string]> = [
  ['put', { entries: [{ key: 'a', value: 'größer' }, { key: 'b', value: bytes, ttlMs: 3_600_000 }] }, 200, { written: 2 }],
  ['get', { keys: ['a', 'b', 'c'] }, 200, { values: ['größer', bytes, null] }],
  ['put', { ifAbsent: true, entries: [{ key: 'a', value: '1' }, { key: 'c', value: '3' }] }, 200, { written: 1 }],
  ['scan', { lt: 'c', reverse: true, limit: 1 }, 200, { entries: [{ key: 'b', value: bytes }] }],
  ['put', order, 200, { written: 1 }],
  ['put', order, 200, { written: 1 }],
  ['put', { entries: order.entries }, 409, 'LEVEL_CONDITION_FAILED'],
  ['del', { key: 'c', ifValue: '3' }, 200, {}],
  ['clear', { gte: 'a', lte: 'c' }, 200, { deleted: 2 }],
  ['put', { sublevel: 'users', entries: [{ key: 'ann', value: '1' }] }, 200, { written: 1 }],
  ['scan', { keysOnly: true }, 200, { entries: [{ key: 'ann', value: '' }] }, reader],
  ['del', { key: 'ann' }, 403, undefined, reader],
  ['get', { keys: ['a'] }, 401, undefined, 'a-token-that-no-node-has-been-given'],
  ['get', { keys: ['a'], unknown: true }, 400]
]

function post (url: string, body: object, token = writer): Promise<Response> {
  return fetch(url, { method: 'POST', headers: { 'quorum-level-token': token }, body: JSON.stringify(body) })
}

/** The first line of a watch of the users that has this many changes. */
async function watch (url: string, changes: number, since?: string) {
  const input = Readable.fromWeb((await post(`${url}/admin/watch`, { sublevel: 'users', since })).body as any)
  let last = ''
  try {
    for await (const line of createInterface({ input })) {
      last = line || last
      if (line !== '' && JSON.parse(line).changes?.length === changes) return JSON.parse(line)
    }
    throw new Error(`The watch has ended with ${last}`)
  } finally {
    input.destroy()
  }
}

for (const [first, second] of versionPairs()) {
  test(`HTTP requests go in turn to nodes of ${first.name} and ${second.name}`, { timeout: 120_000 }, async (t) => {
    const [one, other] = [await first.load(), await second.load()]
    const { a, b } = await startCluster(t, [one, other, other])
    const servers = [await serve(one.monitor(a, { dataTokens })), await serve(other.monitor(b, { dataTokens }))] as const
    for (const { close } of servers) defer(t, close)
    const { position } = await watch(servers[0].url, 0)

    for (const [i, [route, body, status, expected, token]] of requests.entries()) {
      const response = await post(`${servers[i % 2]!.url}/admin/${route}?reply=json`, body, token)
      const reply = await response.json()
      t.equal(response.status, status, `${route} ${JSON.stringify(body)}`)
      if (expected !== undefined) t.deepEqual(reply.error?.code ?? reply, expected)
    }
    const { changes } = await watch(servers[1].url, 1, position)
    t.deepEqual(changes, [{ type: 'put', key: 'ann', value: '1' }], 'a watch continues on the other version')
    const lines = await (await post(`${servers[0].url}/admin/scan`, { prefix: 'order' })).text()
    t.deepEqual(lines.split('\n').filter(Boolean), ['{"key":"order","value":"paid"}', '{"end":{}}'], 'a reply as lines')
  })
}
