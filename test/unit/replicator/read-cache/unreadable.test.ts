/** LevelDB's iterators skip a table that they cannot open, as when descriptors run out. No such result is kept. */
import { readdir, rename, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { OwnProperties } from '../../../../lib/database/own-properties.ts'
import { privateApi } from '../../../../lib/database/private-api.ts'
import { NativeStore } from '../../../../lib/replicator/split-keys/native-store.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'
import { oneNode } from './support.ts'

const timeout = 60_000
const beyond = Buffer.alloc(64, 0xff)

/** Writes a table file with these entries, and returns its path. */
async function addFile (db: ClassicLevel, entries: Record<string, string>): Promise<string> {
  await db.batch(Object.entries(entries).map(([key, value]) => ({ type: 'put', key, value })))
  await db.compactRange(beyond, beyond, { keyEncoding: 'buffer' })
  const names = (await readdir(db.location)).filter(name => name.endsWith('.ldb'))
  return join(db.location, names.sort().at(-1)!)
}

async function whileUnreadable (file: string, read: () => Promise<unknown>): Promise<unknown> {
  await rename(file, `${file}.aside`)
  await symlink(file, file)
  return await read().catch(error => error.code).finally(() => rename(`${file}.aside`, file))
}

test('read cache: a page that has skipped a table is not kept', { timeout }, async t => {
  const { db, replicator } = await oneNode(t)
  const notes = table(replicator, 'notes', { key: ['id'] })
  await notes.ready()
  await notes.putMany([{ id: 2 }, { id: 3 }])
  const key = '!notes!' + notes.keyOf(1)
  await replicator.release()
  await addFile(db, { other: '' })
  const file = await addFile(db, { [key]: '{"id":1}' })
  await db.close()
  // The first start looks for split keys, and thus opens every table.
  await (await oneNode(t, {}, () => new ClassicLevel(db.location))).db.close()

  const again = await oneNode(t, {}, () => new ClassicLevel(db.location))
  const reopened = table(again.replicator, 'notes', { key: ['id'] })
  await reopened.rows.open()
  const page = async () => (await reopened.find('primary', { limit: 1 })).rows
  t.equal(await whileUnreadable(file, page), 'LEVEL_IO_ERROR')
  t.deepEqual([await page(), await page()], [[{ id: 1 }], [{ id: 1 }]])
})

test('read cache: a get that goes through an iterator does not skip a table', { timeout }, async t => {
  const db = new ClassicLevel(await tempDirectory(t))
  defer(t, () => db.close())
  await addFile(db, { key: 'old' })
  const file = await addFile(db, { key: 'new' })
  await db.close()
  await db.open()
  const native = new NativeStore(privateApi(db), new OwnProperties(db))
  const get = () => native.seekMany(native.raw, ['key'], { keyEncoding: 'utf8', valueEncoding: 'utf8' })
  t.equal(await whileUnreadable(file, get), 'LEVEL_IO_ERROR')
  t.deepEqual(await get(), ['new'])
})
