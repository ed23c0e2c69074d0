import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { serve } from '../../../lib/add-ons/serve/index.ts'
import { clients, secrets } from '../../support/served.ts'

type Call = (db: any, owner: any) => unknown

const done = () => {}
const inTransaction = (read: (db: any, tx: any) => unknown): Call => (db, owner) => owner.transaction((tx: any) => read(db, tx))
const argumentsOf = { get: ['a'], getMany: [['a']], has: ['a'], hasMany: [['a']], put: ['a', 'b'], del: ['a'], batch: [[]], clear: [] }
const calls: Array<[expected: RegExp, name: string, call: Call]> = [
  ...Object.entries(argumentsOf).flatMap(([name, args]) => [[], [{}]].map((options): [RegExp, string, Call] =>
    [/^.*callback.*await.*$/, name, db => db[name](...args, ...options, done)])),
  [/^.*callback.*$/, 'write', db => db.batch().put('a', 'b').write(done)],
  [/^.*callback.*$/, 'open', db => db.open(done)],
  [/^.*callback.*$/, 'close', db => db.close(done)],
  [/^.*callback.*$/, 'ready', (_, owner) => owner.ready(done)],
  ...Object.entries(argumentsOf).slice(0, 4).map(([name, args]): [RegExp, string, Call] =>
    [/^.*'tx'.*tx\.get.*$/, name, inTransaction((db, tx) => db[name](...args, { tx }))]),
  ...['iterator', 'keys', 'values'].map((name): [RegExp, string, Call] =>
    [/^.*'tx'.*$/, name, inTransaction((db, tx) => db[name]({ tx }).all())]),
  [/^$/, 'no tx', db => db.get('a', { tx: undefined })],
  [/^$/, 'map()', db => Promise.all(['a'].map(db.get, db))],
  [/^$/, 'tx.get', inTransaction((db, tx) => tx.get('a', { db }))]
]

for (const place of ['node', 'wrapped sublevel', 'client']) {
  test(`an ignored argument gets one warning, on a ${place} and its sublevels`, { timeout: 60_000 }, async t => {
    for (const [expected, name, call] of calls) {
      for (const isBelow of [false, true]) {
        const warnings: string[] = []
        const logger = { debug () {}, info () {}, error () {}, warn: (...args: unknown[]) => warnings.push(JSON.stringify(args)) }
        const root = new MemoryLevel()
        const node = Replicator<any>(place === 'wrapped sublevel' ? root.sublevel('whole') : root, { logger, secret: secrets.members })
        await node.ready()
        serve(node, { clients })
        const client = place === 'client' ? connect({ logger, secret: secrets.all, transport: () => node.createServer() }) : undefined
        const db = isBelow ? (client ?? node.db).sublevel('a').sublevel('b') : client ?? node.db
        await db.open()
        for (let i = 0; i < 2; i++) await call(db, client ?? node)
        t.match(warnings.join('\n'), expected, name)
        await client?.close()
        await root.close()
      }
    }
  })
}

test('the wrapped methods keep their lengths, and getSync() warns of tx', { timeout: 60_000 }, async t => {
  const names = [...Object.keys(argumentsOf), 'getSync', 'iterator', 'keys', 'values', 'open', 'close'].filter(name => name !== 'batch')
  const lengthsOf = (db: any) => names.map(name => `${name} ${db[name].length}`)
  const warnings: unknown[] = []
  const logger = { debug () {}, info () {}, error () {}, warn: (...args: unknown[]) => warnings.push(args) }
  const node = Replicator<any>(new MemoryLevel(), { logger })
  await node.ready()
  for (const db of [node.db, node.db.sublevel('a')]) t.deepEqual(lengthsOf(db), lengthsOf(new MemoryLevel()))
  await node.transaction(async tx => node.db.getSync('a', { tx }))
  t.match(JSON.stringify(warnings), /'tx' of a read/)
  await node.db.close()
})
