/** A directory that this version's command has restored, started by 0.5.0. */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { archive } from '../../../lib/add-ons/archive/index.ts'
import { releasedPackage } from '../../support/packages.ts'
import { runCommand } from '../../support/run-command.ts'
import { tempDirectory } from '../../support/toolkit.ts'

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
