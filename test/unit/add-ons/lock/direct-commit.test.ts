/** The fenced writes of a member that need no snapshot and no read, and the exact work that a write causes. */
import test from 'tape'
import type { AnyLevel } from '../../../../lib/base/any-level.ts'
import { hiddenKey } from '../../../../lib/replicator/kernel/hidden.ts'
import { requireKernel } from '../../../../lib/replicator/kernel/kernel.ts'
import type { SimMachine } from '../../../../lib/tools/sim/index.ts'
import { activeScene, emptyScene } from '../../../sim/harness/active-scene.ts'
import { hiddenKeys, nodeOf } from '../../../support/hidden.ts'
import { errorCode } from '../../../support/toolkit.ts'

const timeout = 120_000
const alone = (options = {}) => activeScene({ names: ['a'], leads: true, replicator: { minConsensus: 0, ...options } })

/** Counts the transactions, conflicts and applies of these nodes, from now on. */
function countWork (machines: readonly SimMachine[]) {
  const counts = { transactions: 0, conflicts: 0, applies: 0 }
  for (const { replicator } of machines) {
    const { requests, core } = nodeOf(replicator)
    const [transaction, transact, emit] = [replicator.transaction.bind(replicator), requests.transact.bind(requests), core!.emit.bind(core)]
    Object.assign(replicator, { transaction: (...args: Parameters<typeof transaction>) => { counts.transactions++; return transaction(...args) } })
    requests.transact = (...args) => transact(...args).catch((error: unknown) => { counts.conflicts++; throw error })
    core!.emit = effect => {
      if (effect.type === 'apply') counts.applies++
      emit(effect)
    }
  }
  return counts
}

test('neither a fence nor a lock adds work to serial puts', { timeout }, async (t) => {
  const puts = async (db: AnyLevel, count: number): Promise<void> => { for (let i = 0; i < count; i++) await db.put(`key ${i}`, 'value') }
  const work: number[] = []
  for (const kind of ['no lock', 'beside a lock', 'fenced']) {
    const { cluster, holder, others, terms, queue, pass, until } = await emptyScene({ leads: true })
    if (kind !== 'no lock') await queue(holder, ...others)
    await pass(3000)
    const db = kind === 'fenced' ? terms[0]!.db : holder.db
    await until(puts(db, 1))
    const [counts, { end }] = [countWork(cluster.machines), holder.replicator.stats()]
    await until(puts(db, 200))
    await pass(200)
    t.deepEqual([counts.transactions, counts.conflicts, holder.replicator.stats().end - end], [0, 0, 200], `${kind}: one entry for each put`)
    work.push(counts.applies)
  }
  // Each node applies once in a tick, and the puts can begin anywhere in one.
  t.ok(work.every(applies => applies <= 60 && applies <= work[0]! + 6), `the applies are deferred: ${work.join(', ')}`)
})

test('a direct commit is refused after the deletion of the ticket', { timeout }, async (t) => {
  for (const isVisible of [false, true]) {
    const { holder, db, signal, until, pass } = await alone()
    const [ticket] = await until(hiddenKeys(holder.replicator, 'locks'))
    const evict = (): void => { void requireKernel(holder.replicator).hidden.write([{ type: 'del', key: hiddenKey('locks', ticket) }]) }
    await until(db.put('k', 'first'))
    const counts = countWork([holder])
    const last = db.put('k', 'last')
    await undefined
    // Now the deletion shares a group with the last write, and is visible when that resolves.
    if (isVisible) evict()
    const late = last.then(() => {
      t.equal(counts.transactions, 0, 'the commits are direct')
      if (!isVisible) evict()
      return db.put('k', 'late')
    })
    const code = await until(errorCode(late))
    await pass(100)
    t.equal(await until(holder.db.get('k')), 'last', 'the late write is not stored')
    t.deepEqual([code, signal.aborted], ['LEVEL_ABORTED', true], 'the late write is refused')
  }
})

test('a write that fails does not vouch for the ticket', { timeout }, async (t) => {
  const { holder, db, until, pass } = await alone()
  const [ticket] = await until(hiddenKeys(holder.replicator, 'locks'))
  await until(db.put('k', 'first'))
  // The holder learns of the deletion from a feed, which has to read the disk first.
  holder.behaviour.readMs = 50
  const last = db.put('k', 'last')
  await undefined
  void requireKernel(holder.replicator).hidden.write([{ type: 'del', key: hiddenKey('locks', ticket) }])
  await until(last.then(() => errorCode(db.put('x'.repeat(70_000), ''))).then(() => errorCode(db.put('k', 'late'))))
  await pass(500)
  t.equal(await until(holder.db.get('k')), 'last', 'the late write is not stored')
})

test('a write does not conflict after a long pause, nor after a rewrite of the ticket', { timeout }, async (t) => {
  const { holder, others, db, until, pass } = await activeScene()
  const counts = countWork([holder])
  await until(db.put('k', 'first'))
  await pass(62_000)
  await until(db.put('k', 'second'))
  t.equal(counts.conflicts, 0, 'after a pause')
  // A write that takes 0.5 s makes the holder rewrite its ticket.
  for (const other of others) other.pause()
  const slow = db.put('k', 'third')
  await pass(500)
  for (const other of others) other.resume()
  await until(slow.then(() => db.put('k', 'fourth')).then(() => db.put('k', 'fifth')))
  t.equal(counts.conflicts, 0, 'after a rewrite')
})

test("the node's hooks and listeners see writes that would otherwise be direct", { timeout }, async (t) => {
  const { holder, db, until } = await alone()
  const seen: string[] = []
  const [hook, listener] = [({ value }: any) => { seen.push(`hook ${value}`) }, ([{ value }]: any) => { seen.push(`listener ${value}`) }]
  await until(db.put('k', '1').then(() => db.put('k', '2')))
  holder.db.hooks.prewrite.add(hook)
  await until(db.put('k', '3'))
  holder.db.hooks.prewrite.delete(hook)
  holder.db.on('write', listener)
  await until(db.put('k', '4'))
  t.deepEqual(seen, ['hook 3', 'listener 4'])
})

test('an invalid write fails alone after a commit, too', { timeout }, async (t) => {
  const { db, signal, until } = await alone({ writeBytesMax: 100_000 })
  const put = (key: string, bytes: number) => ({ type: 'put', key, value: 'x'.repeat(bytes) }) as const
  for (const [write, code] of [
    [() => db.put('x'.repeat(70_000), ''), 'LEVEL_TOO_LARGE'],
    [() => db.batch([put('a', 60_000), put('b', 60_000)]), 'LEVEL_TOO_LARGE'],
    // The operation fits, but not together with the read set.
    [() => db.batch([put('a', 99_980)]), 'LEVEL_TOO_LARGE'],
    [() => db.put('ff'.repeat(9), '', { keyEncoding: 'hex' }), 'LEVEL_RESERVED_KEY']
  ] as const) {
    await until(db.put('k', 'valid'))
    t.equal(await until(errorCode(write())), code)
  }
  t.deepEqual([await until(db.keys().all()), signal.aborted], [['k'], false])
})
