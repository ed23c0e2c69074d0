import { setImmediate as nextTurn } from 'node:timers/promises'
import { text } from 'node:stream/consumers'
import { gzipSync } from 'node:zlib'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { dump, load } from '../../../../lib/add-ons/archive/index.ts'
import { queue } from '../../../../lib/add-ons/queue/index.ts'
import { deskOf, startNode } from '../../../support/admin.ts'
import { alone } from './one-node.ts'

const timeout = 60_000

/** One line for each warning. */
async function warningsOf (...args: Parameters<typeof load>): Promise<string> {
  const warnings: string[] = []
  const listener = ({ message }: Error): void => { warnings.push(message) }
  process.on('warning', listener)
  await load(...args).then(() => nextTurn()).finally(() => process.off('warning', listener))
  return warnings.join('\n')
}

test('load() warns once of a queue that existed before, and of no other', { timeout }, async (t) => {
  // Their keys come before and after those of the registry, in several batches.
  for (const name of ['mails', 'reports']) {
    const [from, { db }] = [alone(t), alone(t)]
    for (let i = 0; i < 3; i++) await queue(from.replicator, name).add('x'.repeat(300_000))
    const [all, own] = [await text(dump(from.replicator)), await text(dump(from.db.sublevel(name)))]
    const once = new RegExp(`^The load writes over the queue '(south > )?${name}'.*$`)
    for (const into of [db, db.sublevel('south')]) {
      t.equal(await warningsOf(into, all), '')
      t.match(await warningsOf(into, all), once)
    }
    t.match(await warningsOf(db.sublevel(name), own), once)
    t.equal(await warningsOf(db, [{ key: '!orders!done!1', value: '' }]), '')
    const unreadable = Object.assign(new MemoryLevel(), { getMany: () => Promise.reject(new Error('offline')) })
    t.match(await warningsOf(unreadable, all), /^The load could not check \(offline\).*$/)
  }
})

test('a load names the members that it ignores', { timeout }, async (t) => {
  const [{ pipe }, { db, node }] = await Promise.all([deskOf(t), startNode(t)])
  for (const value of ['short', 'x'.repeat(300_000)]) {
    const entries = [{ key: 'a', flags: 0, value }, { key: 'b', value: { inner: value }, flags: 1, lease: { id: 1 } }]
    t.match(await warningsOf(db, entries), /^.*members of its entries: 'flags', 'lease'$/)
    t.match((await pipe(JSON.stringify(entries), `load ${node} - -y`)).stderr, /entries: 'flags', 'lease'\n/)
  }
  const expiring = '{"key":"a","value":"1","ttlMs":60000}'
  t.match(await warningsOf(db, expiring), /'ttlMs'.*option 'ttl'/)
  t.equal(await warningsOf(db, expiring, { ttl: true }), '')
  const many = Array.from({ length: 100 }, (_, i) => ({ key: 'a', value: '', [`m${i}`]: 0 }))
  t.match(await warningsOf(db, many), /'m9', and more$/)
})

test('load() names gzip', { timeout }, async (t) => {
  const bytes = gzipSync('{"key":"a","value":"1"}\n')
  for (const pieces of [bytes, bytes.toString(), [...bytes].map(byte => Uint8Array.of(byte))]) {
    t.match(await load(new MemoryLevel(), pieces).then(String, String), /^SyntaxError: .*gzip/)
  }
})
