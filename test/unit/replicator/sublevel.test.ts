/** A replicated part of a database, whose other parts the program writes by itself. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../index.ts'
import { acquire } from '../../../lib/add-ons/lock/index.ts'
import { placesOf } from '../../support/hidden.ts'
import { verdict } from './trio.ts'

const timeout = 60_000

function classic (t: Test): ClassicLevel<string, string> {
  const folder = mkdtempSync(join(tmpdir(), 'sublevel-'))
  t.teardown(() => { rmSync(folder, { recursive: true }) })
  return new ClassicLevel(join(folder, 'db'))
}

test('after a write beside it has failed, a replicated sublevel acknowledges nothing until the database is opened again', { timeout }, async (t) => {
  const root = classic(t)
  const level = root as unknown as { _put (...args: unknown[]): Promise<void> }
  const put = level._put
  let isFull = false
  level._put = async function (...args) {
    if (isFull) throw new Error('no space')
    await put.apply(this, args)
  }
  const sublevel = root.sublevel('a')
  const replicator = Replicator(sublevel)
  replicator.on('error', () => {})
  await sublevel.put('k', '1')
  isFull = true
  t.equal(await verdict(root.put('other', '1')), 'undefined -')
  isFull = false
  t.match(await verdict(sublevel.put('k', '2')), /^LEVEL_STORE_FAILED/)
  await root.close()
  await root.open()
  await sublevel.open()
  await replicator.ready()
  await sublevel.put('k', '3')
  t.equal(await sublevel.get('k'), '3')
  await replicator.close()
  await root.close()
})

test('locks, transactions and clear() of a sublevel are those of its present replicator', { timeout }, async (t) => {
  const root = new MemoryLevel<string, string>()
  const sublevel = root.sublevel('a')
  const nested = sublevel.sublevel('nested')
  for (let life = 1; life <= 2; life++) {
    const replicator = Replicator(sublevel)
    const lock = await acquire(replicator, 'x')
    const next = acquire(replicator, 'x', { queue: true })
    while ((await placesOf(replicator)).length < 2) await new Promise(setImmediate)
    const places = (await placesOf(replicator)).map(key => Number(key.split('/')[1]?.slice(0, 16)))
    t.deepEqual(places, [1, 2], `life ${life}`)
    await lock.release()
    await (await next).release()
    await nested.put('n', '1')
    const { applied } = replicator.stats()
    await nested.clear()
    t.ok(replicator.stats().applied > applied, 'by the log')
    await replicator.release()
  }
  await root.close()
})

test('a sublevel may have a long path', { timeout }, async (t) => {
  for (const length of [50, 115, 200]) {
    const root = classic(t)
    const sublevel = root.sublevel('x'.repeat(length))
    const replicator = Replicator(sublevel)
    await sublevel.put('k', '1')
    t.equal(await sublevel.get('k'), '1')
    const [name = ''] = readdirSync(root.location).filter(name => name.startsWith('quorum-level-'))
    t.equal(name.length, length > 121 ? 77 : 13 + 2 * (length + 2), 'where an earlier version looks for it')
    await replicator.close()
    await root.close()
  }
})

test('a replicator goes on where another one of a part of its database was refused', { timeout }, async (t) => {
  const root = classic(t)
  const replicator = Replicator(root)
  await root.put('k', '1')
  t.throws(() => Replicator(root.sublevel('x')), /has a replicator already/)
  await root.put('k', '2')
  t.equal(await root.get('k'), '2')
  await replicator.close()
  await root.close()
})
