/** A restore writes no value that was deleted or overwritten before its moment. */
import { randomBytes } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive, restore } from '../../../../lib/add-ons/archive/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { hiddenKey } from '../../../../lib/replicator/kernel/hidden.ts'
import { kernelOf } from '../../../../lib/replicator/kernel/kernel.ts'
import { runCommand } from '../../../support/run-command.ts'
import { defer, errorCode, tempDirectory } from '../../../support/toolkit.ts'
import { alone } from './one-node.ts'

const timeout = 60_000

test('the files of a restored node have only the last values', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const folder = join(root, 'backup')
  const values = new Map<string, string>()
  const value = (name: string): string => {
    if (!values.has(name)) values.set(name, randomBytes(24).toString('base64'))
    return values.get(name)!
  }
  const source = alone(t)
  await source.db.put('a', value('in the snapshot'))
  const backup = archive(source.replicator, folder)
  await backup.flush()
  await source.db.put('b', value('with a TTL'), { ttlMs: timeout })
  await source.db.put('c', value('idempotent'), { idempotencyKey: 'once' })
  const { hidden } = kernelOf(source.replicator)!
  const key = hiddenKey('exchange', 'record')
  await hidden.write([{ type: 'put', key, value: Buffer.from(value('of an exchange')) }])
  await backup.flush()
  await hidden.write([{ type: 'del', key }])
  await source.db.clear()
  await source.db.batch().put('b', value('in the same batch')).put('b', value('last')).write()
  await backup.close()

  async function valuesIn (directory: string): Promise<string[]> {
    const files = (await readdir(directory, { recursive: true, withFileTypes: true })).filter(entry => entry.isFile())
    const bytes = Buffer.concat(await Promise.all(files.map(file => readFile(join(file.parentPath, file.name)))))
    return [...values].filter(([, text]) => bytes.includes(text) || bytes.includes(btoa(text))).map(([name]) => name)
  }

  for (const way of ['command', 'plain', 'replicator', 'interrupted']) {
    const directory = join(root, way)
    if (way === 'command') await runCommand(['restore', folder, directory])
    const db = new ClassicLevel(directory, { compression: false })
    defer(t, () => db.close())
    const into = way === 'plain' ? db : Replicator(db)
    if (way === 'interrupted') {
      const onProgress = ({ files, of }: any): void => { if (files === of - 1) throw new Error(way) }
      t.equal(await restore({ folder, into, onProgress }).catch(({ message }) => message), way)
    }
    if (way !== 'command') await restore({ folder, into })
    if (way !== 'plain') {
      t.equal(await errorCode(db.put('c', 'other', { idempotencyKey: 'once' })), 'LEVEL_KEY_REUSED')
      await db.put('c', value('idempotent'), { idempotencyKey: 'once' })
    }
    t.deepEqual(await db.iterator().all(), [['b', value('last')]], way)
    await db.close()
    t.deepEqual(await valuesIn(directory), ['last'], way)
  }
})

test('the files of a restored node have no index key of a deleted or replaced value', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const folder = join(root, 'backup')
  const { replicator } = alone(t)
  const users = table(replicator, 'users', { key: ['id'], indexes: { byEmail: { fields: ['email'] } } })
  await users.ready()
  const emails = Array.from({ length: 5 }, () => randomBytes(24).toString('base64url'))
  await users.put({ id: 0, email: emails[0] })
  const backup = archive(replicator, folder)
  await backup.flush()
  for (const id of [1, 2, 3]) await users.put({ id, email: emails[id] }, id === 1 ? { ttlMs: 600_000 } : {})
  await backup.flush()
  for (const id of [0, 1, 2]) await users.del(id)
  await users.put({ id: 3, email: emails[4] })
  await backup.close()

  for (const way of ['command', 'plain', 'replicator']) {
    const directory = join(root, way)
    if (way === 'command') await runCommand(['restore', folder, directory])
    const db = new ClassicLevel(directory, { compression: false })
    defer(t, () => db.close())
    if (way === 'command') await Replicator(db).ready()
    else await restore({ folder, into: way === 'plain' ? db : Replicator(db) })
    await db.close()
    const files = (await readdir(directory, { recursive: true, withFileTypes: true })).filter(entry => entry.isFile())
    const bytes = Buffer.concat(await Promise.all(files.map(file => readFile(join(file.parentPath, file.name)))))
    // LevelDB omits the prefix that a key shares with the one before it.
    t.deepEqual(emails.map(email => bytes.includes(email.slice(4))), [false, false, false, false, true], way)
  }
})

test('a deleted key stays deleted if a prewrite hook adds it again during the restore', { timeout }, async (t) => {
  const folder = await tempDirectory(t)
  const [source, target, parent] = [alone(t), alone(t), { db: new MemoryLevel() }]
  for (const { db } of [source, target, parent]) {
    db.hooks.prewrite.add((operation: any, batch: any) => {
      const key = Buffer.from(operation.key).toString()
      if (key.endsWith('order')) batch.add({ type: 'put', key: `${key} to send`, value: '' })
    })
  }
  const backup = archive(source.replicator, folder)
  await backup.flush()
  await source.db.put('order', '1')
  await backup.flush()
  await source.db.del('order to send')
  await backup.close()

  await restore({ folder, into: target.replicator })
  t.deepEqual(await target.db.keys().all(), ['order'], 'a hook of the target')
  const sublevel = parent.db.sublevel('restored')
  await restore({ folder, into: sublevel })
  t.deepEqual(await sublevel.keys().all(), ['order'], 'a hook of its parent')
})
