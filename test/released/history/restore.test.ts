/** A directory that this version's command has restored, started by 0.5.0 or beside it. */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { archive } from '../../../lib/add-ons/archive/index.ts'
import { releasedPackage } from '../../support/packages.ts'
import { runCommand } from '../../support/run-command.ts'
import { defer, tempDirectory } from '../../support/toolkit.ts'
import { addressOf, Switchboard } from '../../unit/replicator/trio.ts'

const timeout = 120_000

async function restoredDirectory (t: test.Test): Promise<string> {
  const root = await tempDirectory(t)
  const source = Replicator(new MemoryLevel())
  for (const key of ['a', 'b', 'c']) await source.db.put(key, '1', { ttlMs: 3_600_000 })
  const backup = archive(source, join(root, 'backup'))
  await backup.flush()
  await source.db.put('d', '1', { idempotencyKey: 'once' })
  await backup.close()
  await source.close()
  await runCommand(['restore', join(root, 'backup'), join(root, 'db')])
  return join(root, 'db')
}

test('after a first start by 0.5.0, no record is applied, and the node says so', { timeout }, async t => {
  const directory = await restoredDirectory(t)
  const old = ((await releasedPackage('0.5.0')).Replicator as any)(new ClassicLevel(directory))
  await old.db.batch([{ type: 'put', key: 'a', value: '1' }, { type: 'del', key: 'b' }])
  await old.db.close()
  const warnings: string[] = []
  const logger = { debug () {}, info () {}, warn (text: string) { warnings.push(text) }, error () {} }
  const replicator = Replicator(new ClassicLevel(directory), { logger })
  await replicator.ready()
  t.deepEqual([await replicator.db.keys().all(), await replicator.timeLeft('a')], [['a', 'c', 'd'], null])
  await replicator.db.close()
  t.match(warnings.join(), /founded without .*quorum-level-restored/)
  t.deepEqual((await readdir(directory)).filter(name => name.includes('restored')), [])
})

test('empty founders of 0.5.0 get the restored records', { timeout }, async t => {
  const [directory, released, board] = [await restoredDirectory(t), await releasedPackage('0.5.0'), new Switchboard()]
  const nodes = [1, 2, 3].map(port => {
    const [db, address] = [new ClassicLevel(port === 1 ? directory : directory + port), addressOf(port)]
    const peers = [1, 2, 3].filter(other => other !== port).map(addressOf)
    const wrap: any = port === 1 ? Replicator : released.Replicator
    const replicator = wrap(db, { ...address, peers, transport: board.transport(port) })
    board.add({ db, replicator, address } as any)
    return replicator
  })
  defer(t, () => Promise.all(nodes.map(({ db }) => db.close())))
  for (const node of nodes) {
    await node.ready()
    t.ok(await node.timeLeft('a') > 0)
    await node.db.del('d')
    await node.db.put('d', '1', { idempotencyKey: 'once' })
    t.equal(await node.db.get('d'), undefined)
  }
})
