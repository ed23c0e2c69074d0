import { execFile } from 'node:child_process'
import type { Duplex } from 'node:stream'
import { promisify } from 'node:util'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import type { Transport } from '../../../../index.ts'
import type { Connection } from '../../../../lib/add-ons/client/connection.ts'
import { dial } from '../../../../lib/add-ons/client/dial.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { clientStatsOf } from '../../../../lib/add-ons/serve/stats.ts'
import { realEnvironment as env } from '../../../../lib/base/env.ts'
import { RpcLink } from '../../../../lib/net/rpc-link.ts'
import { Secret } from '../../../../lib/net/secret.ts'
import { hiddenKey } from '../../../../lib/replicator/kernel/hidden.ts'
import { encodeAuth, encodeProof } from '../../../../lib/wire/auth.ts'
import { encodeHello, ownVersions } from '../../../../lib/wire/handshake.ts'
import { encodeOperations } from '../../../../lib/wire/operations.ts'
import type { Method } from '../../../../lib/wire/rpc-frame.ts'
import { clients, secrets, servedCluster } from '../../../support/served.ts'
import { defer, errorCode, eventually } from '../../../support/toolkit.ts'
import { compileText } from '../../../support/cluster/compile.ts'

const timeout = 120_000
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)

/** A connection without the checks that `connect()` makes by itself. */
function rawConnection (transport: Transport, secret: string): Promise<Connection> {
  const { signal } = new AbortController()
  const dialling = { env, secret: new Secret(bytes(secret)), clientId: env.randomBytes(16), leaseMs: 15_000, failureTimeoutMs: 60_000, signal }
  return dial(dialling, { host: '127.0.0.1', port: 1 }, transport, 60_000)
}

test('a secret gives only its rights', { timeout }, async (t) => {
  const { a, client } = await servedCluster(t)
  await a.db.batch(['!app!k', '!apq!k', 'k'].map(key => ({ type: 'put' as const, key, value: key })))
  const app = client({ secret: secrets.sublevel })
  await app.put('once', '1', { idempotencyKey: 'shared' })
  await a.db.put('once', '2', { idempotencyKey: 'shared' })
  t.deepEqual(await app.iterator({ reverse: true }).all(), [['once', '1'], ['k', '!app!k']])
  t.deepEqual((await app.changes({ live: false }).next()).value.entries, [['k', '!app!k'], ['once', '1']])
  await app.clear()
  t.deepEqual(await a.db.keys().all(), ['!apq!k', 'k', 'once'])

  const reader = client({ secret: secrets.reading })
  t.equal(await reader.transaction(tx => tx.get('k')), 'k')
  const refused = [reader.put('k', '1'), reader.clear(), reader.increment('n'), reader.transaction(tx => tx.del('k'))]
  t.deepEqual(await Promise.all(refused.map(errorCode)), refused.map(() => 'LEVEL_UNAUTHORIZED'))
})

test('the node, not the client, keeps hidden keys and membership out of reach', { timeout }, async (t) => {
  const { transport } = await servedCluster(t)
  const connection = await rawConnection(transport, secrets.all)
  const ticket = { slot: 0, number: 1, age: connection.progress.age }
  const write = (key: Uint8Array): Promise<unknown> => connection.call('write', {
    ticket, timeoutMs: 60_000, idempotencyKey: '', bodies: [encodeOperations([{ type: 'put', key, value: bytes('v') }])]
  }, Infinity)
  const refused = [
    write(hiddenKey('exchange', 'x')),
    write(hiddenKey('receipts', 'x')),
    write(hiddenKey('locks', 'for ever')),
    connection.call('get', { state: 0, keys: [hiddenKey('archive', 'x')] }, Infinity),
    connection.call('follow', { handle: 1, range: { gte: hiddenKey('locks'), lt: hiddenKey('exchange', '~') }, since: undefined, live: false }, Infinity)
  ]
  t.deepEqual(await Promise.all(refused.map(errorCode)), refused.map(() => 'LEVEL_UNAUTHORIZED'))

  const link = new RpcLink(env, transport(1, '127.0.0.1') as Duplex, { onCall () {}, onDrain () {}, onClose () {} }, 4096)
  const ask = (method: Method, payload: Uint8Array): Promise<Uint8Array> => new Promise((resolve, reject) => {
    link.call(method, payload, 60_000, (error, reply) => { if (error === null) resolve(new Uint8Array(reply)); else reject(error) })
  })
  const [secret, auth] = [new Secret(bytes(secrets.all)), encodeAuth({ versions: ownVersions, nonce: 'ab'.repeat(32) })]
  const transcript = { auth, challenge: await ask('auth', auth) }
  await ask('open', new Uint8Array(0))
  t.equal((await ask('prove', encodeProof(secret.proof('dialler', transcript))))[0], 1)
  link.seal(secret.frameMacs('dialler', transcript))
  const hello = encodeHello({ versions: { min: 99, max: 99 }, body: null })
  t.equal(await errorCode(ask('hello', hello)), 'LEVEL_CONNECTION_LOST', 'a member would get an answer')
})

test('secrets rotate without a restart, and refusals say what is wrong', { timeout }, async (t) => {
  const { a, client, servers } = await servedCluster(t)
  const next = 'the next secret of all clients'
  const [old, reader] = [client(), client({ secret: secrets.reading })]
  await Promise.all([old.put('k', 'v'), reader.ready()])
  t.equal(await errorCode(client({ secret: secrets.members }).get('k')), 'LEVEL_UNAUTHORIZED')
  const snapshot = reader.snapshot()
  await reader.get('k', { snapshot })
  for (const server of servers) server.update([{ secret: next }, { secret: secrets.reading, readOnly: true }])
  t.equal(await client({ secret: next }).get('k'), 'v')
  t.equal(await reader.get('k', { snapshot }), 'v', 'other clients stay connected')
  const error = await old.put('k', 'w').catch(error => error)
  t.deepEqual([error.code, /does not know this secret/.test(error.message)], ['LEVEL_UNAUTHORIZED', true])
  t.ok((clientStatsOf(a.replicator)?.refusals.secret ?? 0) > 0)

  await Promise.all(servers.map(server => server.close()))
  t.match(await client().get('k').catch(error => error.message), /serves no clients: call serve\(\)/)
  t.equal(clientStatsOf(a.replicator), null)
  t.throws(() => serve(a.replicator, { clients: [{ secret: secrets.members }] }), /must differ from the members' secrets/)
  t.throws(() => serve(a.replicator, { clients: [{ secret: next, sublevel: 'a!b' }] }), /name of a sublevel/)
  t.throws(() => serve(a.replicator, { clients: [{ secret: next, readonly: true } as never] }), /did you mean 'readOnly'/)
  const open = Replicator(new MemoryLevel())
  defer(t, () => open.close())
  t.throws(() => serve(open, { clients }), /needs a replicator with the option 'secret'/)
})

test('limits refuse quickly, and a client that does not read holds up its own reads', { timeout }, async (t) => {
  const { a, board, client, servers } = await servedCluster(t, { valueBytesMax: 2 ** 20 })
  await Promise.all(servers.map(server => server.close()))
  const server = serve(a.replicator, { clients, clientsMax: 2 })
  const db = client()
  await db.put('large', 'x'.repeat(2 ** 20))
  const results = await Promise.all([db.put('a', '1'), db.put('b', 'x'.repeat(2 ** 20 + 1)), db.put('c', '1')].map(errorCode))
  t.deepEqual(results, ['resolved', 'LEVEL_TOO_LARGE', 'resolved'])
  t.equal((await db.getMany(Array.from({ length: 5000 }, () => 'a'))).join(''), '1'.repeat(5000))

  const snapshots = Array.from({ length: 1281 }, () => db.snapshot())
  t.equal(await errorCode(db.get('a', { snapshot: snapshots.at(-1) })), 'LEVEL_QUEUE_FULL')
  await Promise.all(snapshots.map(snapshot => snapshot.close()))
  await eventually(() => server.stats().handles === 0)

  const stream = board.transport(0)(a.port, '127.0.0.1') as Duplex
  const connection = await rawConnection(() => stream, secrets.all)
  const full = await client().ready().catch(error => error)
  t.match(full.message, /it has 2 clients: raise clientsMax/)

  stream.pause()
  const reads = Array.from({ length: 60 }, () => connection.call('get', { state: 0, keys: [bytes('large')] }, Infinity))
  await eventually(() => server.stats().pending > 0)
  for (let i = 0; i < 20; i++) await db.get('a')
  t.ok(server.stats().pending >= 20, 'most of its reads have not begun')
  stream.resume()
  t.equal((await Promise.all(reads)).length, 60)
})

test("the condition of a process's first write does not apply to the keys that a hook adds", { timeout }, async (t) => {
  const node = new MemoryLevel()
  const replicator = Replicator(node, { secret: secrets.members })
  defer(t, () => node.close())
  serve(replicator, { clients })
  const { address } = await replicator.listen(0, '127.0.0.1')
  await node.batch(['!meta!changed', '!users!bob', '!users!eve'].map(key => ({ type: 'put', key, value: key })))
  const script = `
    import { connect } from './lib/add-ons/client/index.ts'
    const db = connect({ peers: ['127.0.0.1:${address.port}'], secret: '${secrets.all}', timeoutMs: 600000, failureTimeoutMs: 60000 })
    const [users, meta] = [db.sublevel('users'), db.sublevel('meta')]
    users.hooks.prewrite.add((_, batch) => { batch.add({ type: 'put', sublevel: meta, key: 'changed', value: 'today' }) })
    const outcomes = await Promise.allSettled([
      users.put('ann', 'new', { ifAbsent: true }), users.put('bob', 'new', { ifValue: '!users!bob' }),
      users.del('eve', { ifValue: '!users!eve' }), users.put('nobody', 'new', { ifValue: 'old' })
    ])
    console.log(outcomes.map(({ reason }) => reason?.code ?? 'done').join())`
  const { stdout } = await promisify(execFile)(process.execPath, [compileText(script)], { timeout })
  t.equal(stdout, 'done,done,done,LEVEL_CONDITION_FAILED\n')
  t.deepEqual(await node.iterator().all(), [['!meta!changed', 'today'], ['!users!ann', 'new'], ['!users!bob', 'new']])
})

test('a script uses TCP, and exits without close()', { timeout }, async (t) => {
  const node = new MemoryLevel()
  const replicator = Replicator(node, { secret: secrets.members })
  defer(t, () => node.close())
  serve(replicator, { clients })
  const { address } = await replicator.listen(0, '127.0.0.1')
  const script = `
    import { connect } from './lib/add-ons/client/index.ts'
    const db = connect({ peers: ['127.0.0.1:${address.port}'], secret: '${secrets.all}', timeoutMs: 600000, failureTimeoutMs: 60000 })
    await db.put('here', 'yes', { ephemeral: true })
    console.log(await db.get('here'), await db.increment('n'), await db.transaction(tx => tx.get('n')), await db.keys().all())`
  const { stdout } = await promisify(execFile)(process.execPath, [compileText(script)], { timeout })
  t.equal(stdout, "yes 1 1 [ 'here', 'n' ]\n")
})

test('a connected client loses a right that is taken from its secret', { timeout }, async (t) => {
  const { client, servers } = await servedCluster(t)
  const db = client()
  await db.put('k', 'v')
  for (const server of servers) server.update([{ secret: secrets.all, readOnly: true }])
  t.equal(await db.get('k'), 'v')
  t.equal(await errorCode(db.put('k', 'w')), 'LEVEL_UNAUTHORIZED')
})
