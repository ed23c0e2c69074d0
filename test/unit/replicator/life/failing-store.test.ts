import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { defer, errorCode, tempDirectory } from '../../../support/toolkit.ts'
import { forwarding } from '../split-keys/transforming-stores.ts'
import { rejection } from '../trio.ts'

const timeout = 120_000
const silent = { debug () {}, info () {}, warn () {}, error () {} }

/** Makes one call on one file fail, until the returned function is called. Permissions would not stop root. */
function breakFile (path: string, call: 'open' | 'read'): () => void {
  const { open } = fs.promises
  const use = (method: typeof open): void => {
    fs.promises.open = method
    syncBuiltinESMExports()
  }
  use(async (...args) => {
    if (args[0] !== path) return await open(...args)
    if (call === 'open') throw Object.assign(new Error(`EACCES: denied, open '${path}'`), { code: 'EACCES', path })
    const read = () => Promise.reject(Object.assign(new Error('EIO: i/o error, read'), { code: 'EIO' }))
    return Object.assign(await open(...args), { read })
  })
  return () => { use(open) }
}

for (const kind of ['root', 'sublevel', 'forwarding']) {
  test(`${kind}: a start fails before LevelDB deletes an unreadable write-ahead log`, { timeout }, async t => {
    const store = new ClassicLevel(await tempDirectory(t))
    const root = kind === 'forwarding' ? forwarding(store) : store
    const db = kind === 'sublevel' ? root.sublevel('part') as unknown as ClassicLevel : root
    Replicator(db, { logger: silent }).on('error', () => {})
    defer(t, () => root.close())
    await db.put('key', 'value')
    await root.close()

    const log = join(store.location, fs.readdirSync(store.location).find(name => name.endsWith('.log')) as string)
    for (const [call, code] of [['open', 'EACCES'], ['read', 'EIO']] as const) {
      const repair = breakFile(log, call)
      const cause = String((await rejection(root.open()))?.cause)
      repair()
      t.ok(cause.includes(log) && cause.includes(code), `the error names the file and the cause: ${cause}`)
      t.ok(fs.existsSync(log), 'the file is still there')
    }
    await root.open()
    await db.open()
    t.equal(await db.get('key'), 'value')
  })
}

for (const [kind, when] of [['root', 'before'], ['root', 'after'], ['forwarding', 'after'], ['root', 'never']]) {
  test(`${kind}: close() releases a store whose own _close() fails (${when})`, { timeout }, async t => {
    const store = new ClassicLevel(await tempDirectory(t))
    const db = kind === 'forwarding' ? forwarding(store) : store
    const close = Reflect.get(db, '_close') as () => Promise<void>
    Reflect.set(db, '_close', async () => {
      if (when !== 'before') await close.call(db)
      if (when !== 'never') throw new Error('EIO')
    })
    const warnings: string[] = []
    const warn = (...args: unknown[]): void => { warnings.push(JSON.stringify(args)) }
    const replicator = Replicator(db, { logger: { ...silent, warn } })
    defer(t, () => db.close())
    await db.put('key', 'value')
    t.equal(await errorCode(db.close()), 'resolved')
    t.equal(replicator.status, 'closed')
    t.deepEqual(warnings.map(text => text.includes('while closing: Error: EIO')), when === 'never' ? [] : [true])
    await db.open()
    t.equal(await db.get('key'), 'value')
  })
}
