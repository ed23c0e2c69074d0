/** The node, or one greedy client, of `cluster/greedy-clients.test.ts`. It runs until its parent ends it. */
import { once } from 'node:events'
import { randomBytes } from 'node:crypto'
import type { AddressInfo, Socket } from 'node:net'
import { connect as dial, createServer } from 'node:net'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { Replicator } from '../../index.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { serve } from '../../lib/add-ons/serve/index.ts'

const [role = '', where = ''] = process.argv.slice(2)
const MIB = 2 ** 20
const LARGE_COUNT = 16
const bytes = { valueEncoding: 'buffer' } as const
const times = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i))
const smallPuts = (prefix: string) => times(20_000, i => ({ type: 'put' as const, key: `${prefix}${i}`, value: '1' }))

async function runNode () {
  const db = new ClassicLevel(where)
  const replicator = Replicator(db, { secret: 'the secret of the members', writeTimeoutMs: 60_000 })
  const listener = createServer(socket => { socket.pipe(replicator.createServer()).pipe(socket) })
  await once(listener.listen(0, '127.0.0.1'), 'listening')
  await replicator.ready()
  const value = randomBytes(4 * MIB)
  const putLarge = async (prefix: string) => {
    for (let i = 0; i < LARGE_COUNT; i++) await db.put<string, Buffer>(`!greedy!${prefix}${i}`, value, bytes)
  }
  // As after a restart, the server has not seen these.
  await putLarge('old')
  await db.batch(smallPuts('!greedy!small'))
  const server = serve(replicator, {
    clients: ['greedy', 'modest'].map(sublevel => ({ secret: `the secret of the ${sublevel} client`, sublevel })),
    clientsMax: 200
  })
  await putLarge('new')
  process.on('message', () => process.send?.({ ...server.stats(), peakMib: process.resourceUsage().maxRSS / 1024 }))
  process.send?.((listener.address() as AddressInfo).port)
}

const sockets: Socket[] = []
const client = () => connect({
  secret: 'the secret of the greedy client',
  transport () {
    if (sockets[0]?.isPaused() === true) throw new Error('This process has stopped reading')
    return sockets[sockets.push(dial(Number(where), '127.0.0.1')) - 1]!
  },
  timeoutMs: 60_000,
  failureTimeoutMs: 60_000
})
type Db = ReturnType<typeof client>

/** So many clients each start so many calls. Refusals are expected, and results are dropped. */
async function flood (clients: number, calls: number, call: (db: Db, i: number) => Promise<unknown>) {
  const dbs = times(clients, client)
  // The node comes to expect small values.
  for (const db of dbs) for (let i = 0; i < 8; i++) await db.get('small1')
  for (const db of dbs) times(calls, i => call(db, i).then(() => {}, () => {}))
  // This call follows the others, so the node has got them.
  await nextTurn()
  await Promise.allSettled(dbs.map(db => db.sync()))
}

const small = { gte: 'small', lt: 'smalm' }
const large = (prefix: string, count: number) => times(count, i => `${prefix}${i % LARGE_COUNT}`)
const never = new Promise(() => {})

const greedy: Record<string, () => Promise<unknown>> = {
  'one unseen large value, many times': () => flood(1, 16, db => db.getMany(times(4096, () => 'old0'), bytes)),
  'unseen large values': () => flood(1, 16, db => db.getMany(large('old', 4096), bytes)),
  'large values, on many connections': () => flood(20, 16, db => db.getMany(large('new', 64), bytes)),
  'single gets and increments of large values': () =>
    flood(2, 500, (db, i) => i % 2 === 0 ? db.get(`new${i % LARGE_COUNT}`, bytes) : db.increment(`new${i % LARGE_COUNT}`)),
  'large values in transactions': () => flood(2, 200, db => db.transaction(tx => tx.getMany(large('new', 64), bytes))),
  'unread answers': async () => {
    await flood(20, 50, (db, i) => db.get(`new${i % LARGE_COUNT}`, bytes))
    for (const socket of sockets) socket.pause()
  },
  'open iterators on large values': () => flood(2, 400, (db, i) => db.iterator({ gte: `new${i % LARGE_COUNT}`, ...bytes }).next()),
  'many keys in waiting reads': () => flood(2, 400, db => db.hasMany(times(4096, () => ''))),
  'snapshots and transactions that stay open': () => flood(18, 1000, (db, i) =>
    i % 4 === 0 ? db.transaction(tx => tx.get('small1').then(() => never)) : db.get('small1', { snapshot: db.snapshot() })),
  'feeds that stop after one piece': () => flood(2, 500, db => db.changes(small).next()),
  'feeds of large values': () => flood(2, 500, db => db.changes({ gte: 'new', lt: 'nex', ...bytes }).next()),
  'feeds that one large write wakes': async () => {
    const [db, range] = [client(), { gte: 'woken', lt: 'wokeo' }]
    const feeds = times(500, () => db.changes(range))
    await Promise.all(feeds.map(feed => feed.next()))
    for (const feed of feeds) void feed.next().then(() => {})
    await db.batch(smallPuts('woken'))
  },
  'idle feeds': async () => {
    const db = client()
    const { value: { position: since } } = await db.changes({ gte: 'quiet', lte: 'quiet' }).next()
    await flood(2, 15_000, db => db.changes({ gte: 'quiet', lte: 'quiet', since }).next())
  },
  'large writes of small entries': () => flood(8, 2, db => db.batch(smallPuts('written'))),
  'clients that are never closed': () => Promise.allSettled(times(25, async () => {
    for (let i = 0; i < 10; i++) await client().get('small1')
  }))
}

process.on('disconnect', () => process.exit())
if (role === 'node') await runNode()
else if (role === 'list') process.send?.(Object.keys(greedy))
else {
  await greedy[role]!()
  process.send?.('started')
}
